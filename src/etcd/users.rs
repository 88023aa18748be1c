//! etcd's own users and roles, as far as the charm's access depends on them.
//!
//! Source: etcd's `server/auth/store.go`, and `User` in `api/authpb/auth.proto` (bucket `authUsers`).

use std::io;
use std::path::Path;

use etcd_client::UserAddOptions;

use super::Result;
use super::client::Client;
use super::database::value;
use super::records::{User, decode};

/// The role that may do everything, and the user that has it as long as users and roles are on.
pub const ROOT: &str = "root";

/// Whether a database gives this user the role `root`.
pub fn is_root(database: &Path, user: &str) -> io::Result<bool> {
    let record = value(database, b"authUsers", user.as_bytes())?.unwrap_or_default();
    Ok(decode::<User>(&record)?.roles.iter().any(|role| role == ROOT.as_bytes()))
}

impl Client {
    /// Gives a user the role `root`. A missing user is added without a password, so only a certificate with
    /// its name gets in; an existing one keeps its password and its other roles.
    pub async fn make_root(&self, user: &str) -> Result<()> {
        let listed = self.call("user list", async |mut client| client.user_list().await).await?;
        if !listed.users().iter().any(|name| name == user) {
            let options = Some(UserAddOptions::new().with_no_pwd());
            self.call("user add", async |mut client| client.user_add(user, "", options).await).await?;
        }
        self.call("user grant-role", async |mut client| client.user_grant_role(user, ROOT).await).await?;
        Ok(())
    }
}
