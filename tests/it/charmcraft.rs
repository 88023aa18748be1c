//! `charmcraft pack`, with the real charmcraft and the commands of its rust plugin, but on this host instead
//! of in a container.

use std::fs;
use std::path::{Path, PathBuf};

use crate::PROJECT;
use crate::sim::{given, run_script};

/// A program with the charm's names and with what makes its build hard: a procedural macro, a feature of a
/// dependency, and protoc. It prints how it was built, or else the hook that it was asked to run.
const MINIATURE: &str = r#"
rm -r Cargo.* crates src tests
mkdir src tracing
cat >Cargo.toml <<'END'
package = { name = "etcd-charm", edition = "2024", build = "build.rs" }
bin = [{ name = "dispatch", path = "src/main.rs" }]
dependencies.tracing.path = "tracing"
[workspace.package]
version = "1.0.0"
END
cat >tracing/Cargo.toml <<'END'
package = { name = "tracing", edition = "2024" }
lib = { proc-macro = true, path = "lib.rs" }
features.release_max_level_debug = []
END
cat >tracing/lib.rs <<'END'
#[proc_macro]
pub fn is_quiet(_: proc_macro::TokenStream) -> proc_macro::TokenStream {
    cfg!(feature = "release_max_level_debug").to_string().parse().unwrap()
}
END
cat >build.rs <<'END'
fn main() {
    let protoc = std::path::PathBuf::from(std::env::var("PROTOC").unwrap_or_default());
    println!("cargo::rustc-env=OWN_PROTOC={}", protoc.ends_with("scripts/protoc") && protoc.is_file());
}
END
cat >src/main.rs <<'END'
fn main() {
    if let Ok(hook) = std::env::var("JUJU_DISPATCH_PATH") {
        return print!("{hook}");
    }
    let is_static = cfg!(target_feature = "crt-static");
    print!("static={is_static} quiet={} own_protoc={}", tracing::is_quiet!(), env!("OWN_PROTOC"));
}
END
cargo generate-lockfile --offline
"#;

/// charmcraft builds only on the base that it builds for, so it is shown the `os-release` of one. It is kept
/// from apt, whose Python bindings are not on PyPI; `make setup` has installed the packages for the build.
const CHARMCRAFT_PACK: &str = r#"
mkdir -m 700 ../home
printf 'ID=ubuntu\nVERSION_ID="26.04"\n' >../home/os-release
home=$(realpath ../home)
export UNIXCONFDIR=$home XDG_CACHE_HOME=$home XDG_CONFIG_HOME=$home XDG_DATA_HOME=$home XDG_STATE_HOME=$home XDG_RUNTIME_DIR=$home
export PATH="$PATH:$(dirname "$1")" CARGO_NET_OFFLINE=true
unset CARGO_TARGET_DIR PROTOC RUSTFLAGS
without_apt='
import craft_parts.packages
craft_parts.packages.is_deb_based = lambda: False
from charmcraft.application.main import main
raise SystemExit(main())'
nice "$(dirname "$1")/python" -c "$without_apt" pack --verbose --destructive-mode \
    --platform "ubuntu@26.04:$(dpkg --print-architecture)" >&2
mv etcd_ubuntu@26.04-*.charm ../by-charmcraft.charm
"#;

/// The sources, as in a fresh clone, in a directory within `scratch`.
fn copy_of_the_project(scratch: &Path) -> PathBuf {
    let copy = scratch.join("project");
    fs::create_dir(&copy).unwrap();
    let script = r#"cd "$1"; for name in .cargo *; do case $name in dist | target | *.charm) ;; *) cp -R "$name" "$2" ;; esac; done"#;
    run_script(scratch, script, &[PROJECT, copy.to_str().unwrap()]);
    copy
}

