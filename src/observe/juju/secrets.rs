//! Reads the Juju secrets of others that options and relations name.

use std::collections::BTreeMap;

use etcd_charm_ports::juju::{Context, Tools};
use etcd_charm_rules::options::{KeyPlace, Options};
use etcd_charm_rules::relations::{Endpoint, etcd_client, object_storage};
use etcd_charm_rules::world::{Leadership, Related, SecretContent};

pub(super) async fn read(
    context: &Context,
    options: Option<&Options>,
    related: &[Related],
    leadership: Leadership,
    tools: &Tools,
) -> BTreeMap<String, SecretContent> {
    let providers = related.iter().filter(|one| one.endpoint.offers_store());
    let for_stores = providers.filter_map(|one| object_storage::secret_id(one.said_by_application.known()?));
    let identity = match options.and_then(|options| options.backups.identity.as_ref()) {
        Some(KeyPlace::Secret(id)) => Some(id.as_str()),
        Some(KeyPlace::File(_)) | None => None,
    };
    let askers =
        related.iter().filter(|one| one.endpoint == Endpoint::EtcdClient && leadership == Leadership::Leader);
    let access_requests = askers
        .filter_map(|one| etcd_client::access_requests(one.said_by_application.known()?).ok())
        .flatten();
    // Any other text would be taken for the label of one of this application's own secrets.
    let theirs: Vec<String> = access_requests
        .filter_map(|request| request.secret_mtls)
        .filter(|id| id.starts_with("secret:"))
        .collect();
    let mut all = BTreeMap::new();
    for id in for_stores.chain(identity).chain(theirs.iter().map(String::as_str)) {
        all.insert(id.to_owned(), content(context, id, tools).await);
    }
    all
}

/// Most actions do not apply what they read. If one of them tracked a new revision, no `secret-changed` hook would
/// follow, and the unit would keep using the old credentials.
pub(super) async fn content(context: &Context, id: &str, tools: &Tools) -> SecretContent {
    let is_action = context.action_name.is_some();
    let answer = if is_action { tools.secret_get(id).await } else { tools.secret_refresh(id).await };
    SecretContent::of(answer)
}
