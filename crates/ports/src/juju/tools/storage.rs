//! Storage attached to this unit, and resources attached to the application.

use std::path::PathBuf;
use std::time::Duration;

use serde::Deserialize;

use super::{ToolError, Tools, finish, parse};

/// Time for downloading a resource from the controller, on first use and after each upload.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(15 * 60);

impl Tools {
    /// The instances of one storage name (`data/0`), in no particular order.
    /// <https://documentation.ubuntu.com/juju/3.6/reference/hook-command/list-of-hook-commands/storage-list/>
    pub async fn storage_ids(&self, name: &str) -> Result<Vec<String>, ToolError> {
        self.ask("storage-list", [name], parse::list).await
    }

    /// The mount point or the device of an instance; `None` if Juju is still attaching it, or if its device has vanished.
    /// <https://documentation.ubuntu.com/juju/3.6/reference/hook-command/list-of-hook-commands/storage-get/>
    pub async fn storage(&self, id: &str) -> Result<Option<PathBuf>, ToolError> {
        #[derive(Deserialize)]
        struct Answer {
            #[serde(default)]
            location: PathBuf,
        }
        match self.ask("storage-get", ["-s", id], parse::typed).await {
            Ok(Answer { location }) if location.as_os_str().is_empty() => Ok(None),
            Ok(Answer { location }) => Ok(Some(location)),
            Err(error) if is_without_device(&error) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// A resource's file. It is not executable, and Juju overwrites it in place on a later upload: copy it
    /// before relying on it. `None` if Juju has none, or if it has 0 bytes, which by convention means the
    /// same. A later upload triggers `upgrade-charm`.
    /// <https://documentation.ubuntu.com/juju/3.6/reference/hook-command/list-of-hook-commands/resource-get/>
    pub async fn resource(&self, name: &str) -> Result<Option<PathBuf>, ToolError> {
        let run = self.run("resource-get").arg(name).timeout(DOWNLOAD_TIMEOUT);
        let path = match finish("resource-get", run).await {
            Ok(output) => PathBuf::from(output.text().trim()),
            Err(error) if error.is_not_found() || error.says("not uploaded yet") => return Ok(None),
            Err(error) => return Err(error),
        };
        Ok(std::fs::metadata(&path).is_ok_and(|file| file.is_file() && file.len() > 0).then_some(path))
    }

    /// The same for a resource that is usually absent. Juju's words for that vary between its versions, so
    /// an unknown refusal is only logged.
    pub async fn optional_resource(&self, name: &str) -> Option<PathBuf> {
        self.resource(name).await.unwrap_or_else(|error| {
            tracing::warn!(name, %error, "cannot fetch a resource; continuing as if it were not attached");
            None
        })
    }
}

/// Juju 4 has a second wording, for a volume that is attached while its device has not appeared.
fn is_without_device(error: &ToolError) -> bool {
    error.says("not provisioned") || (error.says("for storage attachment") && error.says("missing"))
}

#[cfg(test)]
mod tests {
    use super::super::fake::FakeTools;
    use super::*;

    #[tokio::test]
    async fn storage_is_found_and_described() {
        let fake = FakeTools::new()
            .tool("storage-list", r#"echo '["data/0"]'"#)
            .tool("storage-get", r#"echo '{"kind":"block","location":"/dev/loop7"}'"#);
        let tools = fake.tools();
        assert_eq!(tools.storage_ids("data").await.unwrap(), ["data/0"]);
        assert_eq!(tools.storage("data/0").await.unwrap(), Some(PathBuf::from("/dev/loop7")));
        assert_eq!(fake.calls()[1], "storage-get|--format=json|-s|data/0");
    }

    #[tokio::test]
    async fn only_jujus_words_for_a_missing_device_mean_that_there_is_none() {
        for (message, is_without_device) in [
            ("storage data/0 not provisioned", true),
            (r#"block device for storage attachment "storage-data-0" for unit "etcd/0" missing"#, true),
            ("connection is shut down", false),
        ] {
            let fake = FakeTools::new().tool("storage-get", &format!("echo 'ERROR {message}' >&2; exit 2"));
            assert_eq!(
                fake.tools().storage("data/0").await.ok(),
                is_without_device.then_some(None),
                "{message}"
            );
        }
    }

    #[tokio::test]
    async fn only_a_file_with_content_is_a_resource() {
        let fake = FakeTools::new();
        let (full, empty) = (fake.directory().join("etcd.snap"), fake.directory().join("core.snap"));
        std::fs::write(&full, "hsqs").unwrap();
        std::fs::write(&empty, "").unwrap();
        // resource-get prints its path without a line end.
        let fake = fake.tool(
            "resource-get",
            &format!(
                "case $1 in etcd) printf %s '{}';; core) printf %s '{}';; *) \
                 echo 'ERROR could not download resource: HTTP request failed: resource \"snapshot\" not found' >&2; \
                 exit 1;; esac",
                full.display(),
                empty.display()
            ),
        );
        let tools = fake.tools();
        assert_eq!(tools.resource("etcd").await.unwrap(), Some(full));
        assert_eq!(tools.resource("core").await.unwrap(), None);
        assert_eq!(tools.resource("snapshot").await.unwrap(), None);
    }
}
