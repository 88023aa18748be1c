//! A client for a container of Azure Blob Storage. It always gets its key, so it never asks the cloud's metadata service
//! for one.

use std::sync::Arc;

use anyhow::Result;
use etcd_charm_ports::juju::Proxies;
use etcd_charm_rules::relations::azure::Container;
use object_store::StaticCredentialProvider;
use object_store::azure::{AzureAccessKey, AzureCredential, MicrosoftAzureBuilder};

use super::Store;
use super::route::{Advice, Route, few_retries};

const ADVICE: Advice = Advice {
    known: &[
        ("certificate", "check the integrator's endpoint, and the CAs that this machine trusts"),
        ("ContainerNotFound", "create the container, or correct the integrator's container"),
        ("AccountRequiresHttps", "set the integrator's connection-protocol to https"),
        ("KeyBasedAuthenticationNotPermitted", "allow access with keys in the storage account"),
        ("AuthenticationFailed", "check the integrator's key, and this unit's clock"),
        ("AuthorizationFailure", "check the integrator's key, and the storage account's firewall"),
    ],
    refused: "check the container and its storage account",
    unreachable: "check the integrator's storage-account and endpoint",
};

pub(super) fn open(container: &Container, proxies: &Proxies) -> Result<Store> {
    let route = Route::new(&container.endpoint, proxies, &ADVICE)?;
    let key = AzureCredential::AccessKey(AzureAccessKey::try_new(&container.key.0)?);
    let builder = MicrosoftAzureBuilder::new()
        .with_account(&container.account)
        .with_container_name(&container.name)
        .with_endpoint(container.endpoint.clone())
        .with_credentials(Arc::new(StaticCredentialProvider::new(key)))
        .with_retry(few_retries())
        .with_http_connector(route.connector("")?);
    Store::remote(builder.build()?, &container.path, route)
}
