//! Where etcd comes from: upstream releases, and files attached by an operator.

use std::fs;
use std::path::Path;

use flate2::Compression;
use flate2::write::GzEncoder;

use ring::digest::{SHA256, digest};

use crate::sim::{Model, Writer, given_in, run_script, wait_until};
use crate::{OLD, PRESENT};

/// Replaces the directory `top` with a tarball of it; returns its name and SHA-256. Compressing it would take
/// longer than most tests.
fn pack(folder: &Path, top: &str) -> (String, String) {
    let mut tar = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::none()));
    tar.append_dir_all(top, folder.join(top)).unwrap();
    let (name, bytes) = (format!("{top}.tar.gz"), tar.into_inner().unwrap().finish().unwrap());
    fs::write(folder.join(&name), &bytes).unwrap();
    fs::remove_dir_all(folder.join(top)).unwrap();
    (name, digest(&SHA256, &bytes).as_ref().iter().map(|byte| format!("{byte:02x}")).collect())
}

/// A tarball in upstream's layout, with the real programs and a note; returns its name and SHA-256.
pub fn release(track: &str, note: &str, folder: &Path) -> (String, String) {
    let top = format!("etcd-v{track}-{note}");
    let binaries = given_in("ETCD_BINARIES", track).display().to_string();
    run_script(folder, "mkdir $1; cp $2/* $1; echo $3 > $1/README", &[&top, &binaries, note]);
    pack(folder, &top)
}

/// Packs the etcd of this channel as upstream does: a tarball, and its line in `SHA256SUMS`.
pub fn upstream(channel: &str, folder: &Path) -> (String, String) {
    let script = "unsquashfs -q -n -d snap $1 bin >/dev/null
        top=etcd-v$(snap/bin/etcd --version | sed -n 's/^etcd Version: //p')-linux-amd64; mkdir $top
        for program in etcd etcdctl etcdutl; do mv snap/bin/$program $top; done
        rm -r snap; echo $top";
    let snap = given_in("JUJU_SIM_SNAPS", &format!("etcd/{channel}.snap")).display().to_string();
    let (name, sum) = pack(folder, run_script(folder, script, &[&snap]).trim());
    run_script(folder, "echo \"$1  $2\" >> SHA256SUMS", &[&sum, &name]);
    (name, sum)
}

/// The two options for a tarball below `place`.
pub fn options(place: &str, (name, sum): &(String, String)) -> [String; 2] {
    [format!("bin-source={place}/{name}"), format!("source-sum={sum}")]
}

pub fn folder() -> tempfile::TempDir {
    tempfile::Builder::new().prefix("releases-").tempdir().unwrap()
}

/// Copies the tarballs to a machine's `/srv`.
pub fn bring(model: &Model, folder: &Path, unit: &str) {
    model.run(&["scp", "-r", &folder.display().to_string(), &format!("{unit}:/srv/")]);
    model.shell(unit, "mv /srv/releases-*/* /srv/");
}

pub fn deploy(model: &Model, units: u32, [source, sum]: &[String; 2]) {
    model.deploy_etcd_with(units, &["--config", source, "--config", sum]);
    model.integrate("etcd", "easyrsa");
}

pub fn set(model: &Model, [source, sum]: &[String; 2]) {
    model.run(&["config", "etcd", source, sum]);
}

pub fn pid(model: &Model, unit: &str) -> String {
    model.shell(unit, "systemctl show -p MainPID --value etcd-release").trim().to_owned()
}

/// The version reported by the running program.
fn running(model: &Model, unit: &str) -> String {
    model.shell(unit, &format!("/proc/{}/exe --version | head -n1", pid(model, unit)))
}

/// A tarball whose etcd reports its version and then exits.
fn broken_release(folder: &Path) -> (String, String) {
    let script = "mkdir broken; cp $1/etcdctl broken; cd broken
        printf '#!/bin/sh\\ncase $* in *version*) echo etcd Version: 3.5.99;; *) exit 1;; esac\\n' > etcd; chmod 755 etcd";
    let binaries = given_in("ETCD_BINARIES", "3.5").display().to_string();
    run_script(folder, script, &[&binaries]);
    pack(folder, "broken")
}

/// An etcd snap that claims to be 3.4.99 and exits at once.
pub fn broken_snap(folder: &Path) -> String {
    let script = "mkdir -p s/meta s/bin; printf '#!/bin/sh\\nexit 1\\n' > s/bin/etcd; chmod 755 s/bin/etcd
        printf 'name: etcd\\nversion: \"3.4.99\"\\napps: {etcd: {command: bin/etcd, daemon: simple, restart-condition: always}}\\n' > s/meta/snap.yaml
        mksquashfs s broken.snap -comp lz4 -quiet -no-progress -no-xattrs; rm -r s";
    run_script(folder, script, &[]);
    folder.join("broken.snap").display().to_string()
}

