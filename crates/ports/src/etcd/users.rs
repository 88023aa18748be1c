//! etcd's own users and roles.
//!
//! Source: etcd's `server/auth/store.go`, and `User` in `api/authpb/auth.proto` (bucket `authUsers`).

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use etcd_client::{Permission, RoleRevokePermissionOptions, UserAddOptions};
use futures_util::future::try_join_all;

use super::Result;
use super::client::Client;
use super::database::{decode_user, has_users, value};
use super::error::Error;

/// The role that may do everything, and the user that has it as long as users and roles are on.
pub const ROOT: &str = "root";
/// This many users are read at the same time, so that their entries in the raft log share a sync to disk.
const USERS_AT_ONCE: usize = 32;

/// Whether a database gives this user the role `root`.
pub fn is_root(database: &Path, user: &str) -> io::Result<bool> {
    let record = value(database, b"authUsers", user.as_bytes())?.unwrap_or_default();
    Ok(decode_user(&record)?.roles.iter().any(|role| role == ROOT.as_bytes()))
}

/// Tells two states of one cluster's users and roles apart, without saying anything about them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct UsersVersion {
    /// Whether etcd enforces them.
    pub is_on: bool,
    /// etcd raises this with every change of a user, a password or a role, but not when it turns them on.
    pub revision: u64,
}

impl UsersVersion {
    /// Reads it from a database, since 3.4 has no call for it. The server may be running.
    pub fn read(database: &Path) -> io::Result<UsersVersion> {
        let revision = match value(database, b"auth", b"authRevision")? {
            Some(bytes) => u64::from_be_bytes(bytes.try_into().or(Err(io::ErrorKind::InvalidData))?),
            None => 0,
        };
        Ok(UsersVersion { is_on: has_users(database)?, revision })
    }
}

/// Who may do what.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Users {
    /// Whether etcd enforces it.
    pub is_on: bool,
    /// Each user's roles.
    pub users: BTreeMap<String, BTreeSet<String>>,
    /// The roles that were asked for, each with the first keys of its ranges.
    pub roles: BTreeMap<String, BTreeSet<String>>,
}

/// One change of them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UserChange {
    /// Without a password, so only a certificate with its name gets in.
    AddUser(String),
    /// With its grants.
    DeleteUser(String),
    /// Without permissions.
    AddRole(String),
    /// Its users lose it.
    DeleteRole(String),
    /// A user gets a role.
    Grant(String, String),
    /// A user loses a role.
    Revoke(String, String),
    /// A role may read and write below a prefix.
    Permit(String, String),
    /// It no longer may.
    Forbid(String, String),
    /// Turns users and roles on.
    Enable,
    /// Turns them off.
    Disable,
}

impl Client {
    /// Gives a user the role `root`. A missing user is added; an existing one keeps its password and its other
    /// roles.
    pub async fn make_root(&self, user: &str) -> Result<()> {
        if !self.user_names().await?.iter().any(|name| name == user) {
            self.change(&UserChange::AddUser(user.to_owned())).await?;
        }
        self.change(&UserChange::Grant(user.to_owned(), ROOT.to_owned())).await
    }

    async fn user_names(&self) -> Result<Vec<String>> {
        Ok(self.call("user list", async |mut client| client.user_list().await).await?.users().to_vec())
    }

    /// The names of the roles that begin with this.
    pub async fn role_names(&self, prefix: &str) -> Result<Vec<String>> {
        let all = self.call("role list", async |mut client| client.role_list().await).await?;
        Ok(all.roles().iter().filter(|role| role.starts_with(prefix)).cloned().collect())
    }

    /// All users, and these roles. Each costs an entry in the log.
    pub async fn users(&self, roles: &[String]) -> Result<Users> {
        let mut all = Users { is_on: self.enforces_users().await?, ..Users::default() };
        for names in self.user_names().await?.chunks(USERS_AT_ONCE) {
            let roles = try_join_all(names.iter().map(|name| self.roles_of(name))).await?;
            all.users.extend(names.iter().cloned().zip(roles));
        }
        for name in roles {
            let role = self.call("role get", async |mut client| client.role_get(name).await).await?;
            let first = |range: &Permission| String::from_utf8_lossy(range.key()).into_owned();
            all.roles.insert(name.clone(), role.permissions().iter().map(first).collect());
        }
        Ok(all)
    }

    async fn roles_of(&self, name: &str) -> Result<BTreeSet<String>> {
        let user = self.call("user get", async |mut client| client.user_get(name).await).await?;
        Ok(user.roles().iter().cloned().collect())
    }

    /// 3.4 has no call for this, but every version says why it refuses a login.
    async fn enforces_users(&self) -> Result<bool> {
        let log_in = async |client: etcd_client::Client| {
            client.auth_client().authenticate("etcd-charm/probe".to_owned(), String::new()).await
        };
        match self.call("authenticate", log_in).await {
            Err(Error::AuthDisabled) => Ok(false),
            Err(Error::AuthFailed) => Ok(true),
            other => other.map(|_| true),
        }
    }

    /// Makes the changes of each group, up to the first that etcd refuses, and then returns the first refusal.
    pub async fn change_users(&self, groups: &[Vec<UserChange>]) -> Result<()> {
        let mut refusal = None;
        for group in groups {
            for change in group {
                match self.change(change).await {
                    Err(error @ Error::Other { .. }) => {
                        refusal.get_or_insert(error);
                        break;
                    }
                    outcome => outcome?,
                }
            }
        }
        refusal.map_or(Ok(()), Err)
    }

    async fn change(&self, change: &UserChange) -> Result<()> {
        let make = async |mut client: etcd_client::Client| match change.clone() {
            UserChange::AddUser(user) => {
                client.user_add(user, "", Some(UserAddOptions::new().with_no_pwd())).await.map(drop)
            }
            UserChange::DeleteUser(user) => client.user_delete(user).await.map(drop),
            UserChange::AddRole(role) => client.role_add(role).await.map(drop),
            UserChange::DeleteRole(role) => client.role_delete(role).await.map(drop),
            UserChange::Grant(user, role) => client.user_grant_role(user, role).await.map(drop),
            UserChange::Revoke(user, role) => client.user_revoke_role(user, role).await.map(drop),
            UserChange::Permit(role, prefix) => client
                .role_grant_permission(role, Permission::read_write(prefix).with_prefix())
                .await
                .map(drop),
            UserChange::Forbid(role, prefix) => {
                // An operator may have given it another range that begins there.
                let all = client.role_get(&role).await?.permissions();
                let end =
                    all.iter().find(|it| it.key() == prefix.as_bytes()).map(|it| it.range_end().to_vec());
                let options =
                    Some(RoleRevokePermissionOptions::new().with_range_end(end.unwrap_or_default()));
                client.role_revoke_permission(role, prefix, options).await.map(drop)
            }
            UserChange::Enable => client.auth_enable().await.map(drop),
            UserChange::Disable => client.auth_disable().await.map(drop),
        };
        self.call("a change of users and roles", make).await
    }
}
