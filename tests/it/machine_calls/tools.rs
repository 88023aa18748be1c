//! Programs that come from this computer on a light machine, and from the image on a booted one: packages,
//! certificates, archives.

use super::machines::Machines;
use super::table::{Call, Group, Reads, State, Table};

mod full {
    use super::*;

    #[test]
    fn tools_are_the_same_on_light_and_on_booted_machines() {
        Machines::new(crate::sim::given("JUJU_SIM_SNAPS")).compare(&TABLE);
    }
}

pub const TABLE: Table = Table {
    words: WORDS,
    reload: "",
    groups: &[
        Group { states: PACKAGES, calls: &[DPKG] },
        Group { states: NEW_AUTHORITIES, calls: &[NEW] },
        Group { states: CHANGED_AUTHORITIES, calls: &[CHANGED] },
        Group { states: FILES, calls: &[COPIES] },
        Group { states: NOTHING, calls: &[KEY, NAMES, PORT_FILTER, SYSTEM_STATE] },
        Group { states: SNAP_FILES, calls: &[UNSQUASHFS] },
    ],
    clear: CLEAR,
};

/// `package NAME [FIELD] [SCRIPT]` builds and installs a package with a configuration file, and with a home
/// directory that is deleted when the package is purged. The script runs when the package is configured.
/// `busy` acts as another program that is working with packages.
const WORDS: &str = r##"
package() {
    rm -rf /root/deb; mkdir -p /root/deb/DEBIAN /root/deb/etc/default /root/deb/var/lib/$1
    printf "Package: $1\nVersion: 1\nArchitecture: all\nMaintainer: nobody <nobody@localhost>\nDescription: for a test\n${2:+$2\n}" > /root/deb/DEBIAN/control
    echo "/etc/default/$1" > /root/deb/DEBIAN/conffiles
    echo "ETCD_NAME=one" > /root/deb/etc/default/$1
    printf "#!/bin/sh\nset -e\n[ \"\$1\" != purge ] || rm -rf /var/lib/$1\n" > /root/deb/DEBIAN/postrm
    printf "#!/bin/sh\n${3:-exit 0}\n" > /root/deb/DEBIAN/postinst
    chmod 755 /root/deb/DEBIAN/postrm /root/deb/DEBIAN/postinst
    dpkg-deb --build --root-owner-group /root/deb /root/$1.deb; dpkg -i /root/$1.deb
}
busy() {
    python3 -c "import fcntl, time
lock = open('/var/lib/dpkg/lock-frontend', 'w')
fcntl.lockf(lock, fcntl.LOCK_EX)
open('/root/busy', 'w').close()
time.sleep(60)" > /dev/null 2>&1 &
    echo $! > /root/busy.pid
    for try in $(seq 200); do [ ! -e /root/busy ] || return 0; sleep 0.05; done
    return 1
}
packages() { dpkg-query -W -f '${Package} ${db:Status-Abbrev}\n' etcd etcd-server etcd-client other; ls -d /etc/default/etcd* /var/lib/etcd* /var/lib/dpkg/info/etcd*.list; }
authority() {
    mkdir -p /usr/local/share/ca-certificates
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout /dev/null -subj "/CN=$1" -days 9 -out /usr/local/share/ca-certificates/$U$1.crt
}
trusted() {
    for file in /usr/local/share/ca-certificates/$U*.crt; do
        grep -qF "$(sed -n 2p $file)" /etc/ssl/certs/ca-certificates.crt && echo "trusted: $file"
    done
    find /etc/ssl/certs -name "$U*" -printf '%f -> %l\n'
}
files() { find /root/$U /root/$U.out -printf '%p %y %m %u:%g %s\n' | grep -v '\.gz '; }
"##;

const CLEAR: &str = "kill $(cat /root/busy.pid); rm -f /root/busy /root/busy.pid; rm -f /var/lib/dpkg/info/etcd*.prerm; dpkg --purge other etcd etcd-server etcd-client; rm -rf /usr/local/share/ca-certificates/$U* /root/$U /root/$U.out";

const DPKG: &[Call] = &[
    Call { words: &["dpkg", "--remove", "etcd"], reads: Reads::Refusal, effect: "packages" },
    Call { words: &["dpkg", "--purge", "etcd"], reads: Reads::Refusal, effect: "packages" },
    Call {
        words: &["dpkg", "--purge", "etcd-server", "etcd-client"],
        reads: Reads::Refusal,
        effect: "packages",
    },
];

const PACKAGES: &[State] = &[
    State { name: "no package", files: "", brought: "" },
    State {
        name: "installed packages",
        files: "",
        brought: "for name in etcd etcd-server etcd-client; do package $name; done",
    },
    State {
        name: "removed packages with their configuration left",
        files: "",
        brought: "for name in etcd etcd-server etcd-client; do package $name; dpkg --remove $name; done",
    },
    State {
        name: "packages that another one needs",
        files: "",
        brought: "package etcd; package etcd-server; package etcd-client; package other 'Depends: etcd, etcd-server'",
    },
    State {
        name: "packages that could not be configured",
        files: "",
        brought: "for name in etcd etcd-server etcd-client; do package $name '' 'exit 3' || true; done",
    },
    State {
        name: "packages while another program works with them",
        files: "",
        brought: "for name in etcd etcd-server etcd-client; do package $name; done; busy",
    },
    State {
        name: "packages whose removal fails",
        files: "",
        brought: "for name in etcd etcd-server etcd-client; do package $name; printf '#!/bin/sh\nexit 3\n' > /var/lib/dpkg/info/$name.prerm; chmod 755 /var/lib/dpkg/info/$name.prerm; done",
    },
];

