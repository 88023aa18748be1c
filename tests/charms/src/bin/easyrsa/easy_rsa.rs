//! RSA keys and certificates from the real EasyRSA, as in the easyrsa charm.

use std::fs;
use std::net::IpAddr;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result};
use test_charms::{run, write_private};

use crate::request::{Pair, Request, Role};

/// From the package easy-rsa.
const PACKAGE: &str = "/usr/share/easy-rsa";
const PKI: &str = "/var/lib/easyrsa/pki";
const EXTENSIONS: &str = "/var/lib/easyrsa/x509-types";

/// Replaces the authority on this machine.
pub fn create(name: &str) -> Result<Pair> {
    let types = fs::read_dir(format!("{PACKAGE}/x509-types"));
    for file in types.context("cannot find the package easy-rsa on this machine")? {
        let file = file?;
        let text = fs::read_to_string(file.path())?.replace("= serverAuth\n", "= serverAuth,clientAuth\n");
        write_private(&Path::new(EXTENSIONS).join(file.file_name()), &text)?;
    }
    run(easyrsa().arg("init-pki"), "")?;
    run(easyrsa().args(["build-ca", "nopass"]).env("EASYRSA_REQ_CN", name), "")?;
    pair("ca.crt", "ca")
}

pub fn take_over(name: &str, root: &Pair) -> Result<()> {
    // Nothing else creates the files that EasyRSA expects around an authority.
    create(name)?;
    write_private(&Path::new(PKI).join("ca.crt"), &root.cert)?;
    write_private(&Path::new(PKI).join("private/ca.key"), &root.key)
}

/// Revokes an earlier certificate with this file name.
pub fn issue(file: &str, request: &Request) -> Result<Pair> {
    let certificate = format!("issued/{file}.crt");
    if Path::new(PKI).join(&certificate).exists() {
        run(easyrsa().args(["revoke", file]), "")?;
    }
    run(easyrsa().args(["gen-req", file, "nopass"]).env("EASYRSA_REQ_CN", &request.common_name), "")?;
    let typed = |name: &String| format!("{}:{name}", name.parse::<IpAddr>().map_or("DNS", |_| "IP"));
    let names: Vec<String> = request.names.iter().map(typed).collect();
    let names = (!names.is_empty()).then(|| format!("--subject-alt-name={}", names.join(",")));
    let role = if request.role == Role::Server { "server" } else { "client" };
    run(easyrsa().args(names).args(["sign-req", role, file]), "")?;
    pair(&certificate, file)
}

fn easyrsa() -> Command {
    let mut command = Command::new(format!("{PACKAGE}/easyrsa"));
    command.envs([("EASYRSA_BATCH", "1"), ("EASYRSA_PKI", PKI), ("EASYRSA_EXT_DIR", EXTENSIONS)]);
    command
}

/// EasyRSA puts a description in front of the certificates that it issues, and the easyrsa charm passes that on.
fn pair(certificate: &str, key: &str) -> Result<Pair> {
    let cert = fs::read_to_string(format!("{PKI}/{certificate}"))?;
    Ok(Pair { cert, key: fs::read_to_string(format!("{PKI}/private/{key}.key"))? })
}
