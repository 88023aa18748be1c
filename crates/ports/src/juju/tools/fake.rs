//! Fake hook tools for tests, made of short shell scripts: each call is recorded with its arguments and its
//! standard input.

use std::fs;
use std::io::Write;

use tempfile::TempDir;

use super::Tools;

/// A directory of tools that record how they were called.
pub struct FakeTools(TempDir);

impl FakeTools {
    pub fn new() -> FakeTools {
        FakeTools(tempfile::tempdir().unwrap())
    }

    /// Adds a tool that runs `script` with the call's arguments.
    pub fn tool(self, name: &str, script: &str) -> FakeTools {
        let path = self.0.path().join(name);
        let calls = self.0.path().join("calls");
        // One record per call: words separated by "|" and terminated by a zero byte, since words may contain
        // line ends.
        let note = format!(
            "{{ printf %s '{name}'; for word in \"$@\"; do printf '|%s' \"$word\"; done; \
             printf '\\0'; }} >> '{}'",
            calls.display()
        );
        // Written by another process: otherwise a test that starts a program at that very moment would
        // inherit the file open for writing, and Linux refuses to execute such a file.
        let mut writer = std::process::Command::new("sh")
            .args(["-c", "cat > \"$0\" && chmod 755 \"$0\""])
            .arg(&path)
            .stdin(std::process::Stdio::piped())
            .spawn()
            .unwrap();
        let text = format!("#!/bin/sh\n{note}\n{script}\n");
        writer.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
        assert!(writer.wait().unwrap().success());
        self
    }

    /// Adds a tool that saves its standard input for [`FakeTools::kept`].
    pub(in crate::juju) fn keeping_input(self, name: &str) -> FakeTools {
        let kept = self.0.path().join("kept");
        self.tool(name, &format!("cat > '{}'", kept.display()))
    }

    /// What a tool last saved.
    pub(in crate::juju) fn kept(&self) -> String {
        fs::read_to_string(self.0.path().join("kept")).unwrap()
    }

    pub fn tools(&self) -> Tools {
        Tools::with_path(self.0.path())
    }

    /// All calls so far, with words separated by `|`.
    pub fn calls(&self) -> Vec<String> {
        let calls = fs::read_to_string(self.0.path().join("calls")).unwrap_or_default();
        calls.split_terminator('\0').map(ToOwned::to_owned).collect()
    }

    pub(in crate::juju) fn directory(&self) -> &std::path::Path {
        self.0.path()
    }
}
