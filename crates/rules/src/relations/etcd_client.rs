//! Endpoint `etcd-client`, interface `etcd_client`, in its versions 0 and 1: the consumer keeps its key, and sends
//! a certificate and the prefix that it wants. Everything is in the applications' databags and in Juju secrets.
//!
//! Source: `dpcharmlibs-interfaces`, and the charm library `data_platform_libs.v0.data_interfaces`.

use std::collections::BTreeSet;

use etcd_charm_ports::etcd::Version;
use etcd_charm_ports::juju::Databag;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::db::sorted;
use super::description::{Description, Part, Role};
use super::{Changes, PLAIN, is_plain};

pub(super) const ENDPOINT: Description = Description {
    name: "etcd-client",
    role: Role::Provides,
    reads: &[Part::Ingress, Part::TheirApplication, Part::OwnApplication],
    credentials: None,
};

/// The key of the certificate in the consumer's secret.
pub const CERTIFICATE: &str = "mtls-cert";

/// The most requests of one relation. Each costs two secrets, a user and a hook tool call.
const REQUESTS_MAX: usize = 32;

/// One request for a user.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct AccessRequest {
    /// The id that the consumer has given the request; `None` in version 0, which has only one request.
    pub request_id: Option<String>,
    salt: Option<String>,
    /// The prefix that the consumer wants.
    pub resource: String,
    /// The id of the Juju secret with the consumer's certificate.
    pub secret_mtls: Option<String>,
}

fn is_v1(bag: &Databag) -> bool {
    bag.get("version").is_some_and(|version| version == "v1")
}

/// The requests in the consumer's databag, or why they cannot be read. In version 1, those without an id are left out.
pub fn access_requests(bag: &Databag) -> Result<Vec<AccessRequest>, String> {
    if !is_v1(bag) {
        let request = |prefix: &String| AccessRequest {
            resource: prefix.clone(),
            secret_mtls: bag.get("secret-mtls").cloned(),
            ..AccessRequest::default()
        };
        return Ok(bag.get("prefix").map(request).into_iter().collect());
    }
    let all: Vec<AccessRequest> = serde_json::from_str(bag.get("requests").map_or("[]", String::as_str))
        .map_err(|error| format!("its requests cannot be read: {}", etcd_charm_ports::json::why(&error)))?;
    if all.len() > REQUESTS_MAX {
        return Err(format!("it makes more than {REQUESTS_MAX} requests"));
    }
    let all: Vec<AccessRequest> = all.into_iter().filter(|request| request.request_id.is_some()).collect();
    if all
        .iter()
        .flat_map(|request| [&request.request_id, &request.salt])
        .flatten()
        .any(|text| !is_plain(text))
    {
        return Err(format!("the id and the salt of a request must {PLAIN}"));
    }
    if BTreeSet::from_iter(all.iter().map(|request| &request.request_id)).len() < all.len() {
        return Err("two of its requests have the same id".to_owned());
    }
    Ok(all)
}

/// The content of the two secrets for a user. Version 1 parses `tls` as JSON.
pub fn secrets(user: &str, urls: &[String], ca: &str) -> [Databag; 2] {
    let bag = |pairs: [(&str, &str); 2]| pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    [bag([("username", user), ("uris", &sorted(urls).join(","))]), bag([("tls", "true"), ("tls-ca", ca)])]
}

/// The changes to the application's databag that answer the `granted` requests, each with the ids of its two secrets.
/// `theirs` is the consumer's databag, which says in which version to answer.
pub fn publish(
    theirs: &Databag,
    granted: &[(AccessRequest, [String; 2])],
    urls: &[String],
    version: &Version,
) -> Changes {
    let endpoints = sorted(urls).join(",").replace("https://", "");
    let answer = |[user, tls]: &[String; 2]| {
        let all = [("endpoints", &endpoints), ("version", &version.to_string()), ("secret-user", user)];
        all.into_iter()
            .chain([("secret-tls", tls)])
            .map(|(key, value)| (key.to_owned(), value.clone()))
            .collect()
    };
    let keys = ["endpoints", "version", "secret-user", "secret-tls", "requests", "data"];
    let mut all = Changes::from(keys.map(|key| (key.to_owned(), None)));
    let Some((_, first)) = granted.first() else { return all };
    let told: Databag = if is_v1(theirs) {
        let (mut requests, mut data) = (Vec::new(), Map::new());
        for (request, secrets) in granted {
            let mut entry = json!(answer(secrets));
            entry["request-id"] = json!(request.request_id);
            entry["resource"] = json!(request.resource);
            entry["salt"] = json!(request.salt.as_deref().unwrap_or_default());
            requests.push(entry);
            data.insert(
                request.request_id.clone().unwrap_or_default(),
                json!({ "resource": request.resource }),
            );
        }
        let (requests, data) = (Value::from(requests).to_string(), Value::from(data).to_string());
        [("version", "v1".to_owned()), ("requests", requests), ("data", data)]
            .map(|(k, v)| (k.to_owned(), v))
            .into()
    } else {
        answer(first)
    };
    all.extend(told.into_iter().map(|(key, value)| (key, Some(value))));
    all
}
