//! `etcd-backupctl get`.

use std::io::{self, IsTerminal as _};
use std::os::unix::ffi::OsStrExt as _;

use anyhow::Result;
use etcd_charm_ports::clock;
use etcd_charm_ports::etcd::Stored;

use super::arguments::Get;
use super::failure::{Failure, usage, with_advice};
use super::session::{Scratch, Session};
use super::{Output, notify};
use crate::catalog::Source;
use crate::front::Front;
use crate::restore::log_reader::Reader;
use crate::restore::plan::Plan;
use crate::restore::refusal::{Unavailable, Warning};
use crate::restore::target::{Choice, Target, Until};
use crate::restore::{rebuild, records, request};
use crate::snapshot::restoring::archive::DATABASE;
use crate::time::Timestamp;
use crate::undo::keys::selection::Selection;

const ESCAPED: &str = "the value is not plain text, so it is shown with escapes; for the exact bytes, redirect the \
                       output to a file or a program";

pub(super) async fn run(session: &Session<'_>, given: &Get) -> Result<Output> {
    if given.key.is_empty() {
        return Err(usage("--key: a key cannot be empty"));
    }
    let key = Selection::Key(given.key.as_bytes().to_vec());
    let target = given.state.target(Timestamp::from_millis(clock::now_ms()))?;
    let scratch = Scratch::temporary()?;
    let reader = session.reader(&scratch);
    let source = request::find(reader.store, session.whose(), target.backup, target.depth()).await?;
    let choice = choose(reader, &source, target).await.map_err(with_advice)?;
    request::refuse_ambiguous(reader, &source, target, &choice.plan).await?;

    let mut output = Output::default();
    output.warnings.extend(choice.warning(Front::CommandLine));
    match read_value(reader, &choice.plan, key.clone()).await.map_err(with_advice)? {
        None => output.failure = Some(Failure::NoSuchKey { key, revision: choice.plan.revision }.into()),
        Some(value) if io::stdout().is_terminal() => {
            let text = for_terminal(&value);
            if text.as_bytes() != value {
                output.warnings.push(ESCAPED.to_owned());
            }
            output.lines.extend(text.lines().map(str::to_owned));
        }
        Some(value) => output.bytes = value,
    }
    Ok(output)
}

/// Plans like a restore, but answers a time after the last write with the latest state and a warning. On an idle
/// cluster, every recent time is after the last write.
async fn choose(reader: Reader<'_>, source: &Source, target: Target) -> Result<Choice> {
    let error = match request::plan(reader, source, target, None).await {
        Ok(choice) => return Ok(choice),
        Err(error) => error,
    };
    let Some(&Unavailable::TimeAfterLog { at, last }) = error.downcast_ref() else { return Err(error) };
    let mut latest = request::plan(reader, source, Target { until: Until::End, ..target }, None).await?;
    // The time may be between the end of one history and the beginning of the next.
    if latest.plan.revision != last.revision || latest.plan.full.id.at > at {
        return Err(error);
    }
    latest.warnings.push(Warning::MayLackWrites);
    Ok(latest)
}

/// The key's value at the plan's revision; `None` if the key did not exist.
async fn read_value(reader: Reader<'_>, plan: &Plan, key: Selection) -> Result<Option<Vec<u8>>> {
    rebuild::unpack(reader, &plan.source, plan.full).await?;
    let mut reached = plan.full.id;
    if !plan.segments.is_empty() {
        reached = rebuild::replay(reader, plan, plan.revision, &key).await?;
    }
    // The backups may end long before the present.
    notify(&format!("as of revision {}, {}", reached.revision, reached.at));
    reader.progress.say("reading the value");
    let keep_last = move |value: &mut Option<Vec<u8>>, record: &Stored| {
        if key.has(&record.key) {
            *value = records::value(record).map(Vec::from);
        }
    };
    records::fold(reader.scratch_dir.join(DATABASE), None, keep_last).await
}

/// Escapes invalid UTF-8, and all control characters except line feeds and tabs.
fn for_terminal(value: &[u8]) -> String {
    let mut text = String::new();
    for chunk in value.utf8_chunks() {
        for character in chunk.valid().chars() {
            if character.is_control() && !matches!(character, '\n' | '\t') {
                text.extend(character.escape_debug());
            } else {
                text.push(character);
            }
        }
        text += &chunk.invalid().escape_ascii().to_string();
    }
    text
}

#[test]
fn a_terminal_gets_text_but_no_control_characters() {
    assert_eq!(for_terminal("{\n\t\"é\": 1}".as_bytes()), "{\n\t\"é\": 1}");
    assert_eq!(for_terminal(b"k8s\0\x1b[2J\r\x7f\xc2\x9b\x9b"), r"k8s\0\u{1b}[2J\r\u{7f}\u{9b}\x9b");
}
