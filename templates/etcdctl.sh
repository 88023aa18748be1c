#!/bin/sh
# Written by the etcd charm, which replaces or removes any file here that begins with these two lines.
# Runs this unit's etcdctl. For root, it adds the connection settings that the caller has not specified.
program={release}/etcdctl
# The snap's own command is confined, and would save files in a private /tmp.
[ -x "$program" ] || program={snap}/etcdctl
if [ "$(id -u)" != 0 ] || [ "${ETCDCTL_API:-}" = 2 ]; then
    exec "$program" "$@"
fi

# etcdctl refuses a flag whose variable is set too, so both are checked.
endpoints=${ETCDCTL_ENDPOINTS:-}${ETCDCTL_DISCOVERY_SRV:-}
tls=${ETCDCTL_CACERT:-}${ETCDCTL_CERT:-}${ETCDCTL_KEY:-}
previous=
for word in "$@"; do
    [ "$previous" != --endpoints ] || endpoints=$word
    case $word in
        --) break ;;
        --endpoints=*) endpoints=${word#*=} ;;
        --discovery-srv | --discovery-srv=* | -d*) endpoints=$word ;;
        --cacert | --cacert=* | --cert | --cert=* | --key | --key=*) tls=$word ;;
    esac
    previous=$word
done

case $endpoints in
    '')
        set -- --endpoints={endpoint} "$@"
        # The members are reached directly, whatever proxy the shell has.
        unset http_proxy https_proxy all_proxy HTTP_PROXY HTTPS_PROXY ALL_PROXY
        ;;
    # With TLS files and no scheme, etcdctl would use TLS on the port of bind_with_insecure_http.
    127.0.0.1:4001 | localhost:4001) exec "$program" "$@" ;;
esac
[ -n "$tls" ] || set -- --cacert={common}/ca.crt --cert={common}/client.crt --key={common}/client.key "$@"
exec "$program" "$@"
