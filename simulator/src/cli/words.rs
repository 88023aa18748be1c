//! Argument formats shared by several commands: `key=value` pairs, files, words for a shell.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};

use crate::duration::parse_duration_ms;

/// Splits `key=value` at the first `=`. The value may be empty, the key may not.
pub fn pair(text: &str) -> Result<(String, String)> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => bail!("expected \"key=value\", got {text:?}"),
    }
}

/// Pairs as a map; no key may occur twice.
pub fn pairs(texts: &[String]) -> Result<BTreeMap<String, String>> {
    let mut map = BTreeMap::new();
    for text in texts {
        let (key, value) = pair(text)?;
        if map.insert(key.clone(), value).is_some() {
            bail!("key {key:?} specified more than once");
        }
    }
    Ok(map)
}

/// `name=file` pairs with absolute paths of existing files.
pub fn files(texts: &[String]) -> Result<BTreeMap<String, PathBuf>> {
    pairs(texts)?
        .into_iter()
        .map(|(name, file)| {
            let path = existing(Path::new(&file)).with_context(|| format!("resource {name:?}"))?;
            Ok((name, path))
        })
        .collect()
}

/// The absolute path of an existing file or directory.
pub fn existing(path: &Path) -> Result<PathBuf> {
    std::fs::canonicalize(path).with_context(|| format!("cannot open {:?}", path.display().to_string()))
}

/// The command's name as it was typed. The parser reports only the main name of an alias.
pub fn command_name(words: &[OsString]) -> Option<&str> {
    let takes_value = |word: &OsString| ["-m", "--model", "--juju-version"].iter().any(|flag| word == flag);
    let is_command =
        |pair: &&[OsString]| !pair[1].as_encoded_bytes().starts_with(b"-") && !takes_value(&pair[0]);
    words.windows(2).find(is_command)?[1].to_str()
}

/// Turns `--wait 60s` into `--wait=60s` for the commands whose `--wait` may also stand alone, as in Juju 2.9.
/// Only the word after it tells the two forms apart, which the parser cannot do.
pub fn join_wait(mut words: Vec<OsString>) -> Vec<OsString> {
    let applies =
        matches!(command_name(&words), Some("run" | "run-action" | "show-task" | "show-action-output"));
    let is_wait =
        |pair: &[OsString]| pair[0] == "--wait" && pair[1].to_str().and_then(parse_duration_ms).is_some();
    if let Some(at) = words.windows(2).position(is_wait).filter(|_| applies) {
        let duration = words.remove(at + 1);
        words[at].push("=");
        words[at].push(duration);
    }
    words
}

/// Joins words so that a shell splits them into exactly the same words. As in Juju, `NAME=value` stays an assignment.
pub fn shell_quoted(words: &[String]) -> Result<String> {
    let quote =
        |word: &String| Ok(word.split('=').map(shlex::try_quote).collect::<Result<Vec<_>, _>>()?.join("="));
    Ok(words.iter().map(quote).collect::<Result<Vec<_>>>()?.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairs_split_at_the_first_equals_sign() {
        assert_eq!(pair("a=b=c").unwrap(), ("a".to_owned(), "b=c".to_owned()));
        assert_eq!(pair("a=").unwrap(), ("a".to_owned(), String::new()));
        assert_eq!(pair("foo").unwrap_err().to_string(), "expected \"key=value\", got \"foo\"");
        assert!(pair("=x").is_err());
        assert!(pairs(&["a=1".into(), "a=2".into()]).is_err());
    }

    #[test]
    fn wait_takes_the_next_word_only_if_that_is_a_duration() {
        let joined = |line: &str| join_wait(line.split(' ').map(OsString::from).collect()).join(" ".as_ref());
        assert_eq!(joined("juju -m ssh run a/0 act --wait 1.5s"), "juju -m ssh run a/0 act --wait=1.5s");
        for same in
            ["juju run-action --wait a/0 act", "juju show-task --wait 2", "juju -m run ssh 0 x --wait 5s"]
        {
            assert_eq!(joined(same), same);
        }
    }

    #[test]
    fn quoted_words_survive_a_shell() {
        let words: Vec<String> =
            ["A=b c", "printf", "%s|", "it's", "", "a b", "$HOME", "x\ny", "*"].map(ToOwned::to_owned).into();
        let output =
            std::process::Command::new("sh").arg("-c").arg(shell_quoted(&words).unwrap()).output().unwrap();
        assert_eq!(String::from_utf8(output.stdout).unwrap(), "it's||a b|$HOME|x\ny|*|");
    }
}
