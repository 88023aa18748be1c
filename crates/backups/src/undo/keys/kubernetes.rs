//! What the keys and values of Kubernetes say. Pure.
//!
//! An object's key is `ROOT/RESOURCE/NAMESPACE/NAME`, where the root is the API server's `--etcd-prefix`. A custom
//! resource has its group before the resource, and an object of the whole cluster has no namespace. A value is protobuf
//! after `k8s\0`, JSON, or encrypted. Source: `k8s.io/apiserver/pkg/storage`, and `generated.proto` in `k8s.io/api`.

use std::collections::BTreeSet;

use prost::encoding::decode_varint;
use serde::de::IgnoredAny;

use super::json;

/// The API server's default for `--etcd-prefix`.
pub(crate) const REGISTRY: &[u8] = b"/registry/";
const PROTOBUF: &[u8] = b"k8s\0";
const ENCRYPTED: &[u8] = b"k8s:enc:";
/// The most API servers with different prefixes that are told apart in one etcd.
const ROOTS_MAX: usize = 64;

/// The prefixes below which API servers keep their objects. Each ends with a slash.
#[derive(Debug, Clone)]
pub(crate) struct Roots(BTreeSet<Vec<u8>>);

impl Default for Roots {
    fn default() -> Roots {
        Roots(BTreeSet::from([REGISTRY.to_vec()]))
    }
}

impl Roots {
    pub fn add(&mut self, root: &[u8]) {
        if self.0.len() < ROOTS_MAX && !self.0.contains(root) {
            self.0.insert(root.to_vec());
        }
    }

    pub fn extend(&mut self, other: &Roots) {
        for root in &other.0 {
            self.add(root);
        }
    }

    /// Learns the root of a key whose value only an API server writes, if it is of a resource that every cluster has.
    pub fn learn(&mut self, key: &[u8], value: &[u8]) {
        if !value.starts_with(PROTOBUF) && !value.starts_with(ENCRYPTED) {
            return;
        }
        let second = split_last(key, 2);
        let third = split_last(key, 3);
        let root = match (third, second) {
            (Some((before, b"specs")), _) => before.strip_suffix(b"services/"),
            (Some((root, b"configmaps" | b"secrets" | b"serviceaccounts" | b"leases" | b"pods")), _) => {
                Some(root)
            }
            (Some((root, b"persistentvolumeclaims")), _) => Some(root),
            (_, Some((root, b"namespaces" | b"masterleases" | b"persistentvolumes"))) => Some(root),
            (_, Some((root, b"ranges" | b"ipaddresses"))) => Some(root),
            _ => None,
        };
        let Some(root) = root.filter(|root| !self.0.contains(*root)) else { return };
        // A custom resource may be named like one of those resources.
        if self.object(key).is_none_or(|it| it.group.is_none()) {
            self.add(root);
        }
    }

    /// The object that a key names; `None` for a plain key.
    pub fn object<'a>(&self, key: &'a [u8]) -> Option<Object<'a>> {
        // Of two roots that both fit, the longer sorts later.
        let root = self.0.iter().rfind(|root| key.starts_with(root))?;
        Object::below(root, key)
    }
}

/// The real key or prefix, if this one uses the API name of a resource that etcd stores under another name.
pub(crate) fn stored_path(path: &[u8]) -> Option<String> {
    const DIRECTORIES: [(&str, &str); 7] = [
        ("/apiservices/", "/apiregistration.k8s.io/apiservices/"),
        ("/customresourcedefinitions/", "/apiextensions.k8s.io/customresourcedefinitions/"),
        ("/endpoints/", "/services/endpoints/"),
        ("/ingresses/", "/ingress/"),
        ("/nodes/", "/minions/"),
        ("/replicationcontrollers/", "/controllers/"),
        ("/services/", "/services/specs/"),
    ];
    let path = str::from_utf8(path).ok()?.strip_prefix("/registry")?;
    if DIRECTORIES.iter().any(|(_, stored)| path.starts_with(stored)) {
        return None;
    }
    DIRECTORIES.iter().find_map(|(api, stored)| Some(format!("/registry{stored}{}", path.strip_prefix(api)?)))
}

/// What stands before the last `count` parts of a key, and the first of those parts.
fn split_last(key: &[u8], count: usize) -> Option<(&[u8], &[u8])> {
    let mut parts = key.rsplitn(count + 1, |byte| *byte == b'/');
    let part = parts.nth(count - 1)?;
    Some((&key[..=parts.next()?.len()], part))
}

/// An object of Kubernetes, as its key names it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Object<'a> {
    pub root: &'a [u8],
    pub group: Option<&'a [u8]>,
    pub resource: &'a [u8],
    /// The namespace that the object is in, or its own name if it is a namespace.
    pub namespace: Option<&'a [u8]>,
    pub name: &'a [u8],
}

