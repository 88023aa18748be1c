//! A client for a container of Azure Blob Storage. It always gets its key, so it never asks the cloud's metadata service
//! for one.

use std::sync::Arc;

use anyhow::Result;
use etcd_charm_ports::juju::Proxies;
use etcd_charm_rules::relations::azure::{AzureKey, Container};
use object_store::StaticCredentialProvider;
use object_store::azure::{AzureAccessKey, AzureCredential, MicrosoftAzureBuilder, split_sas};

use super::Store;
use super::route::{Advice, LOCKED, Route, few_retries};
use crate::front::Phrase;

const REFUSED: Phrase = Phrase::same("check the container and its storage account");
const ADVICE: Advice = Advice {
    known: &[
        (
            "certificate",
            Phrase::new(
                "check the integrator's endpoint, and the CAs that this machine trusts",
                "check the endpoint, and the CAs that this machine trusts",
            ),
        ),
        (
            "ContainerNotFound",
            Phrase::new(
                "create the container, or correct the integrator's container",
                "correct the container's name",
            ),
        ),
        (
            "AccountRequiresHttps",
            Phrase::new("set the integrator's connection-protocol to https", "use an endpoint with https"),
        ),
        ("KeyBasedAuthenticationNotPermitted", Phrase::same("allow access with keys in the storage account")),
        (
            "AuthenticationFailed",
            Phrase::new(
                "check the integrator's key, and this unit's clock",
                "check the key or the SAS token, and this machine's clock",
            ),
        ),
        (
            "AuthorizationFailure",
            Phrase::new(
                "check the integrator's key, and the storage account's firewall",
                "check the key or the SAS token, and the storage account's firewall",
            ),
        ),
        // Of a refused deletion the library passes on only the status line.
        ("is immutable", LOCKED),
        ("(code: ", REFUSED),
    ],
    refused: REFUSED,
    unreachable: Phrase::new(
        "check the integrator's storage-account and endpoint",
        "check the storage account's name and the endpoint",
    ),
};

pub(super) fn open(container: &Container, proxies: &Proxies) -> Result<Store> {
    let route = Route::new(&container.endpoint, proxies, &ADVICE)?;
    let key = match &container.key {
        AzureKey::Account(key) => AzureCredential::AccessKey(AzureAccessKey::try_new(&key.0)?),
        AzureKey::Signature(token) => AzureCredential::SASToken(split_sas(&token.0)?),
    };
    let builder = MicrosoftAzureBuilder::new()
        .with_account(&container.account)
        .with_container_name(&container.name)
        .with_endpoint(container.endpoint.clone())
        .with_credentials(Arc::new(StaticCredentialProvider::new(key)))
        .with_retry(few_retries())
        .with_http_connector(route.connector("")?);
    Store::remote(builder.build()?, &container.path, route)
}
