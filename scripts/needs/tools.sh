# shellcheck shell=bash
# For scripts/setup: the pinned programs and libraries that the longer tests and a release need. All of them stay in .cache.

readonly charmcraft_version=4.6.0
# conda-forge's package with Kubernetes' API server for x86-64, and its SHA-256.
readonly kubernetes_package="kubernetes-server ==1.34.3 h6950dcc_0"
readonly kubernetes_sum=631a0431adb3dde7c9599b4dc0f8b8b2c53d2c7bb3b1dc558f66adef0024c907
# Likewise kubectl and Helm, whose mistakes a long scenario undoes.
readonly kubectl_package="kubernetes-client ==1.34.3 h6950dcc_0"
readonly kubectl_sum=1d64241b9bc5bd6513094543b98e19ce80918b9df392cee6e001aebaafadcc8e
readonly helm_package="kubernetes-helm ==4.2.0 h519d9b9_0"
readonly helm_sum=3ffe57d53a8e727ac8c896efad0c2cd334bda2aa9d79332a0b63beccbbff693b
# Likewise OpenTofu, for the Terraform module, and the protoc of Ubuntu 20.04, the oldest base on which charmcraft builds.
readonly tofu_package="opentofu ==1.11.5 ha770c72_0"
readonly tofu_sum=e960bb0f76a530a78c50a36f9e4cbfc69c64dcf2162382a1d250afa7f8dca27b
readonly protoc_package="libprotobuf ==3.6.1 hdbcaa40_1001"
readonly protoc_sum=4e1ff8d74ae5834a3f9f486b31d040a0c6470544b5ff1569ddc84a26963c5034
# Likewise two S3 servers, for backups.
readonly minio_package="minio-server ==2025.01.20.14.49.07 hbcca054_1"
readonly minio_sum=64ec235861580506d91aea596e7459afe2587322567246a35b247318606db43b
readonly seaweedfs_package="seaweedfs ==4.18 hfc2019e_0"
readonly seaweedfs_sum=9267bfd6eaa3b3c0fd8278f28cca98b8f63c8593b1ab02b309aad26043445288
# Likewise rclone, with which the manual copies backups.
readonly rclone_package="rclone ==1.73.3 h519d9b9_0"
readonly rclone_sum=62d4238a154f04d6c925a80912dc4c7622e7366c8395f6ed819466c99c778dd1
# Likewise the versions of etcd that clusters of the Python charm may still run, by minor version.
declare -rA old_etcd_packages=(
    [3.1]="etcd ==3.1.16 0" [3.2]="etcd ==3.2.21 0" [3.3]="etcd ==3.3.15 h375a9b1_0" [3.4]="etcd ==3.4.3 h375a9b1_0"
)
declare -rA old_etcd_sums=(
    [3.1]=ea1b9b18e3b1896c926fd34c9c6ea52a30aa762b2bc0009f43c5698727878912
    [3.2]=f677cc36079365a45b069cdbf8579f4f891ee302fe5fa47f33bfaf9941602d68
    [3.3]=00006e75b2ffe98054189c030de2ab9ea1e1bb2a36d2774495bcea17fee0c2f8
    [3.4]=4c28e1d6d856477de5920cdafbf7feeda71bfac1c148b743fbc22e9e380a977e
)
# Likewise the test runner, and the check of the dependencies.
readonly nextest_package="cargo-nextest ==0.9.132 hb17b654_0"
readonly nextest_sum=a77214b86490ccf69d3f3fe90cdd25fb537d9b55a717b9ba86cc1b7ade0e45a1
readonly deny_package="cargo-deny ==0.19.0 hb17b654_0"
readonly deny_sum=2fde7b941f0dbffabd1bbf73bd28bc7f68b122b3aa096fb8da26feca76000ce8
# It writes a release's bill of materials.
readonly cyclonedx_version=0.5.10
# Microsoft's emulator of Azure Storage. The day pins its dependencies.
readonly azurite_version=3.38.0 azurite_day=2027-01-07
# The version of PyPI's client for conda channels, so that the machine needs no conda.
readonly rattler_version=0.30.2

install_python_tools() {
    local venv="$cache/python"
    "$python" -m venv --clear "$venv"
    "$venv/bin/pip" install --quiet --disable-pip-version-check --requirement scripts/requirements.txt ||
        die "cannot install the tools of scripts/requirements.txt from PyPI: see pip's message above"
    cp scripts/requirements.txt "$venv/.requirements"
}

need_python_tools() {
    need_python
    [ "$(cat scripts/requirements.txt)" = "$(cat "$cache/python/.requirements" 2>/dev/null)" ] ||
        plan "the tools of scripts/requirements.txt in .cache/python, from PyPI" install_python_tools
}

