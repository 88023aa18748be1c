//! Runs a table on a light and on a booted machine, and shows all differences side by side.

use std::path::PathBuf;

use super::table::{Batch, Call, Outcome, Table, outcomes};
use crate::sim::{Kind, Model, test_charm};

const KIND: Kind = Kind { channel: "", ..crate::PRESENT };
/// The units of the two machines.
const LIGHT: &str = "light/0";
const BOOTED: &str = "booted/0";
/// Width of a column.
const WIDTH: usize = 70;

/// One machine of each kind, with a small charm on it.
pub struct Machines(Model);

impl Machines {
    pub fn new(store: PathBuf) -> Machines {
        let model = Model::with_store(KIND, store);
        for (name, machines) in [("light", "light"), ("booted", "full")] {
            model.run(&["deploy", &test_charm("grafana"), name, "--machines", machines]);
            model.wait_active(name);
        }
        Machines(model)
    }

    /// Runs a shell line on both at the same time.
    pub fn on_both(&self, script: &str) -> [String; 2] {
        std::thread::scope(|scope| {
            let light = scope.spawn(|| self.0.shell(LIGHT, script));
            let booted = self.0.shell(BOOTED, script);
            [light.join().unwrap(), booted]
        })
    }

    /// Fails with all differences unless each row has the same result on both.
    pub fn compare(&self, table: &Table) {
        let mut complaints = Vec::new();
        for batch in &selected(table) {
            let begun = std::time::Instant::now();
            let [light, booted] = self.on_both(&table.script(batch)).map(|printed| outcomes(batch, &printed));
            eprintln!(
                "{}: {} rows in {} ms",
                batch.state.name,
                batch.calls.len(),
                begun.elapsed().as_millis()
            );
            complaints.extend(differences(batch, &light, &booted));
        }
        assert!(complaints.is_empty(), "{} rows differ:\n\n{}", complaints.len(), complaints.join("\n"));
    }
}

/// The states with one of the texts of `MACHINE_CALLS` in their names, separated by commas; without it, all.
fn selected(table: &Table) -> Vec<Batch<'_>> {
    let only = std::env::var("MACHINE_CALLS").unwrap_or_default();
    let is_wanted = |batch: &Batch<'_>| only.split(',').any(|part| batch.state.name.contains(part));
    table.batches().into_iter().filter(is_wanted).collect()
}

fn differences(batch: &Batch<'_>, light: &[Outcome], booted: &[Outcome]) -> Vec<String> {
    let rows = batch.calls.iter().zip(light.iter().zip(booted));
    let complaint = |call: &Call, light: &Outcome, booted: &Outcome| {
        let row = format!("{}: {}", batch.state.name, Call::line(call));
        if !(light.unmade.is_empty() && booted.unmade.is_empty()) {
            return Some(format!("{row}\n  its state could not be created\n{}", columns(light, booted)));
        }
        (light != booted).then(|| format!("{row}\n{}", columns(light, booted)))
    };
    rows.filter_map(|(call, (light, booted))| complaint(call, light, booted)).collect()
}

/// The parts that differ, side by side.
fn columns(light: &Outcome, booted: &Outcome) -> String {
    let parts = [
        ("unmade", &light.unmade, &booted.unmade),
        ("code", &light.code, &booted.code),
        ("stdout", &light.stdout, &booted.stdout),
        ("stderr", &light.stderr, &booted.stderr),
        ("effect", &light.effect, &booted.effect),
    ];
    let mut text = format!("  {:8}{:WIDTH$}  booted\n", "", "light");
    for (name, light, booted) in parts.into_iter().filter(|(_, light, booted)| light != booted) {
        let (light, booted): (Vec<&str>, Vec<&str>) = (light.lines().collect(), booted.lines().collect());
        for line in 0..light.len().max(booted.len()) {
            let of = |column: &[&str]| column.get(line).copied().unwrap_or_default().to_owned();
            let mark = if of(&light) == of(&booted) { ' ' } else { '≠' };
            let name = if line == 0 { name } else { "" };
            text += &format!("{mark} {name:8}{:WIDTH$}  {}\n", of(&light), of(&booted));
        }
    }
    text
}