/// Without `--fresh`, it only has to add certificates.
const NEW: &[Call] = &[Call { words: &["update-ca-certificates"], reads: Reads::Refusal, effect: "trusted" }];

const CHANGED: &[Call] =
    &[Call { words: &["update-ca-certificates", "--fresh"], reads: Reads::Refusal, effect: "trusted" }];

const NEW_AUTHORITIES: &[State] = &[
    State { name: "the same authorities", files: "", brought: "authority kept; update-ca-certificates" },
    State {
        name: "a new authority",
        files: "",
        brought: "authority kept; update-ca-certificates; authority one",
    },
];

const CHANGED_AUTHORITIES: &[State] = &[
    State {
        name: "an authority that was replaced",
        files: "",
        brought: "authority kept; authority one; update-ca-certificates; authority one",
    },
    State {
        name: "an authority that was removed",
        files: "",
        brought: "authority kept; authority one; authority two; update-ca-certificates; rm /usr/local/share/ca-certificates/${U}two.crt",
    },
];

const COPIES: &[Call] = &[
    Call {
        words: &["tar", "--create", "--gzip", "--file", "/root/$U.out", "--absolute-names", "/root/$U"],
        reads: Reads::Refusal,
        effect: "tar --list --verbose --absolute-names --file /root/$U.out | cut -c1-30",
    },
    Call {
        words: &["chown", "-R", "--reference", "/root", "/root/$U"],
        reads: Reads::Refusal,
        effect: "files",
    },
    Call {
        words: &["setpriv", "--pdeathsig", "KILL", "--", "etcd", "--config-file", "/root/$U/member/db"],
        reads: Reads::Refusal,
        effect: "",
    },
    // A test machine has no network access, so curl only has to accept the arguments.
    Call {
        words: &[
            "curl",
            "--silent",
            "--show-error",
            "--fail",
            "--insecure",
            "--noproxy",
            "*",
            "--data",
            "{}",
            "http://127.0.0.1:1/v3/cluster/member/list",
        ],
        reads: Reads::Code,
        effect: "",
    },
    Call {
        words: &[
            "curl",
            "--disable",
            "--fail",
            "--silent",
            "--show-error",
            "--location",
            "--globoff",
            "--max-redirs",
            "5",
            "--proto",
            "=http,https",
            "--proto-redir",
            "=http,https",
            "--connect-timeout",
            "20",
            "--speed-limit",
            "1024",
            "--speed-time",
            "60",
            "--max-filesize",
            "1000000",
            "--config",
            "-",
        ],
        reads: Reads::Code,
        effect: "",
    },
];

const FILES: &[State] = &[
    State { name: "no files", files: "", brought: "" },
    State {
        name: "files of another user",
        files: "",
        brought: "printf '#!/bin/sh\ncat $2\n' > /usr/local/bin/etcd; chmod 755 /usr/local/bin/etcd; mkdir -p /root/$U/member; echo 1 > /root/$U/member/db; chmod 600 /root/$U/member/db; chown -R 33:33 /root/$U",
    },
];

const NOTHING: &[State] = &[State { name: "a new machine", files: "", brought: "" }];

const KEY: &[Call] = &[Call {
    words: &["openssl", "genpkey", "-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048"],
    reads: Reads::Code,
    effect: "",
}];

const NAMES: &[Call] = &[Call { words: &["getent", "ahosts", "localhost"], reads: Reads::Code, effect: "" }];

const SYSTEM_STATE: &[Call] =
    &[Call { words: &["systemctl", "is-system-running"], reads: Reads::Words, effect: "" }];

const CLIENTS: &str =
    "( src 127.0.0.1:2379 or sport = :3379 ) and not dst 127.0.0.0/8 and not dst [::1] and not dst 127.0.0.1";

const PORT_FILTER: &[Call] = &[
    Call { words: &["nft", "--file", "-"], reads: Reads::Refusal, effect: "nft list tables" },
    Call {
        words: &["ss", "--kill", "--no-header", "--tcp", "--numeric", "state", "established", CLIENTS],
        reads: Reads::Refusal,
        effect: "",
    },
    Call {
        words: &["ss", "--no-header", "--tcp", "--numeric", "state", "established", CLIENTS],
        reads: Reads::Words,
        effect: "",
    },
];

const UNSQUASHFS: &[Call] = &[Call {
    words: &[
        "unsquashfs",
        "-no-progress",
        "-no-xattrs",
        "-dest",
        "/root/$U.out",
        "/root/$U",
        "meta/snap.yaml",
    ],
    reads: Reads::Code,
    effect: "find /root/$U.out -type f | sort; cat /root/$U.out/meta/snap.yaml",
}];

const SNAP_FILES: &[State] = &[
    State { name: "no snap file", files: "", brought: "" },
    State { name: "a file that is cut short", files: "", brought: "printf hsqs > /root/$U" },
    State {
        name: "a snap file",
        files: "",
        brought: "mkdir -p /tmp/$U/meta; echo 'name: etcd' > /tmp/$U/meta/snap.yaml; mksquashfs /tmp/$U /root/$U -quiet -no-progress -no-xattrs",
    },
    State {
        name: "a squashfs image without a snap",
        files: "",
        brought: "mkdir -p /tmp/$U/other; mksquashfs /tmp/$U /root/$U -quiet -no-progress -no-xattrs",
    },
];