/// The families of controllers that create objects and name them after their owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Controller {
    Workload,
    Service,
}

impl<'a> Object<'a> {
    pub fn below(root: &[u8], key: &'a [u8]) -> Option<Object<'a>> {
        let mut parts = key.strip_prefix(root)?.split(|byte| *byte == b'/');
        let first = parts.next()?;
        let group = first.contains(&b'.').then_some(first);
        let resource = match first {
            b"services" if parts.next()? == b"specs" => first,
            b"services" => b"endpoints",
            _ if group.is_some() => parts.next()?,
            _ => first,
        };
        let next = parts.next()?;
        let (namespace, name) = match parts.next() {
            Some(name) => (Some(next), name),
            None => ((first == b"namespaces").then_some(next), next),
        };
        Some(Object { root: &key[..root.len()], group, resource, namespace, name })
    }

    /// Whether it is of this resource of Kubernetes itself.
    pub fn is(&self, resource: &str) -> bool {
        self.group.is_none() && self.resource == resource.as_bytes()
    }

    pub fn is_namespace(&self) -> bool {
        self.is("namespaces")
    }

    pub fn is_definition(&self) -> bool {
        self.group == Some(b"apiextensions.k8s.io")
    }

    pub fn is_claim(&self) -> bool {
        self.is("persistentvolumeclaims")
    }

    pub fn is_volume(&self) -> bool {
        self.is("persistentvolumes")
    }

    /// Whether data on a disk depends on it.
    pub fn is_storage(&self) -> bool {
        self.is_claim() || self.is_volume()
    }

    /// Whether Kubernetes always marks it before deleting it, and deletes more than the object itself.
    pub fn is_protected(&self) -> bool {
        self.is_namespace() || self.is_definition() || self.is_storage()
    }

    /// Whether it is of a kind that often owns claims, which Kubernetes deletes with their owner.
    pub fn may_own_claims(&self) -> bool {
        self.is("statefulsets") || (self.group.is_some() && self.namespace.is_some())
    }

    /// Whether it may have a mark that cannot be seen in this value. A Secret rarely has a finalizer.
    pub fn may_hide_mark(&self, value: &[u8]) -> bool {
        is_encrypted(value) && !self.is("secrets")
    }

    /// Whether it may have a status that cannot be told from the rest of this value.
    pub fn may_hide_status(&self, value: &[u8]) -> bool {
        self.may_hide_mark(value) && !self.is("configmaps")
    }

    /// Whether this is an APIService that the API server creates and deletes along with the API that it describes.
    pub fn is_automanaged(&self, value: &[u8]) -> bool {
        self.group == Some(b"apiregistration.k8s.io")
            && Content::of(value)
                .and_then(|it| it.label("kube-aggregator.kubernetes.io/automanaged"))
                .is_some()
    }

    /// Whether the API server writes it with a lease of etcd.
    pub fn expires(&self) -> bool {
        self.is("events") || self.is("masterleases")
    }

    /// Whether it records allocations, which are shared by everybody and must never go back in time.
    pub fn is_allocation(&self) -> bool {
        self.is("ranges") || self.is("ipaddresses")
    }

    /// Whether Kubernetes writes such objects all the time, and people hardly ever edit them.
    pub fn is_ephemeral(&self) -> bool {
        let resources = ["leases", "pods", "replicasets", "endpointslices", "controllerrevisions"];
        resources.iter().any(|it| self.is(it)) || self.expires() || self.is_allocation()
    }

    /// Whether controllers also write the spec of such an object, although it may have no owner.
    pub fn is_shared_with_controllers(&self) -> bool {
        self.made_by().is_some() || self.is_storage() || self.is("minions") || self.is("csinodes")
    }

    /// The controllers that create and delete such objects all the time.
    pub fn made_by(&self) -> Option<Controller> {
        match self.resource {
            _ if self.group.is_some() => None,
            b"pods" | b"replicasets" | b"jobs" | b"controllerrevisions" => Some(Controller::Workload),
            b"endpoints" | b"endpointslices" => Some(Controller::Service),
            _ => None,
        }
    }

    /// The controllers that make other objects for it.
    pub fn owns_through(&self) -> Option<Controller> {
        match self.resource {
            _ if self.group.is_some() => Some(Controller::Workload),
            b"deployments" | b"statefulsets" | b"daemonsets" | b"cronjobs" => Some(Controller::Workload),
            b"services" => Some(Controller::Service),
            _ => None,
        }
    }

    /// The key of the namespace that it is in.
    pub fn namespace_key(&self) -> Option<Vec<u8>> {
        if self.is_namespace() {
            return None;
        }
        let namespace = self.namespace?;
        Some([self.root, b"namespaces/", namespace].concat())
    }

    /// The key of its custom resource definition.
    pub fn definition_key(&self) -> Option<Vec<u8>> {
        let directory = b"apiextensions.k8s.io/customresourcedefinitions/";
        Some([self.root, directory, self.resource, b".", self.group?].concat())
    }
}

/// Where a field is in an object's protobuf, and in its JSON.
struct Field {
    tags: &'static [u64],
    path: &'static [&'static str],
}