/// A file that is not a snap, is older or does not start leaves the unit unchanged; the next minor version is
/// installed and keeps the data.
#[test]
fn the_attached_snap_replaces_the_installed_one() {
    let folder = folder();
    let model = Model::with_cluster(OLD, 1);
    model.reset("channel");
    model.etcdctl("etcd/0", "put kept here");
    let attach = |path: &str| model.attach(&format!("etcd={path}"));
    let refused = || model.failing_action("etcd/0", &["install"]);
    let written = |name: &str, text: &str| {
        std::fs::write(folder.path().join(name), text).unwrap();
        folder.path().join(name).display().to_string()
    };
    assert!(
        refused().starts_with("no etcd snap is attached, or the file is empty; attach one: "),
        "{}",
        refused()
    );
    attach(&written("empty.snap", ""));
    assert!(
        refused().starts_with("no etcd snap is attached, or the file is empty; attach one: "),
        "{}",
        refused()
    );
    attach(&written("text.snap", "not a snap"));
    assert!(refused().contains("it is not a squashfs image"), "{}", refused());

    attach(&broken_snap(folder.path()));
    let before = model.shell("etcd/0", "readlink /snap/etcd/current");
    let failure = refused();
    assert!(
        failure.contains("etcd does not start: ") && failure.contains("is back on revision"),
        "{failure}"
    );
    assert_eq!(model.shell("etcd/0", "readlink /snap/etcd/current"), before);
    model.settle(1);
    model.etcdctl("etcd/0", "put more here");

    let snap =
        |track: &str| given_in("JUJU_SIM_SNAPS", &format!("etcd/{track}/stable.snap")).display().to_string();
    attach(&snap("3.5"));
    let results = model.run_action("etcd/0", &["install"]);
    assert!(results["version"].as_str().unwrap().starts_with("3.5."), "{results}");
    model.settle(1);
    assert!(
        model.etcdctl("etcd/0", "get kept").contains("here")
            && model.etcdctl("etcd/0", "get more").contains("here")
    );
    model.note_keys(2);
    let version = model.status()["applications"]["etcd"]["version"].clone();
    assert!(version.as_str().unwrap().starts_with("3.5."), "{version}");
    attach(&snap("3.4"));
    assert!(refused().contains("older than the installed 3.5"), "{}", refused());
    model.assert_no_hook_failed();
}

/// Makes the unit's own machine answer for upstream's site, with the files below its `/srv/site`.
const PLAY_UPSTREAM: &str = r#"set -e; cd /srv
    echo '127.0.0.1 github.com' >> /etc/hosts
    getent ahostsv4 github.com | grep -q '^127.0.0.1 '
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=github.com \
        -addext subjectAltName=DNS:github.com -keyout site.key -out site.crt 2>/dev/null
    cp site.crt /usr/local/share/ca-certificates/; update-ca-certificates >/dev/null
    folder=site/etcd-io/etcd/releases/download/v3.5.33
    mkdir -p $folder; mv SHA256SUMS etcd-v* $folder; cd site
    setsid python3 -c 'import http.server as http, ssl
server = http.HTTPServer(("127.0.0.1", 443), http.SimpleHTTPRequestHandler)
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain("../site.crt", "../site.key")
server.socket = tls.wrap_socket(server.socket, server_side=True)
server.serve_forever()' >/dev/null 2>&1 </dev/null &"#;

/// Lets `etcd/0` download etcd 3.5.33 from its own machine as if from upstream; returns the tarball's SHA-256.
#[cfg(target_arch = "x86_64")]
pub fn play_upstream(model: &Model) -> String {
    let folder = folder();
    let (_, sum) = upstream("3.5/candidate", folder.path());
    bring(model, folder.path(), "etcd/0");
    model.shell("etcd/0", PLAY_UPSTREAM);
    wait_until("upstream's site", || !model.shell("etcd/0", "ss -Hltn sport = :443").is_empty());
    sum
}

#[test]
#[cfg(target_arch = "x86_64")]
fn a_version_alone_installs_upstreams_release() {
    let model = Model::with_cluster(PRESENT, 1);
    let sum = play_upstream(&model);
    model.etcdctl("etcd/0", "put kept here");

    model.configure("bin-source=3.5.99");
    model.wait_all_blocked("/v3.5.99/SHA256SUMS: curl: (22) ");
    model.configure("bin-source=3.5.33").settle(1);
    assert!(crate::actions::as_sudo(&model, "etcdctl member list").contains("etcd0"));
    assert_eq!(running(&model, "etcd/0").trim(), "etcd Version: 3.5.33");
    assert!(model.etcdctl("etcd/0", "get kept").contains("here"));

    let before = pid(&model, "etcd/0");
    model.shell("etcd/0", "rm -r /srv/site/etcd-io");
    model.check_all().settle(1);
    model.configure(&format!("source-sum={sum}")).settle(1);
    assert_eq!(pid(&model, "etcd/0"), before, "the same release needs neither a download nor a restart");
    model.assert_no_hook_failed();
}

mod long {
    use super::*;

