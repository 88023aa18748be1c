//! A certificate authority behind the legacy tls-certificates interface.
//!
//! Every hook does the same: make sure that there is an authority, answer every request that has no answer yet,
//! and publish the differences. Only the leader answers.

mod authority;
mod builtin;
mod easy_rsa;
mod request;

use std::collections::BTreeMap;
use std::env;
use std::process::Command;

use anyhow::Result;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use test_charms::{Databag, ask, remote_units, run, tell};

use authority::{Authority, Root, Signer};
use request::Request;

/// See `config.yaml`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Options {
    ca_name: String,
    client_requests: bool,
    signer: Signer,
}

/// Further requests of a unit, or the answers to them, by common name.
type ByName = BTreeMap<String, Details>;

#[derive(Deserialize)]
struct Details {
    sans: Option<Vec<String>>,
}

fn main() -> Result<()> {
    if matches!(env::var("JUJU_HOOK_NAME").as_deref(), Ok("stop" | "remove")) {
        return Ok(());
    }
    let wants_new = env::var("JUJU_ACTION_NAME").as_deref() == Ok("new-ca");
    let relations: Vec<String> = ask("relation-ids", &["client"])?;
    if ask("is-leader", &[])? {
        lead(&env::var("JUJU_UNIT_NAME")?, &relations, wants_new)?;
    } else if wants_new {
        return tell("action-fail", &["only the leader has the authority: run this on the leader"]);
    }
    let state = if relations.is_empty() { "ready" } else { "connected" };
    tell("status-set", &["active", &format!("Certificate Authority {state}.")])
}

fn lead(me: &str, relations: &[String], wants_new: bool) -> Result<()> {
    let application = me.split('/').next().unwrap_or(me);
    let options: Options = ask("config-get", &[])?;
    let name = if options.ca_name.is_empty() { application } else { &options.ca_name };
    let peers = ask::<Vec<String>>("relation-ids", &["peers"])?.pop();
    let shared = match &peers {
        Some(peers) => ask("relation-get", &["-r", peers, "--app", "-", application])?,
        None => Databag::new(),
    };
    let stays = |root: &Root| root.name == name && !wants_new;
    let mut authority = match (Authority::read()?, json::<Option<Root>>(&shared, "authority")?) {
        (Some(own), _) if stays(&own.root) => own,
        (_, Some(of_earlier_leader)) if stays(&of_earlier_leader) => Authority::take_over(of_earlier_leader)?,
        _ => Authority::create(name, options.signer)?,
    };
    for relation in relations {
        let client = authority.issue("client", Request::client("client"))?;
        let common = [
            ("ca", authority.root.pair.cert.clone()),
            ("client.cert", client.cert),
            ("client.key", client.key),
        ];
        let mut databag = Databag::from(common.map(|(key, value)| (key.to_owned(), value)));
        let known = ask("relation-get", &["-r", relation, "-", me])?;
        for (unit, asked) in remote_units(relation)? {
            let tag = asked.get("unit_name").cloned().unwrap_or_else(|| unit.replace('/', "_"));
            databag.extend(server_answers(&mut authority, &tag, &asked)?);
            if options.client_requests {
                databag.extend(client_answers(&mut authority, &tag, &asked, &known)?);
            }
        }
        publish(&["-r", relation], databag, &known)?;
    }
    let record = Databag::from([("authority".to_owned(), serde_json::to_string(&authority.root)?)]);
    peers.map_or(Ok(()), |peers| publish(&["-r", &peers, "--app"], record, &shared))
}

fn server_answers(authority: &mut Authority, tag: &str, asked: &Databag) -> Result<Databag> {
    let mut answers = Databag::new();
    if let Some(name) = asked.get("common_name") {
        let pair = authority.issue(&format!("{tag}-server"), Request::server(name, json(asked, "sans")?))?;
        answers.extend([(format!("{tag}.server.cert"), pair.cert), (format!("{tag}.server.key"), pair.key)]);
    }
    let mut pairs = BTreeMap::new();
    for (name, details) in json::<ByName>(asked, "cert_requests")? {
        let request = Request::server(&name, details.sans.unwrap_or_default());
        pairs.insert(name.clone(), authority.issue(&format!("{tag}-server-{name}"), request)?);
    }
    if !pairs.is_empty() {
        answers.insert(format!("{tag}.processed_requests"), serde_json::to_string(&pairs)?);
    }
    Ok(answers)
}

/// Units that request the same common name get the same pair, and no answer is ever withdrawn.
fn client_answers(
    authority: &mut Authority,
    tag: &str,
    asked: &Databag,
    known: &Databag,
) -> Result<Option<(String, String)>> {
    let key = format!("{tag}.processed_client_requests");
    let (new, old): (ByName, ByName) = (json(asked, "client_cert_requests")?, json(known, &key)?);
    let mut pairs = BTreeMap::new();
    for name in new.keys().chain(old.keys()) {
        pairs.insert(name, authority.issue(&format!("client-{name}"), Request::client(name))?);
    }
    Ok((!pairs.is_empty()).then_some((key, serde_json::to_string(&pairs)?)))
}

fn json<T: DeserializeOwned + Default>(databag: &Databag, key: &str) -> Result<T> {
    Ok(databag.get(key).map(|text| serde_json::from_str(text)).transpose()?.unwrap_or_default())
}

fn publish(place: &[&str], mut databag: Databag, known: &Databag) -> Result<()> {
    databag.retain(|key, value| known.get(key) != Some(value));
    if !databag.is_empty() {
        run(
            Command::new("relation-set").args(place).args(["--file", "-"]),
            &serde_json::to_string(&databag)?,
        )?;
    }
    Ok(())
}
