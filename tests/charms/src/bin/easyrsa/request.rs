//! What is asked of an authority, and what it answers.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

/// A certificate and its key, PEM.
#[derive(Clone, Serialize, Deserialize)]
pub struct Pair {
    pub cert: String,
    pub key: String,
}

/// See `config.yaml`.
#[derive(Clone, Copy, Default, Deserialize)]
pub struct Life {
    pub lifetime_s: i64,
    pub first_age_s: i64,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Role {
    /// Also a client: etcd's members use one certificate in both directions.
    Server,
    Client,
}

pub struct Request {
    pub role: Role,
    pub common_name: String,
    /// Host names, then addresses; sorted, because their order in a request does not matter.
    pub names: Vec<String>,
}

impl Request {
    pub fn server(common_name: &str, mut names: Vec<String>) -> Request {
        names.sort_by_key(|name| (name.parse::<IpAddr>().is_ok(), name.clone()));
        names.dedup();
        Request { role: Role::Server, common_name: common_name.to_owned(), names }
    }

    /// The easyrsa charm gives client certificates no alternative names.
    pub fn client(common_name: &str) -> Request {
        Request { role: Role::Client, common_name: common_name.to_owned(), names: Vec::new() }
    }
}