    /// Over HTTP, one minor version up, one member after the other, while a client writes. Only one member tries a release
    /// that does not start.
    #[test]
    fn releases_are_switched_one_member_at_a_time() {
        let folder = folder();
        let made = [("3.4", "old"), ("3.5", "new")].map(|(track, note)| release(track, note, folder.path()));
        let broken = broken_release(folder.path());
        let model = Model::with_quick_retries(OLD.without_waking());
        model.deploy_easyrsa();
        model.wait_idle("easyrsa");
        bring(&model, folder.path(), "easyrsa/0");
        model.shell("easyrsa/0", "setsid python3 -m http.server 8000 -d /srv >/dev/null 2>&1 </dev/null &");
        let status = model.status();
        let address =
            status["applications"]["easyrsa"]["units"]["easyrsa/0"]["public-address"].as_str().unwrap();
        let [old, new] = made.map(|one| options(&format!("http://{address}:8000"), &one));
        let broken = options(&format!("http://{address}:8000"), &broken);
        deploy(&model, 3, &old);
        model.settle(3);
        model.deploy_consumer("consumer");
        model.wait_all_idle();
        let writer = Writer::start(&model, "consumer/0");
        let pids = || model.units("etcd").iter().map(|unit| pid(&model, unit)).collect::<Vec<_>>();
        let before = pids();
        set(&model, &broken);
        model.wait_all_blocked("the new etcd did not become healthy and was rolled back");
        let tried = pids().iter().zip(&before).filter(|(now, before)| now != before).count();
        assert_eq!(tried, 1, "the first failure ends the roll-out");
        set(&model, &new);
        wait_until("the new release on all units", || {
            model.units("etcd").iter().all(|unit| running(&model, unit).contains("etcd Version: 3.5."))
        });
        model.settle(3);
        model.run_action("etcd/0", &crate::defragmenting::LOCAL);
        writer.stop(3000);
        assert!(model.status()["applications"]["etcd"]["version"].as_str().unwrap().starts_with("3.5."));
        model.assert_no_hook_failed();
    }

    /// Nothing is installed without the right checksum; another build takes a restart; no downgrades; never half
    /// snap and half release.
    #[test]
    fn a_release_runs_instead_of_the_snap() {
        let folder = folder();
        let [first, other, below] = [("3.5", "first"), ("3.5", "other"), ("3.4", "below")]
            .map(|(track, note)| options("/srv", &release(track, note, folder.path())));
        let broken = options("/srv", &broken_release(folder.path()));
        let wrong = [first[0].clone(), format!("source-sum={}", "0".repeat(64))];
        let model = Model::with_quick_retries(PRESENT.without_waking());
        model.deploy_easyrsa();
        deploy(&model, 1, &first);
        model.wait_all_blocked("Cannot install etcd: cannot copy /srv/etcd-v3.5-first.tar.gz: No such file");
        // The checksum first: while the files are missing no hook can get further, whatever it knows.
        set(&model, &wrong);
        model.wait_all_blocked("Cannot install etcd: cannot copy /srv/etcd-v3.5-first.tar.gz: No such file");
        bring(&model, folder.path(), "etcd/0");
        model.check_all();
        model.wait_all_blocked("Cannot install etcd: source-sum: the file's checksum is SHA-256 ");
        assert_eq!(model.shell("etcd/0", "ls -A /opt/etcd-releases"), "");
        set(&model, &first);
        model.settle(1);
        assert!(running(&model, "etcd/0").contains("etcd Version: 3.5."));
        assert_eq!(
            model.shell("etcd/0", "ls -d /snap/etcd /snap/bin/etcd* 2>/dev/null || echo none").trim(),
            "none"
        );
        assert!(model.etcdctl("etcd/0", "put kept here").contains("OK"));
        let before = pid(&model, "etcd/0");

        set(&model, &wrong);
        model.wait_all_blocked("bin-source: source-sum: the file's checksum is SHA-256 ");
        set(&model, &below);
        model.wait_all_blocked(
            "is older than the installed 3.5, and etcd cannot be downgraded: set a release of 3.5",
        );
        model.reset("bin-source,source-sum");
        model.wait_all_blocked("from a release, not the snap: set the option again, or replace the unit");
        assert_eq!(pid(&model, "etcd/0"), before, "etcd was restarted");

        set(&model, &other);
        wait_until("the other build", || pid(&model, "etcd/0") != before);
        model.settle(1);

        set(&model, &broken);
        model.wait_all_blocked(
            "bin-source: the new etcd did not become healthy and was rolled back: etcd does not start: ",
        );
        let before = pid(&model, "etcd/0");
        model.check_all();
        model.wait_idle("etcd");
        assert_eq!(pid(&model, "etcd/0"), before, "a release that failed is not tried again");
        assert!(running(&model, "etcd/0").contains("etcd Version: 3.5."));
        set(&model, &other);
        model.settle(1);
        assert_eq!(pid(&model, "etcd/0"), before);
        assert!(model.etcdctl("etcd/0", "get kept").contains("here"));
        model.assert_no_hook_failed();
    }
}

mod full {
    #[test]
    fn the_attached_snap_replaces_the_installed_one() {
        super::the_attached_snap_replaces_the_installed_one();
    }
}
