#!/bin/bash
# Restores with etcd-backupctl, runs the command that it prints, and prints all keys and values as plain etcd serves them.
# usage: serve-restored.sh ARGUMENT...    those of `etcd-backupctl restore`, without --output
set -euo pipefail
readonly url=http://127.0.0.1:3379
[ "$UID" != 0 ]
home=$(mktemp -d)
trap 'jobs -p | xargs -r kill -9; wait; rm -rf "$home"' EXIT
cd "$home"

next=$(etcd-backupctl restore "$@" --output snapshot.db | sed -n 's/^next: //p')
eval "$next" >&2
etcd --data-dir restored.etcd --listen-client-urls $url --advertise-client-urls $url \
    --listen-peer-urls http://127.0.0.1:3380 >log 2>&1 &
until etcdctl --endpoints $url get --prefix ''; do
    ((SECONDS < 180)) || { tail log >&2; exit 1; }
    sleep 0.2
done
