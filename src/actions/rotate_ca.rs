//! `rotate-ca`: previews or requests the replacement of every CA that the charm holds. Hooks do the work.

use anyhow::{Result, anyhow, bail};
use etcd_charm_ports::times;
use etcd_charm_rules::decide::trust::access::requested_rotation::{self, Plan, RemainingAccess};
use etcd_charm_rules::world::World;
use serde::{Deserialize, Serialize};

use super::call::Call;
use super::clients;
use super::report::{Report, Results};

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Parameters {
    confirm: bool,
}

pub(super) async fn run(call: Call<'_>, world: &World, given: &Parameters) -> Result<Report> {
    let obstacle = requested_rotation::why_not_start(world);
    if let Some(why) = obstacle.as_ref().filter(|_| given.confirm) {
        bail!("nothing was started: {why}");
    }
    let plan = requested_rotation::plan(world).map_err(|why| anyhow!("nothing was started: {why}"))?;
    let mut results = effects(world, &plan);
    if !given.confirm {
        let application = world.unit.application();
        let next = format!(
            "nothing was changed; to start: juju run {application}/leader rotate-ca confirm=true --wait=10m"
        );
        results.insert("next".to_owned(), next);
        results.extend(obstacle.map(|why| ("not-ready".to_owned(), why)));
        return Ok(Report::of(results));
    }
    clients::record(world, &plan.access, call.tools).await?;
    call.tell_what_stands_now().await;
    // A rotation ends in a later run than the one that creates its CAs, and no hook follows on a lone unit.
    if world.peers.existing().next().is_none() && !world.has_clients() {
        call.tell_what_stands_now().await;
    }
    let next = "the rotation has started, and the old CAs stay trusted until it ends; see juju status";
    results.insert("next".to_owned(), next.to_owned());
    Ok(Report::of(results))
}

fn effects(world: &World, plan: &Plan) -> Results {
    let mut results = Results::new();
    let mut replaced = vec!["member CA", "client CA"];
    if world.server_ca.is_internal() {
        replaced.push("internal server CA");
    } else {
        results.insert("warning".to_owned(), provider_warning(world, plan));
        replaced.extend(plan.replaces_server_keys.then_some("server keys"));
    }
    let mut units = Vec::from_iter(world.peers.existing().map(|(unit, _)| unit).chain([&world.unit]));
    units.sort_by_key(|unit| unit.number());
    let outage = if units.len() < 3 { "; each restart interrupts the service" } else { "" };
    let mut people = Vec::from_iter(plan.named_clients.iter().map(String::as_str));
    if plan.replaces_shared {
        people.push("anyone who uses the shared client certificate");
    }
    results.insert("replaces".to_owned(), list(replaced));
    results.insert("restarts".to_owned(), format!("{} (one at a time, at least twice{outage})", list(units)));
    results.insert("get-new-certificates".to_owned(), list(&plan.new_certificates));
    results.insert("need-new-credentials".to_owned(), list(people));
    results.insert("time-for-clients".to_owned(), time_for_clients(world, plan));
    if !plan.new_server_ca.is_empty() {
        results.insert("get-new-server-ca".to_owned(), list(&plan.new_server_ca));
    }
    results
}

fn time_for_clients(world: &World, plan: &Plan) -> String {
    let delay = match plan.delay_s {
        0 => "none (ca_change_delay=0)".to_owned(),
        delay_s if world.has_clients() || world.has_named_clients() => {
            format!("{} (ca_change_delay) from the start of step 2", times::exact_as_option(delay_s))
        }
        delay_s => format!(
            "none, because ca_change_delay ({}) applies only with a related application or a named client",
            times::exact_as_option(delay_s)
        ),
    };
    format!("{delay}; clients that have not loaded their new files in time lose their connection")
}

/// What the rotation leaves of a provider's certificates, and how to end that.
fn provider_warning(world: &World, plan: &Plan) -> String {
    let server_keys = if plan.replaces_server_keys { "" } else { " and the server keys" };
    let provider = world.server_ca.relation.as_ref().map(|(_, application)| application.as_str());
    let unchanged = format!(
        "the server CA of {}{server_keys} will not change",
        provider.unwrap_or("the removed provider")
    );
    let (consequence, option) = match plan.remaining_access {
        None => ("clients will still trust the old server certificates", "certificate_authority=internal"),
        Some(RemainingAccess::ServerKeys) => {
            ("the server keys keep their access to etcd 3.4", "certificate_authority=internal")
        }
        Some(RemainingAccess::ProvidersKeys) => (
            "the server keys and all client keys that this CA has certified keep their access",
            if provider.is_some() { "client_authority=own" } else { "certificate_authority=internal" },
        ),
    };
    format!(
        "{unchanged}, so {consequence}; to end that, run juju config {} {option}, and run rotate-ca once all units are \
         active",
        world.unit.application()
    )
}

fn list(names: impl IntoIterator<Item = impl ToString>) -> String {
    let names = Vec::from_iter(names.into_iter().map(|name| name.to_string()));
    if names.is_empty() { "none".to_owned() } else { names.join(", ") }
}