const UID: Field = Field { tags: &[1, 5], path: &["metadata", "uid"] };
const DELETION: Field = Field { tags: &[1, 9], path: &["metadata", "deletionTimestamp"] };
const OWNERS: Field = Field { tags: &[1, 13], path: &["metadata", "ownerReferences"] };
const PHASE: Field = Field { tags: &[3, 1], path: &["status", "phase"] };
const COMPLETION: Field = Field { tags: &[3, 3], path: &["status", "completionTime"] };
const VOLUME_OF_CLAIM: Field = Field { tags: &[2, 3], path: &["spec", "volumeName"] };
const CLAIM_OF_VOLUME: Field = Field { tags: &[2, 4, 4], path: &["spec", "claimRef", "uid"] };

/// The value of an object that is not encrypted.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Content<'a> {
    Protobuf(&'a [u8]),
    Json(&'a str),
}

impl<'a> Content<'a> {
    pub fn of(value: &'a [u8]) -> Option<Content<'a>> {
        match value.strip_prefix(PROTOBUF) {
            Some(envelope) => nested(envelope, 2).map(Content::Protobuf),
            None if value.starts_with(b"{") => str::from_utf8(value).ok().map(Content::Json),
            None => None,
        }
    }

    /// Whether Kubernetes has begun to delete the object.
    pub fn is_marked(self) -> bool {
        // Most of the change log passes through here, and few of its values need to be parsed.
        let may_be = !matches!(self, Content::Json(text) if !text.contains("deletionTimestamp"));
        may_be && self.get(&DELETION).is_some()
    }

    pub fn has_owner(self) -> bool {
        match self {
            Content::Json(text) => {
                json::field::<Vec<IgnoredAny>>(text, OWNERS.path).is_some_and(|all| !all.is_empty())
            }
            Content::Protobuf(_) => self.get(&OWNERS).is_some(),
        }
    }

    /// Whether this volume is in use by a claim.
    pub fn is_bound(self) -> bool {
        self.get(&PHASE).is_some_and(|phase| phase == b"Bound")
    }

    /// Whether this Job has succeeded.
    pub fn is_complete(self) -> bool {
        self.get(&COMPLETION).is_some()
    }

    pub fn label(self, name: &str) -> Option<Vec<u8>> {
        self.metadata_entry(11, "labels", name)
    }

    pub fn annotation(self, name: &str) -> Option<Vec<u8>> {
        self.metadata_entry(12, "annotations", name)
    }

    fn metadata_entry(self, tag: u64, map: &str, name: &str) -> Option<Vec<u8>> {
        match self {
            Content::Json(text) if !text.contains(name) => None,
            Content::Json(text) => json::field(text, &["metadata", map, name]).map(String::into_bytes),
            Content::Protobuf(message) => {
                let mut entries =
                    fields(nested(message, 1)?).filter(|it| it.tag == tag).filter_map(|it| it.bytes);
                let entry = entries.find(|entry| nested(entry, 1) == Some(name.as_bytes()))?;
                nested(entry, 2).map(<[u8]>::to_vec)
            }
        }
    }

    pub fn uid(self) -> Option<Vec<u8>> {
        self.text(&UID)
    }

    /// The name of the volume to which this claim is bound.
    pub fn volume(self) -> Option<Vec<u8>> {
        self.text(&VOLUME_OF_CLAIM)
    }

    /// The UID of the claim to which this volume is bound.
    pub fn claim(self) -> Option<Vec<u8>> {
        self.text(&CLAIM_OF_VOLUME)
    }

    /// Protobuf has an empty text where JSON has none.
    fn text(self, field: &Field) -> Option<Vec<u8>> {
        self.get(field).filter(|text| !text.is_empty())
    }

    fn get(self, field: &Field) -> Option<Vec<u8>> {
        match self {
            Content::Protobuf(message) => {
                field.tags.iter().try_fold(message, |message, tag| nested(message, *tag)).map(<[u8]>::to_vec)
            }
            Content::Json(text) => json::field(text, field.path).map(String::into_bytes),
        }
    }
}

/// Whether the value can be read, and says that Kubernetes has begun to delete its object.
pub(crate) fn is_marked(value: &[u8]) -> bool {
    Content::of(value).is_some_and(Content::is_marked)
}

/// Whether the value is protobuf or a JSON object.
pub(crate) fn is_readable(value: &[u8]) -> bool {
    match Content::of(value) {
        Some(Content::Json(text)) => serde_json::from_str::<IgnoredAny>(text).is_ok(),
        content => content.is_some(),
    }
}

/// Whether an object's value is neither readable nor encrypted, such as CBOR.
pub(crate) fn has_unknown_format(value: &[u8]) -> bool {
    !is_encrypted(value) && !is_readable(value)
}

pub(crate) fn is_encrypted(value: &[u8]) -> bool {
    value.starts_with(ENCRYPTED)
}

/// The provider and the key's name with which an encrypted value begins.
pub(crate) fn encryption_key(value: &[u8]) -> Option<Vec<&[u8]>> {
    Some(value.strip_prefix(ENCRYPTED)?.split(|byte| *byte == b':').take(3).collect())
}

/// The kind of the object in a protobuf value.
pub(crate) fn kind(value: &[u8]) -> Option<&[u8]> {
    nested(nested(value.strip_prefix(PROTOBUF)?, 1)?, 2)
}

/// The API version of the object in a protobuf value.
pub(crate) fn api_version(value: &[u8]) -> Option<&[u8]> {
    nested(nested(value.strip_prefix(PROTOBUF)?, 1)?, 1)
}

/// A field of a protobuf message.
#[derive(Debug, Clone, Copy, Hash)]
pub(crate) struct WireField<'a> {
    pub tag: u64,
    /// The field's value, or the length of `bytes`.
    pub number: u64,
    /// `None` if the field is a number.
    pub bytes: Option<&'a [u8]>,
}

/// The fields of a message, up to the first that is malformed. Kubernetes uses no fields of a fixed size.
pub(crate) fn fields(mut message: &[u8]) -> impl Iterator<Item = WireField<'_>> {
    std::iter::from_fn(move || next_field(&mut message))
}