# The libraries of test charms are for the system's Python, which is the one that juju-sim's machines have.
system_python_version() { /usr/bin/python3 -c 'import platform; print(platform.python_version())' 2>/dev/null || true; }

# Prints what the libraries of a requirements.txt are made from.
recipe_of() { echo "$(system_python_version) $(sha256sum <"$1")"; }

# install_charm_libraries REQUIREMENTS DIRECTORY
install_charm_libraries() {
    local list=$1 home=$2
    rm -rf "$home"
    "$cache/python/bin/pip" install --quiet --disable-pip-version-check --no-deps --no-compile \
        --only-binary=:all: --python-version "$(system_python_version)" --target "$home" --requirement "$list" ||
        die "cannot install the libraries of $list from PyPI: see pip's message above"
    # Packing loses the files' times. Bytecode that depends on them would be compiled again on every machine.
    /usr/bin/python3 -m compileall -q -j 0 --invalidation-mode unchecked-hash "$home"
    recipe_of "$list" >"$home/.recipe"
}

need_charm_libraries() {
    local list home
    need_python_tools
    for list in tests/charms/*/requirements.txt; do
        home="$cache/libraries/$(basename "${list%/*}")"
        [ "$(cat "$home/.recipe" 2>/dev/null)" = "$(recipe_of "$list")" ] ||
            plan "the libraries of a test charm in ${home#"$PWD"/}, from PyPI" install_charm_libraries "$list" "$home"
    done
}

install_charmcraft() {
    local venv="$cache/venv"
    "$python" -m venv --clear "$venv"
    "$venv/bin/pip" install --quiet --disable-pip-version-check "charmcraft==$charmcraft_version" ||
        die "cannot install charmcraft $charmcraft_version from PyPI: see pip's message above"
    echo "$charmcraft_version" >"$venv/.charmcraft"
}

need_charmcraft() {
    need_python
    [ "$(cat "$cache/venv/.charmcraft" 2>/dev/null)" = "$charmcraft_version" ] ||
        plan "charmcraft $charmcraft_version in .cache/venv, from PyPI" install_charmcraft
}

# Unpacks a pinned package of conda-forge in $scratch/NAME: fetch_from_conda NAME PACKAGE SHA256
fetch_from_conda() {
    local venv="$scratch/rattler"
    if [ ! -d "$venv" ]; then
        "$python" -m venv --clear "$venv"
        "$venv/bin/pip" install --quiet --disable-pip-version-check "py-rattler==$rattler_version" ||
            die "cannot install py-rattler $rattler_version from PyPI: see pip's message above"
    fi
    "$venv/bin/python" scripts/conda-package "$2" "$3" "$scratch/$1" ||
        die "cannot install $2 from conda-forge: see the message above"
}

# Plans a package of conda-forge in .cache/NAME, unless it is there: need_from_conda NAME PACKAGE SHA256 COMMAND...
need_from_conda() {
    local name=$1 package=$2 sum=$3
    shift 3
    if [ "$(uname -m)" != x86_64 ]; then
        say "$name is pinned only for x86-64: the tests that need it are left out here"
    elif [ "$(cat "$cache/$name/.sum" 2>/dev/null)" != "$sum" ]; then
        need_python
        plan "$package in .cache/$name, from conda-forge" "$@"
    fi
}

install_api_server() {
    local home="$cache/kubernetes"
    fetch_from_conda kubernetes "$kubernetes_package" "$kubernetes_sum"
    rm -f "$home/.sum"
    install -D -m 0755 -t "$home" "$scratch/kubernetes/bin/kube-apiserver" "$scratch/kubernetes/bin/kube-controller-manager"
    "$home/kube-apiserver" --version >/dev/null || die "cannot run the API server that was just installed"
    echo "$kubernetes_sum" >"$home/.sum"
}

need_api_server() { need_from_conda kubernetes "$kubernetes_package" "$kubernetes_sum" install_api_server; }

install_old_etcd() {
    local track=$1 home="$cache/old-etcd/$1"
    fetch_from_conda "etcd-$track" "${old_etcd_packages[$track]}" "${old_etcd_sums[$track]}"
    rm -f "$home/.sum"
    install -D -m 0755 -t "$home" "$scratch/etcd-$track"/bin/{etcd,etcdctl}
    "$home/etcd" --version >/dev/null || die "cannot run the etcd $track that was just installed"
    echo "${old_etcd_sums[$track]}" >"$home/.sum"
}

need_old_etcd() {
    local track
    for track in "${!old_etcd_packages[@]}"; do
        need_from_conda "old-etcd/$track" "${old_etcd_packages[$track]}" "${old_etcd_sums[$track]}" install_old_etcd "$track"
    done
}

install_program() {
    local program=$1 package=$2 sum=$3 home="$cache/$1"
    fetch_from_conda "$program" "$package" "$sum"
    rm -rf "$home"
    mv "$scratch/$program" "$home"
    "$home/bin/$program" "${4:---version}" >/dev/null || die "cannot run the $program that was just installed"
    echo "$sum" >"$home/.sum"
}

# A whole package of conda-forge, whose program is then .cache/PROGRAM/bin/PROGRAM:
# need_program PROGRAM PACKAGE SHA256 [ARGUMENT THAT SHOWS ITS VERSION]
need_program() { need_from_conda "$1" "$2" "$3" install_program "$@"; }

# The same for a program that every processor needs. Where none is pinned, cargo builds it: need_crate PROGRAM PACKAGE SHA256
need_crate() {
    local version=${2#*==}
    version=${version% *}
    if [ "$(uname -m)" = x86_64 ]; then
        need_program "$@"
    else
        need_built_crate "$1" "$version"
    fi
}

# need_built_crate PROGRAM VERSION [OPTION OF CARGO INSTALL...]
need_built_crate() {
    grep -qsF "\"$1 $2 " "$cache/$1/.crates.toml" ||
        plan "$1 $2 in .cache/$1, built with cargo" cargo install --quiet --locked --root "$cache/$1" --version "$2" "${@:3}" "$1"
}

# Only unpacked: installing the package would start a server. Later releases have promtool in a package of its own.
install_prometheus() {
    local package
    read_index "$release" || die "cannot read the index of $distribution $release: \"apt-get update\" shows why"
    for package in prometheus promtool; do
        [ ! -e "$scratch/prometheus/usr/bin/$package" ] || continue
        (cd "$scratch" && apt_in "$release" apt-get download "$package" >/dev/null) ||
            die "cannot download $package of $release: see apt's message above"
        dpkg-deb -x "$scratch/$package"_*.deb "$scratch/prometheus"
    done
    install -D -m 0755 -t "$cache/prometheus" "$scratch"/prometheus/usr/bin/{prometheus,promtool}
}

need_prometheus() {
    if [ -x "$cache/prometheus/prometheus" ] && [ -x "$cache/prometheus/promtool" ]; then
        return 0
    elif [ -n "$distribution" ]; then
        plan "Prometheus in .cache/prometheus, unpacked from a package of $distribution" install_prometheus
    else
        lacks "Prometheus: put the programs prometheus and promtool into .cache/prometheus"
    fi
}

# One archive, with the Node.js that runs it: tests copy it to a machine, which sees no user's own programs.
install_azurite() {
    local home="$cache/azurite"
    npm install --prefix "$scratch/azurite" --before "$azurite_day" --ignore-scripts --no-audit --no-fund --loglevel error \
        "azurite@$azurite_version" || die "cannot install Azurite $azurite_version from npm: see the message above"
    cp "$(node --print process.execPath)" "$scratch/azurite/node"
    mkdir -p "$home"
    tar -C "$scratch/azurite" -cf "$home/azurite.tar" node node_modules
    echo "$azurite_version" >"$home/.version"
}

need_azurite() {
    if [ "$(cat "$cache/azurite/.version" 2>/dev/null)" = "$azurite_version" ]; then
        return 0
    elif hash node npm 2>/dev/null && is_at_least "$(node --print process.versions.node)" 26; then
        plan "Azurite $azurite_version in .cache/azurite, from npm" install_azurite
    else
        lacks "Node.js 26 or later with npm (https://nodejs.org), for Azurite"
    fi
}

# Go may be installed only for the duration of the setup, so the sources are also linted here: build_impact_tools RECIPE
build_impact_tools() {
    # With the flags of etcd's build, the libraries that both use are compiled only once.
    local flags=(-trimpath -gcflags all=-dwarf=false) unformatted
    [ -n "${go:-}" ] || find_go
    go_in tests/impact build "${flags[@]}" -o "$cache/impact/impact" || die "cannot build tests/impact: see go's message above"
    go_in tests/impact vet "${flags[@]}" || die "go vet has found problems in tests/impact"
    unformatted=$(go_in tests/impact run cmd/gofmt -l .)
    [ -z "$unformatted" ] || die "run gofmt on these files in tests/impact: $unformatted"
    echo "$1" >"$cache/impact/.recipe"
}

need_impact_tools() {
    local recipe
    need_python
    recipe=$(cat tests/impact/{*.go,go.mod,go.sum} | sha256sum)
    [ "$(cat "$cache/impact/.recipe" 2>/dev/null)" = "$recipe" ] ||
        plan "the tools of the impact benchmark in .cache/impact, built with Go" build_impact_tools "$recipe"
}
