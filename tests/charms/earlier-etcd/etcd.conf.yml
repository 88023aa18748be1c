# This file configures etcd.
name: {name}
enable-v2: true
data-dir: /var/snap/etcd/current

snapshot-count: 100000
heartbeat-interval: 100
election-timeout: 1000
quota-backend-bytes: 0
max-snapshots: 5
max-wals: 5
cors: 

listen-peer-urls: {listen_peer}
listen-client-urls: http://127.0.0.1:4001,{listen_client}
initial-advertise-peer-urls: {peer}
advertise-client-urls: {client}

discovery: 
discovery-fallback: 'proxy'
discovery-proxy: 
discovery-srv: 
initial-cluster: {cluster}
initial-cluster-token: '{token}'
initial-cluster-state: {state}
strict-reconfig-check: true

proxy: 'off'
proxy-failure-wait: 5000
proxy-refresh-interval: 30000
proxy-dial-timeout: 1000
proxy-write-timeout: 5000
proxy-read-timeout: 0

client-transport-security: 
  cert-file: {home}/server.crt
  key-file:  {home}/server.key
  client-cert-auth: true
  trusted-ca-file: {home}/ca.crt 
  auto-tls: false

peer-transport-security: 
  cert-file: {home}/server.crt
  key-file: {home}/server.key
  client-cert-auth: true
  trusted-ca-file: {home}/ca.crt
  auto-tls: false

cipher-suites: [TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305,TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305]
debug: false
force-new-cluster: false
