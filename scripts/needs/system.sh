# shellcheck shell=bash
# For scripts/setup: what the machine itself must have. These packages are all that is ever installed outside the checkout.

# The packages that this machine lacks, by their names in Debian.
missing_packages=()

# Sets `distribution` and `release` on Debian, Ubuntu and their derivatives, and leaves them empty elsewhere.
identify_system() {
    distribution="" release=""
    { [ -e /etc/os-release ] && command -v apt-get >/dev/null; } || return 0
    # shellcheck source=/dev/null
    . /etc/os-release
    case " ${ID:-} ${ID_LIKE:-} " in
        *" ubuntu "*) distribution=ubuntu release=${UBUNTU_CODENAME:-${VERSION_CODENAME:-}} ;;
        *" debian "*) distribution=debian release=${DEBIAN_CODENAME:-${VERSION_CODENAME:-}} ;;
    esac
}

check_rust() {
    command -v cargo >/dev/null || die "cannot find cargo: install the Rust toolchain (https://rustup.rs) and open a new shell"
    local wanted found
    wanted=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
    found=$(rustc --version | cut -d' ' -f2)
    is_at_least "$found" "$wanted" ||
        die "cannot build with Rust $found: version $wanted or later is needed (rustup update)"
}

# The Python for tools from PyPI. A later one does not work: the pygit2 that charmcraft accepts has no build for 3.15.
python=python$(cat .python-version)

need_python() {
    local missing="$python on the PATH, with its module venv (https://www.python.org)"
    [[ ${lacking[*]} == *"$missing"* ]] || "$python" -c 'import ensurepip' 2>/dev/null || lacks "$missing"
}

# Succeeds if the system has these programs. juju-sim's machines do not see a user's own, so the PATH is theirs.
in_system() (PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin hash "$@")

# Succeeds if the machine has what a package is needed for, wherever that came from.
has() {
    case $1 in
        binutils) hash strip readelf ;;
        ca-certificates) [ -d /etc/ssl/certs ] ;;
        e2fsprogs) in_system mkfs.ext4 ;;
        easy-rsa) [ -x /usr/share/easy-rsa/easyrsa ] ;;
        gcc) hash cc ;;
        iproute2) in_system ip ss ;;
        libc6-dev) cc -E - <<<'#include <stdio.h>' >/dev/null ;;
        libprotobuf-dev) protoc --descriptor_set_out=/dev/null google/protobuf/descriptor.proto ;;
        nftables) in_system nft ;;
        procps) in_system pkill ;;
        protobuf-compiler) hash protoc ;;
        squashfs-tools) in_system mksquashfs unsquashfs ;;
        systemd-container) in_system systemd-nspawn ;;
        util-linux) in_system blkid findmnt nsenter unshare ;;
        xfsprogs) in_system xfs_io ;;
        *) in_system "$1" ;;
    esac 2>/dev/null
}

# What `has` looks for, for a reader whose distribution has other names for its packages.
purpose_of() {
    case $1 in
        binutils) echo "strip and readelf" ;;
        ca-certificates) echo "the trusted CAs in /etc/ssl/certs" ;;
        e2fsprogs) echo mkfs.ext4 ;;
        gcc) echo "a C compiler" ;;
        iproute2) echo "ip and ss" ;;
        libc6-dev) echo "the C library's headers" ;;
        libprotobuf-dev) echo "protoc's own .proto files" ;;
        nftables) echo nft ;;
        procps) echo pkill ;;
        protobuf-compiler) echo protoc ;;
        squashfs-tools) echo "mksquashfs and unsquashfs" ;;
        systemd-container) echo systemd-nspawn ;;
        util-linux) echo "blkid, findmnt, nsenter and unshare" ;;
        xfsprogs) echo xfs_io ;;
        *) echo "$1" ;;
    esac
}

need_packages() {
    local package
    for package; do
        if [[ " ${missing_packages[*]} " == *" $package "* ]] || has "$package"; then
            continue
        fi
        missing_packages+=("$package")
        [ -n "$distribution" ] || lacks "$(purpose_of "$package") (Debian's package $package)"
    done
}

install_packages() {
    local install=(apt-get install -q -y --no-install-recommends) upgraded
    scripts/as-root apt-get update -q
    # A new package may need a newer version of one that is installed, such as systemd.
    upgraded=$("${install[@]}" --simulate "${missing_packages[@]}" | awk '$1 == "Inst" && $3 ~ /^\[/ { printf " %s", $2 }') ||
        die "apt cannot install ${missing_packages[*]}: see its message above"
    if [ -n "$upgraded" ]; then
        say "for these packages apt also upgrades:$upgraded"
        ask
    fi
    # A new machine may still be installing its first updates.
    scripts/as-root env DEBIAN_FRONTEND=noninteractive "${install[@]}" -o DPkg::Lock::Timeout=600 "${missing_packages[@]}"
}

# Sets `archive` to the URL from which this machine installs its own release.
find_archive() {
    [ -z "${archive:-}" ] || return 0
    archive=$(archive_address)
    # On a fresh system without package lists apt does not know its archive.
    if [ -z "$archive" ]; then
        scripts/as-root apt-get update -q
        archive=$(archive_address)
    fi
    [ -n "$archive" ] || die "cannot find the archive of $distribution $release: \"apt-get update\" shows why"
}

archive_address() {
    # shellcheck disable=SC2016 # the names in $() are apt's
    apt-get indextargets --format '$(IDENTIFIER) $(ORIGIN) $(CODENAME) $(COMPONENT) $(REPO_URI)' 2>/dev/null |
        awk -v distribution="$distribution" -v release="$release" \
            '$1 == "Packages" && tolower($2) == distribution && $3 == release && $4 == "main" { print $5; exit }'
}

# Runs an apt program for one release of the distribution, with separate state: apt_in RELEASE PROGRAM ARGUMENT...
apt_in() {
    local suite=$1 program=$2 state="$scratch/apt-$1"
    shift 2
    "$program" -q \
        -o Dir::Etc::SourceList="$state/sources.list" -o Dir::Etc::SourceParts=/dev/null \
        -o Dir::State::Lists="$state/lists" -o Dir::Cache="$state/cache" \
        -o Acquire::Languages=none -o APT::Sandbox::User=root "$@"
}

# Reads the signed index of a release: read_index RELEASE; fails if the archive has no such release.
read_index() {
    local suite=$1 component=main keyring state="$scratch/apt-$1" signed=""
    find_archive
    [ "$distribution" = debian ] || component="main universe"
    for keyring in /usr/share/keyrings/"$distribution"-archive-keyring.{pgp,gpg}; do
        if [ -e "$keyring" ]; then signed="[signed-by=$keyring] " && break; fi
    done
    mkdir -p "$state/lists/partial" "$state/cache/archives/partial"
    echo "deb $signed$archive $suite $component" >"$state/sources.list"
    apt_in "$suite" apt-get update >"$state/update.log" 2>&1
}
