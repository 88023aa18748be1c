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
use request::{Life, Pair, Request};

/// See `config.yaml`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Options {
    ca_name: String,
    client_requests: bool,
    signer: Signer,
    #[serde(flatten)]
    life: Life,
}

/// Further requests of a unit, by common name.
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
    authority.life = options.life;
    for relation in relations {
        let client = authority.shared_client()?;
        let common = [
            ("ca", authority.root.pair.cert.clone()),
            ("client.cert", client.cert),
            ("client.key", client.key),
        ];
        // The easyrsa charm passes these three through the leader settings, which drops their final newline.
        let mut databag =
            Databag::from(common.map(|(key, value)| (key.to_owned(), value.trim_end().to_owned())));
        let known = ask("relation-get", &["-r", relation, "-", me])?;
        for (unit, asked) in remote_units(relation)? {
            let tag = asked.get("unit_name").cloned().unwrap_or_else(|| unit.replace('/', "_"));
            let mut answer = |request: Request| authority.answer(&format!("{relation}.{tag}"), &request);
            if let Some(name) = asked.get("common_name") {
                let pair = answer(Request::server(name, json(&asked, "sans")?))?;
                databag.extend([
                    (format!("{tag}.server.cert"), pair.cert),
                    (format!("{tag}.server.key"), pair.key),
                ]);
            }
            let server = |name: &str, sans| answer(Request::server(name, sans));
            databag.extend(further(
                json(&asked, "cert_requests")?,
                format!("{tag}.processed_requests"),
                &known,
                server,
            )?);
            if options.client_requests {
                let (key, client) = (format!("{tag}.processed_client_requests"), |name: &str, _| {
                    answer(Request::client(name))
                });
                databag.extend(further(json(&asked, "client_cert_requests")?, key, &known, client)?);
            }
        }
        publish(&["-r", relation], databag, &known)?;
    }
    let record = Databag::from([("authority".to_owned(), serde_json::to_string(&authority.root)?)]);
    peers.map_or(Ok(()), |peers| publish(&["-r", &peers, "--app"], record, &shared))
}

/// The answers to further requests, as key and value. No answer is ever withdrawn.
fn further(
    requests: ByName,
    key: String,
    known: &Databag,
    mut answer: impl FnMut(&str, Vec<String>) -> Result<Pair>,
) -> Result<Option<(String, String)>> {
    let mut pairs: BTreeMap<String, Pair> = json(known, &key)?;
    for (name, details) in requests {
        let pair = answer(&name, details.sans.unwrap_or_default())?;
        pairs.insert(name, pair);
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
