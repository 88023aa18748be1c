//! The users in a database that no server has open.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use super::has_users;
use super::pages::{Pages, damaged};
use crate::etcd::records::{User, decode};
use crate::etcd::users::Users;

/// The file is not trusted, and all users are kept in memory.
const BYTES_MAX: usize = 16 << 20;

/// The users in a database.
#[derive(Debug, Default)]
pub struct Accounts {
    /// Each user's roles. The roles' permissions are not read.
    pub users: Users,
    /// The names of all roles.
    pub roles: BTreeSet<String>,
    /// The users that have a password.
    pub with_password: BTreeSet<String>,
}

/// Reads all users of a database.
pub fn accounts(database: &Path) -> io::Result<Accounts> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).replace(char::is_control, "?");
    let mut accounts = Accounts::default();
    accounts.users.is_on = has_users(database)?;
    let mut bytes = 0;
    let mut count = |more: usize| {
        bytes += more;
        if bytes > BYTES_MAX { Err(damaged("it has too many users or roles")) } else { Ok(()) }
    };
    let pages = Pages::open(database)?;
    pages.walk_bucket(b"authRoles", &mut |item| {
        accounts.roles.insert(text(item.key));
        count(item.key.len())
    })?;
    pages.walk_bucket(b"authUsers", &mut |item| {
        count(item.key.len() + item.value.len())?;
        let user = decode_user(item.value)?;
        if !user.password.is_empty() {
            accounts.with_password.insert(text(item.key));
        }
        accounts.users.users.insert(text(item.key), user.roles.iter().map(|role| text(role)).collect());
        Ok(())
    })?;
    Ok(accounts)
}

/// Reads a record of the bucket `authUsers`.
pub(in crate::etcd) fn decode_user(record: &[u8]) -> io::Result<User> {
    decode(record).map_err(|_| damaged("a user cannot be read"))
}
