#!/bin/bash
# Controls Microsoft's Azurite on this machine's loopback interface. It has the account `shop`, and its data in /srv/blobs.
# usage: azurite.sh start KEY | create-container KEY | sign KEY    KEY: the account's, in base64
set -euo pipefail
readonly key=$2

start() {
    mkdir -p /srv/azurite /srv/blobs
    # To unpack links, tar needs directories to keep their inode numbers, and on an overlay they do not.
    tar -C /srv/azurite --exclude .bin -xf /tmp/azurite.tar
    cat >/etc/systemd/system/azurite.service <<END
[Service]
Environment=AZURITE_ACCOUNTS=shop:$key
ExecStart=/srv/azurite/node /srv/azurite/node_modules/azurite/dist/src/blob/main.js --disableTelemetry --blobHost 127.0.0.1 --location /srv/blobs
END
    systemctl daemon-reload
    systemctl start azurite
    curl --silent --noproxy '*' --retry 120 --retry-delay 1 --retry-connrefused http://127.0.0.1:10000
}

hmac() {
    openssl dgst -sha256 -mac HMAC -macopt "hexkey:$(base64 --decode <<<"$key" | od -An -v -tx1 | tr -d ' \n')" -binary | base64
}

# Prints a shared access signature that only reads and lists.
sign() {
    local expiry version=2019-12-12 signature
    expiry=$(date -ud tomorrow +%FT%TZ)
    signature=$(printf 'shop\nrl\nb\nco\n\n%s\n\n\n%s\n' "$expiry" "$version" | hmac | sed 's/+/%2B/g; s/=/%3D/g')
    echo "sv=$version&ss=b&srt=co&sp=rl&se=$expiry&sig=$signature"
}

create-container() {
    local date version=x-ms-version:2023-11-03 signature
    date=x-ms-date:$(LC_ALL=C date -u '+%a, %d %b %Y %T GMT')
    signature=$(printf 'PUT\n\n\n\n\n\n\n\n\n\n\n\n%s\n%s\n/shop/shop/backups\nrestype:container' "$date" "$version" | hmac)
    curl --silent --fail-with-body --max-time 60 --noproxy '*' --request PUT --header "$date" --header "$version" \
        --header "Authorization: SharedKey shop:$signature" 'http://127.0.0.1:10000/shop/backups?restype=container'
}

"$1"