/// The charm that charmcraft packs, once it is seen to have the right files and a static `dispatch`.
fn pack_with_charmcraft(project: &Path) -> PathBuf {
    run_script(project, CHARMCRAFT_PACK, &[given("CHARMCRAFT").to_str().unwrap()]);
    let charm = project.with_file_name("by-charmcraft.charm");
    let unpacked = unpack(&charm);
    assert_eq!(
        run_script(&unpacked, "echo * hooks/*", &[]),
        "LICENSE README.md THIRD-PARTY-NOTICES actions.yaml config.yaml dispatch hooks icon.svg manifest.yaml \
         metadata.yaml hooks/update-status\n"
    );
    for name in ["actions.yaml", "config.yaml", "metadata.yaml"] {
        assert!(fs::read(unpacked.join(name)).unwrap() == fs::read(project.join(name)).unwrap(), "{name}");
    }
    let headers = run_script(&unpacked, "readelf --wide --program-headers --dynamic dispatch", &[]);
    assert!(!headers.contains("INTERP") && !headers.contains("(NEEDED)"), "linked dynamically:\n{headers}");
    charm
}

/// Into a directory beside the charm.
fn unpack(charm: &Path) -> PathBuf {
    let folder = charm.with_extension("");
    zip::ZipArchive::new(fs::File::open(charm).unwrap()).unwrap().extract(&folder).unwrap();
    folder
}

/// With a small program in the charm's place, this takes seconds instead of a second release build.
#[test]
fn charmcraft_builds_as_make_charm_does() {
    let scratch = tempfile::tempdir().unwrap();
    let project = copy_of_the_project(scratch.path());
    run_script(&project, MINIATURE, &[]);
    let by_charmcraft = pack_with_charmcraft(&project).with_extension("");
    assert_eq!(run_script(&by_charmcraft, "hooks/update-status", &[]), "hooks/update-status");
    run_script(
        &project,
        "unset CARGO_TARGET_DIR PROTOC; scripts/pack; mv etcd_*.charm ../by-make.charm",
        &[],
    );
    let by_make = unpack(&scratch.path().join("by-make.charm"));
    run_script(scratch.path(), "diff by-charmcraft/THIRD-PARTY-NOTICES by-make/THIRD-PARTY-NOTICES >&2", &[]);
    for charm in [by_charmcraft, by_make] {
        let built = run_script(&charm, "./dispatch", &[]);
        assert_eq!(built, "static=true quiet=true own_protoc=true", "{}", charm.display());
    }
}

/// Runs protoc as the build script of etcd-client does. The old one is pinned only for x86-64.
#[cfg(target_arch = "x86_64")]
#[test]
fn the_protoc_of_the_oldest_base_reads_the_files_of_etcd_client() {
    let script = "cargo metadata --locked --offline --format-version 1 --filter-platform host-tuple";
    let crates: serde_json::Value =
        serde_json::from_str(&run_script(Path::new(PROJECT), script, &[])).unwrap();
    let client = crates["packages"].as_array().unwrap().iter().find(|one| one["name"] == "etcd-client");
    let sources = Path::new(client.unwrap()["manifest_path"].as_str().unwrap()).parent().unwrap();
    let script = r#"
        export PATH="$(dirname "$1"):$PATH" OUT_DIR="$2"
        protoc --version
        "$3/scripts/protoc" --include_imports -o "$2/descriptors" -I proto $(grep -o 'proto/.*\.proto' build.rs)
    "#;
    let (protoc, scratch) = (given("OLDEST_PROTOC"), tempfile::tempdir().unwrap());
    let version =
        run_script(sources, script, &[protoc.to_str().unwrap(), scratch.path().to_str().unwrap(), PROJECT]);
    assert_eq!(version, "libprotoc 3.6.1\n");
    let descriptors = fs::read(scratch.path().join("descriptors")).unwrap();
    assert!(String::from_utf8_lossy(&descriptors).contains("MemberPromoteRequest"));
}

mod full {
    use super::{copy_of_the_project, pack_with_charmcraft};
    use crate::PRESENT;
    use crate::sim::Model;

    #[test]
    fn what_charmcraft_packs_deploys() {
        let scratch = tempfile::tempdir().unwrap();
        let charm = pack_with_charmcraft(&copy_of_the_project(scratch.path()));
        let model = Model::new(PRESENT);
        model.deploy_etcd_from(&charm, "etcd", 1, &["--config", "certificate_authority=internal"]);
        model.settle(1);
        model.etcdctl("etcd/0", "put packed-by charmcraft");
        assert_eq!(model.get("etcd/0", "packed-by"), "charmcraft");
        model.run_action("etcd/0", &["health"]);
        crate::actions::exec_runs_update_status(&model);
        model.assert_no_hook_failed();
    }
}