/// Consumes the first field of a message; `None` if there is none, or if it is malformed.
pub(crate) fn next_field<'a>(message: &mut &'a [u8]) -> Option<WireField<'a>> {
    if message.is_empty() {
        return None;
    }
    let head = decode_varint(message).ok()?;
    let number = decode_varint(message).ok()?;
    let bytes = match head & 7 {
        0 => None,
        2 => Some(message.split_off(..usize::try_from(number).ok()?)?),
        _ => return None,
    };
    Some(WireField { tag: head >> 3, number, bytes })
}

/// The first text or message with this tag, without copying it.
pub(crate) fn nested(message: &[u8], tag: u64) -> Option<&[u8]> {
    fields(message).find(|field| field.tag == tag)?.bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A text or message in protobuf.
    fn field(tag: u32, bytes: &[u8]) -> Vec<u8> {
        let mut all = Vec::new();
        prost::encoding::bytes::encode(tag, &bytes.to_vec(), &mut all);
        all
    }

    fn protobuf(metadata: &[u8], spec: &[u8]) -> Vec<u8> {
        [PROTOBUF, &field(1, b""), &field(2, &[field(1, metadata), field(2, spec)].concat())].concat()
    }

    #[test]
    fn a_deletion_that_has_begun_is_seen_in_protobuf_and_in_json() {
        let generation = [7 << 3, 1];
        assert!(is_marked(&protobuf(&[&generation[..], &field(9, &[8, 1])].concat(), b"")));
        assert!(!is_marked(&protobuf(&field(1, b"name"), &field(9, b""))));
        assert!(is_marked(br#"{"metadata":{"deletionTimestamp":"2026-12-27T05:00:00Z"}}"#));
        assert!(!is_marked(br#"{"metadata":{"name":"deletionTimestamp"},"spec":{"deletionTimestamp":1}}"#));
        assert!(Content::of(b"k8s:enc:aesgcm:v1:key1:").is_none());
        assert!(!is_marked(b"k8s\0\x12\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"));
    }

    #[test]
    fn only_the_values_of_an_api_server_make_a_prefix_one_of_kubernetes() {
        let mut roots = Roots::default();
        roots.learn(b"/app/secrets/shop/a", b"plain");
        roots.learn(b"/a.io/one/leases/kube-system/a", b"k8s:enc:aesgcm:v1:key1:");
        roots.learn(b"/a.io/one/b.io/secrets/shop/a", b"k8s:enc:aesgcm:v1:key1:");
        roots.learn(b"/registry/two/namespaces/shop", &protobuf(b"", b""));
        assert_eq!(Vec::from_iter(roots.0.clone()), [&b"/a.io/one/"[..], b"/registry/", b"/registry/two/"]);
        assert!(roots.object(b"/registry/two/pods/shop/a").is_some_and(|it| it.is("pods")));
    }
}
