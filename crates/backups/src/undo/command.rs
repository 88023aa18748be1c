//! The parameters of `restore-keys` that select keys, and its command as an operator pastes it. Pure.

use std::fmt;

use super::keys::kubernetes::{Object, REGISTRY};
use super::keys::selection::{Selection, printable};

/// The most bytes of a printed parameter. Linux limits one argument of a program, and Juju the size of a result.
pub(super) const TYPABLE_MAX: usize = 1000;

/// The last revision of a mistake.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Through {
    Revision(i64),
    /// The mistake is still under way.
    Latest,
}

impl Through {
    pub(super) fn last(self) -> i64 {
        match self {
            Through::Revision(revision) => revision,
            Through::Latest => i64::MAX,
        }
    }
}

impl fmt::Display for Through {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Through::Revision(revision) => write!(f, "{revision}"),
            Through::Latest => f.write_str("latest"),
        }
    }
}

/// The keys that a run of `restore-keys` is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    pub selection: Selection,
    /// The revision whose values the keys get.
    pub revision: i64,
    /// If set, only the keys that were deleted or marked for deletion after `revision` and up to this one.
    pub through: Option<Through>,
    /// With `through`, also the keys that were edited in those revisions.
    pub edits: bool,
    /// The prefixes of keys that are not meant.
    pub except: Vec<String>,
}

impl Target {
    /// Parses the parameter `except`.
    pub fn prefixes(except: &str) -> Vec<String> {
        except.split(',').filter(|it| !it.is_empty()).map(str::to_owned).collect()
    }

    /// Whether the key is selected and not excepted. To except a namespace's own key is to except its objects too.
    pub(super) fn has(&self, key: &[u8], object: Option<Object<'_>>) -> bool {
        self.selection.has(key) && !self.excepts(key, object)
    }

    fn excepts(&self, key: &[u8], object: Option<Object<'_>>) -> bool {
        let is_named = |key: &[u8]| self.except.iter().any(|prefix| key.starts_with(prefix.as_bytes()));
        if self.except.is_empty() {
            return false;
        }
        is_named(key) || object.and_then(|it| it.namespace_key()).is_some_and(|key| is_named(&key))
    }

    /// Whether this revision is one of the mistake's.
    pub(super) fn spans(&self, revision: i64) -> bool {
        revision > self.revision && self.through.is_none_or(|through| revision <= through.last())
    }
}

/// How a program that lists changes names its parameters and commands.
pub trait Wording {
    /// One of `since`, `until`, `prefix`, `namespace` and `key`, as this program spells it.
    fn parameter(&self, name: &str) -> String;

    /// An error with its causes, and with this program's parameters in its advice.
    fn error(&self, error: &anyhow::Error) -> String;

    /// The command that goes back to before a change, if there is one. With `overwrite` it also replaces later values.
    fn way_back(&self, target: &Target, overwrite: bool) -> Option<String>;

    /// The command that writes a snapshot from before a change, if this program has one.
    fn snapshot_before(&self, _target: &Target) -> Option<String> {
        None
    }

    /// What to do with the last revision before a hole in the log, as the end of a sentence.
    fn before_hole(&self, revision: i64) -> String;
}

/// What all printed commands of one run have in common.
#[derive(Debug, Clone)]
pub struct Commands {
    pub unit: String,
    /// The parameters that name the backups, each after a blank.
    pub store: String,
}

impl Wording for Commands {
    fn error(&self, error: &anyhow::Error) -> String {
        format!("{error:#}")
    }

    fn parameter(&self, name: &str) -> String {
        format!("{name}=")
    }

    fn way_back(&self, target: &Target, overwrite: bool) -> Option<String> {
        self.restore_keys(target, if overwrite { " overwrite=true" } else { "" })
    }

    fn before_hole(&self, revision: i64) -> String {
        format!("run restore-keys with revision={revision} and a prefix or namespace")
    }
}

impl Commands {
    /// The command for these keys, with more parameters; `None` if nobody could type the selection.
    pub(super) fn restore_keys(&self, target: &Target, more: &str) -> Option<String> {
        let Commands { unit, store } = self;
        let mut words = selecting(&target.selection)?;
        words += &format!(" revision={}", target.revision);
        if let Some(through) = target.through {
            words += &format!(" through={through}");
        }
        if target.edits {
            words += " edits=true";
        }
        if !target.except.is_empty() {
            words += &parameter("except", target.except.join(",").as_bytes())?;
        }
        Some(format!("juju run {unit} restore-keys{words}{store}{more} --wait=30m"))
    }
}

/// The selection as parameters, each after a blank; `None` if nobody could type it.
pub(super) fn selecting(selection: &Selection) -> Option<String> {
    match selection {
        Selection::All => Some(String::new()),
        Selection::Prefix(prefix) if prefix.ends_with(b"*") => None,
        Selection::Prefix(prefix) => parameter("prefix", prefix),
        Selection::Namespace { root, name } if root == REGISTRY => parameter("namespace", name),
        Selection::Namespace { root, name } => {
            Some(parameter("namespace", name)? + &parameter("prefix", root)?)
        }
        Selection::Key(key) => parameter("key", key),
    }
}

/// The bytes as text, if an operator can paste them.
pub(super) fn typable(bytes: &[u8]) -> Option<&str> {
    let text = str::from_utf8(bytes).ok().filter(|text| (1..=TYPABLE_MAX).contains(&text.len()))?;
    (!text.contains(char::is_control)).then_some(text)
}

/// A blank and a parameter, quoted for a shell.
pub fn parameter(name: &str, bytes: &[u8]) -> Option<String> {
    let text = typable(bytes)?;
    // Juju reads a parameter as YAML, to which `session:` is a map, and `2024` or `no` are no text.
    let is_plain = text.chars().all(|sign| sign.is_ascii_alphanumeric() || "/-_.,".contains(sign))
        && text.starts_with(|sign: char| sign == '/' || sign.is_ascii_alphabetic())
        && !["y", "n", "yes", "no", "on", "off", "true", "false", "null"].contains(&&*text.to_lowercase());
    if is_plain {
        return Some(format!(" {name}={text}"));
    }
    let quoted = printable(&serde_json::to_string(text).ok()?);
    Some(format!(" {name}={}", shlex::try_quote(&quoted).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_selection_survives_the_shell_and_yaml_or_is_not_printed() {
        let words = |key: &[u8]| selecting(&Selection::around(key));
        let typed = |key: &[u8]| shlex::split(&words(key).unwrap()).unwrap().concat();
        assert_eq!(
            [b"/a b/c/d", &b"key17"[..], b"session:4", b"job 7", b"/registry/pods/no/a"].map(typed),
            [
                r#"prefix="/a b/""#,
                "prefix=key",
                r#"prefix="session:""#,
                r#"prefix="job ""#,
                r#"namespace="no""#
            ]
        );
        assert_eq!(typed("/🙂/c/d".as_bytes()), r#"prefix="/\U0001F642/""#);
        assert_eq!(typed("/a\u{202e}b/c/d".as_bytes()), r#"prefix="/a\U0000202Eb/""#);
        assert_eq!([words(b"a\n/b"), words(b"\xff/"), words(b"a*1")], [None, None, None]);
    }
}
