//! Argument formats shared by several commands: `key=value` pairs, files, words for a shell.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};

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

/// Joins words so that a shell splits them into exactly the same words.
pub fn shell_quoted(words: &[String]) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_./:=@%+,".contains(c);
    let quote = |word: &String| {
        if !word.is_empty() && word.chars().all(plain) {
            return word.clone();
        }
        format!("'{}'", word.replace('\'', r"'\''"))
    };
    words.iter().map(quote).collect::<Vec<_>>().join(" ")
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
    fn quoted_words_survive_a_shell() {
        let words: Vec<String> =
            ["printf", "%s|", "it's", "", "a b", "$HOME", "x\ny", "*"].map(ToOwned::to_owned).into();
        let output = std::process::Command::new("sh").arg("-c").arg(shell_quoted(&words)).output().unwrap();
        assert_eq!(String::from_utf8(output.stdout).unwrap(), "it's||a b|$HOME|x\ny|*|");
    }
}
