# Written by the charm: sets up etcdctl in root shells on this unit.
if [ "$(id -u)" = 0 ]; then
    # The v3 API is the default since etcdctl 3.4; 3.6 and later print a warning if this is set.
    unset ETCDCTL_API
    export ETCDCTL_ENDPOINTS={endpoint}
    export ETCDCTL_CACERT={common}/ca.crt
    export ETCDCTL_CERT={common}/client.crt
    export ETCDCTL_KEY={common}/client.key
    case ":$PATH:" in *:/snap/bin:*) ;; *) export PATH="$PATH:/snap/bin" ;; esac
    # etcdctl refuses a flag whose variable is set too.
    etcdctl() (
        for word in "$@"; do
            case $word in
                --) break ;;
                --endpoints | --endpoints=* | --discovery-srv | --discovery-srv=* | -d) unset ETCDCTL_ENDPOINTS ;;
                --cacert | --cacert=*) unset ETCDCTL_CACERT ;;
                --cert | --cert=*) unset ETCDCTL_CERT ;;
                --key | --key=*) unset ETCDCTL_KEY ;;
            esac
        done
        # The members are reached directly, whatever proxy the shell has.
        unset http_proxy https_proxy all_proxy HTTP_PROXY HTTPS_PROXY ALL_PROXY
        exec {programs}/etcdctl "$@"
    )
    # Scripts inherit the variables, so they need the function too.
    [ -z "${BASH_VERSION:-}" ] || export -f etcdctl
fi
