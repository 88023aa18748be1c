//! Reduces a value to what tells an edit from a write of the status, and finds the tool that has made it. Pure.
//!
//! An object's content is its labels, its annotations, and all else outside its metadata and status. The content of an
//! encrypted, plain or huge JSON value is all of its bytes.
//! Source: `ObjectMeta` and `ManagedFieldsEntry` in `k8s.io/apimachinery`.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::json;
use super::kubernetes::{self, Content, REGISTRY, fields, nested};
use super::selection::shown;
use crate::undo::hashed;

/// The kinds whose spec has the number of replicas as its first field.
const SCALABLE: &[&str] = &["Deployment", "StatefulSet", "ReplicaSet", "ReplicationController"];
/// The other kinds whose third field is a status. In a ConfigMap, for one, it is data.
const WITH_STATUS: &[&str] = &[
    "APIService",
    "CertificateSigningRequest",
    "CronJob",
    "CustomResourceDefinition",
    "DaemonSet",
    "FlowSchema",
    "HorizontalPodAutoscaler",
    "Ingress",
    "Job",
    "Namespace",
    "Node",
    "PersistentVolume",
    "PersistentVolumeClaim",
    "Pod",
    "PodDisruptionBudget",
    "PriorityLevelConfiguration",
    "ResourceClaim",
    "ResourceQuota",
    "Service",
    "ServiceCIDR",
    "ValidatingAdmissionPolicy",
    "VolumeAttachment",
];
/// Controllers keep a status in these annotations.
pub(crate) const STATUS_ANNOTATIONS: &[&str] = &[
    "autoscaling.alpha.kubernetes.io/conditions",
    "autoscaling.alpha.kubernetes.io/current-metrics",
    "control-plane.alpha.kubernetes.io/leader",
    "deployment.kubernetes.io/revision",
];

/// Kubernetes derives these taints, below `node.kubernetes.io/`, from a node's status and from `spec.unschedulable`.
const STATUS_TAINTS: &[&str] = &[
    "disk-pressure",
    "memory-pressure",
    "network-unavailable",
    "not-ready",
    "pid-pressure",
    "unreachable",
    "unschedulable",
];

/// These rewrite objects that have no owner, often several times in one second.
const MAINTAINERS: &[&str] = &["clusterrole-aggregation-controller", "kube-apiserver"];

/// The field managers of Argo CD and Flux.
const GITOPS: &[&str] =
    &["argocd-application-controller", "argocd-controller", "helm-controller", "kustomize-controller"];

/// A program that writes objects, by the name that it has as their field manager.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display)]
pub(crate) struct Tool(String);

impl Tool {
    fn named(manager: &[u8]) -> Tool {
        Tool(shown(manager).to_lowercase())
    }

    pub fn is_helm(&self) -> bool {
        self.0.starts_with("helm")
    }

    pub fn is_command_line(&self) -> bool {
        self.0.starts_with("kubectl") || self.0 == "helm"
    }

    /// Whether it writes many objects from manifests, and may then delete those that the manifests lack.
    pub fn applies_manifests(&self) -> bool {
        let names = ["kubectl", "kubectl-client-side-apply", "kubectl-replace"];
        self.is_helm() || names.iter().chain(GITOPS).any(|name| *name == self.0)
    }

    /// Whether the tool writes what a person has typed or committed.
    pub fn acts_for_people(&self) -> bool {
        self.is_command_line() || self.applies_manifests()
    }

    pub fn is_control_plane(&self) -> bool {
        // k3s and MicroK8s run all components in one program, whose name they record.
        let names = ["kube-controller-manager", "kube-scheduler", "kubelet", "k3s", "kubelite"];
        names.iter().chain(MAINTAINERS).any(|name| *name == self.0)
    }
}

/// All that has to be remembered of a value to judge the next one.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Fingerprint {
    /// The hash of the content without the number of replicas.
    content: u64,
    replicas: u32,
    /// When a manager last took a field outside the status, in seconds since 1970.
    managed_at: u32,
}

impl Fingerprint {
    /// The hash of the whole content.
    pub fn hash(self) -> u64 {
        self.content.wrapping_add(self.replicas.into())
    }
}

#[derive(Debug, Default)]
pub(crate) struct Summary {
    pub fingerprint: Fingerprint,
    /// The object has an owner, or one of the [`MAINTAINERS`] holds a part of its content.
    pub is_managed: bool,
    /// Argo CD or Flux holds a part of the content.
    pub is_synced_from_git: bool,
    /// The value is an object whose status could be left out.
    pub is_readable: bool,
    /// The manager that has last taken a field outside the status.
    manager: Option<Tool>,
    /// The manager that holds the number of replicas through the subresource `scale`.
    scaler: Option<Tool>,
}

#[derive(Deserialize)]
struct JsonObject {
    metadata: JsonMetadata,
    #[serde(default, rename = "status")]
    _status: IgnoredAny,
    #[serde(default)]
    spec: Value,
    #[serde(flatten)]
    rest: BTreeMap<String, Value>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct JsonMetadata {
    labels: Value,
    annotations: BTreeMap<String, Value>,
    owner_references: Vec<IgnoredAny>,
    managed_fields: Vec<JsonManager>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct JsonManager {
    manager: String,
    time: Option<String>,
    subresource: String,
}

fn is_among(name: &[u8], names: &[&str]) -> bool {
    names.iter().any(|it| it.as_bytes() == name)
}

fn hash_node_spec(spec: &[u8], content: &mut DefaultHasher) {
    const TAINT: u64 = 5;
    for field in fields(spec) {
        let name = field.bytes.and_then(|taint| nested(taint, 1)?.strip_prefix(b"node.kubernetes.io/"));
        let is_status = field.tag == TAINT && name.is_some_and(|name| is_among(name, STATUS_TAINTS));
        if !is_status {
            field.hash(content);
        }
    }
}

impl Summary {
    /// The result does not depend on which prefixes are known to be an API server's, since those are learned over time.
    pub fn of(key: &[u8], value: &[u8]) -> Summary {
        let object = match Content::of(value) {
            Some(Content::Protobuf(message)) => {
                Some(Summary::of_protobuf(kubernetes::kind(value).unwrap_or_default(), message))
            }
            Some(Content::Json(_)) if json::is_too_large(value) => None,
            Some(Content::Json(text)) if key.starts_with(REGISTRY) || text.contains("\"apiVersion\"") => {
                serde_json::from_str(text).ok().map(Summary::of_json)
            }
            _ => None,
        };
        object.unwrap_or_else(|| Summary {
            fingerprint: Fingerprint { content: hashed(value), ..Fingerprint::default() },
            ..Summary::default()
        })
    }

    fn of_protobuf(kind: &[u8], message: &[u8]) -> Summary {
        let mut summary = Summary { is_readable: true, ..Summary::default() };
        let mut content = DefaultHasher::new();
        let is_scalable = is_among(kind, SCALABLE);
        for field in fields(message) {
            let bytes = field.bytes.unwrap_or_default();
            match field.tag {
                1 => summary.read_metadata(bytes, &mut content),
                2 if is_scalable => summary.read_scalable_spec(bytes, &mut content),
                2 if kind == b"Node" => hash_node_spec(bytes, &mut content),
                3 if is_scalable || is_among(kind, WITH_STATUS) => {}
                _ => field.hash(&mut content),
            }
        }
        summary.fingerprint.content = content.finish();
        summary
    }

    fn read_metadata(&mut self, metadata: &[u8], content: &mut DefaultHasher) {
        const LABEL: u64 = 11;
        const ANNOTATION: u64 = 12;
        const OWNER: u64 = 13;
        const MANAGER: u64 = 17;
        for field in fields(metadata) {
            let entry = field.bytes.unwrap_or_default();
            match field.tag {
                ANNOTATION if nested(entry, 1).is_some_and(|name| is_among(name, STATUS_ANNOTATIONS)) => {}
                LABEL | ANNOTATION => field.hash(content),
                OWNER => self.is_managed = true,
                MANAGER => {
                    let [name, time, subresource] =
                        [1, 4, 8].map(|tag| nested(entry, tag).unwrap_or_default());
                    let seconds = fields(time).find(|it| it.tag == 1).map_or(0, |it| it.number);
                    self.note_manager(name, subresource, seconds as u32);
                }
                _ => {}
            }
        }
    }

    fn read_scalable_spec(&mut self, spec: &[u8], content: &mut DefaultHasher) {
        for field in fields(spec) {
            match (field.tag, field.bytes) {
                (1, None) => self.fingerprint.replicas = field.number as u32,
                _ => field.hash(content),
            }
        }
    }

    fn of_json(object: JsonObject) -> Summary {
        let JsonObject { mut metadata, mut spec, rest, .. } = object;
        let is_managed = !metadata.owner_references.is_empty();
        let mut summary = Summary { is_managed, is_readable: true, ..Summary::default() };
        for entry in &metadata.managed_fields {
            let time = entry.time.as_ref().and_then(|text| OffsetDateTime::parse(text, &Rfc3339).ok());
            let seconds = time.map_or(0, OffsetDateTime::unix_timestamp);
            summary.note_manager(entry.manager.as_bytes(), entry.subresource.as_bytes(), seconds as u32);
        }
        if let Some(replicas) = spec.get_mut("replicas").filter(|it| it.is_u64()) {
            summary.fingerprint.replicas = replicas.take().as_u64().unwrap_or_default() as u32;
        }
        metadata.annotations.retain(|name, _| !is_among(name.as_bytes(), STATUS_ANNOTATIONS));
        let mut content = DefaultHasher::new();
        (metadata.labels, metadata.annotations, spec, rest).hash(&mut content);
        summary.fingerprint.content = content.finish();
        summary
    }

    fn note_manager(&mut self, name: &[u8], subresource: &[u8], seconds: u32) {
        self.is_managed |= subresource.is_empty() && is_among(name, MAINTAINERS);
        self.is_synced_from_git |= subresource.is_empty() && is_among(name, GITOPS);
        match subresource {
            b"scale" if name == b"kubectl" => self.scaler = Some(Tool::named(b"kubectl scale")),
            b"scale" => self.scaler = Some(Tool::named(name)),
            b"" if seconds > self.fingerprint.managed_at => {
                self.fingerprint.managed_at = seconds;
                self.manager = Some(Tool::named(name));
            }
            _ => {}
        }
    }

    /// The tool that has made this value from the earlier one. An edit that only removes a field, or scales to zero,
    /// leaves no trace of its tool; nor does a second edit within the same second.
    pub fn tool_since(&self, earlier: Fingerprint) -> Option<&Tool> {
        let own = self.fingerprint;
        if own.managed_at > earlier.managed_at {
            return self.manager.as_ref();
        }
        let is_scaled =
            own.content == earlier.content && own.replicas != earlier.replicas && own.replicas > 0;
        if is_scaled { self.scaler.as_ref() } else { None }
    }

    /// Whether more has changed than the status, and the number of replicas that an autoscaler sets.
    pub fn is_edited_since(&self, earlier: Fingerprint) -> bool {
        let own = self.fingerprint;
        let is_autoscaled = own.replicas > 0 && self.scaler.as_ref().is_some_and(Tool::is_control_plane);
        own.content != earlier.content || (own.replicas != earlier.replicas && !is_autoscaled)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::undo::simulation::values::{envelope, field};

    fn is_edit(key: &str, earlier: &[u8], later: &[u8]) -> bool {
        Summary::of(key.as_bytes(), later).is_edited_since(Summary::of(key.as_bytes(), earlier).fingerprint)
    }

    #[test]
    fn the_third_field_is_a_status_only_in_kinds_that_have_one() {
        let value =
            |kind: &[u8], third| [b"k8s\0\x0a\x0b\x12\x09", kind, b"\x12\x03\x1a\x01", &[third]].concat();
        assert!(is_edit("a", &value(b"ConfigMap", 1), &value(b"ConfigMap", 2)));
        assert!(!is_edit("a", &value(b"DaemonSet", 1), &value(b"DaemonSet", 2)));
    }

    #[test]
    fn the_taint_that_follows_a_cordon_is_not_an_edit() {
        let node = |spec: &[u8]| envelope("v1", "Node", &field(2, spec));
        let tainted = |name| node(&field(5, field(1, format!("node.kubernetes.io/{name}"))));
        assert!(!is_edit("a", &node(b""), &tainted("unschedulable")));
        assert!(is_edit("a", &node(b""), &tainted("out-of-service")));
    }

    #[test]
    fn the_status_in_an_applications_own_json_is_content() {
        let open = br#"{"metadata":{},"status":"open"}"#;
        let paid = br#"{"metadata":{},"status":"paid"}"#;
        assert!(is_edit("/shop/orders/1", open, paid));
        assert!(!is_edit("/registry/example.org/orders/shop/1", open, paid));
    }

    #[test]
    fn a_huge_object_is_not_parsed_but_its_edits_and_its_mark_are_seen() {
        let items = r#"{"a":1},"#.repeat(json::FIELDS_MAX);
        let object = |last: u8| {
            format!(r#"{{"data":[{items}{last}],"metadata":{{"deletionTimestamp":"now"}}}}"#).into_bytes()
        };
        assert!(!Summary::of(b"/registry/a", &object(1)).is_readable);
        assert!(is_edit("/registry/a", &object(1), &object(2)));
        assert!(kubernetes::is_marked(&object(1)));
    }

    #[test]
    fn a_step_of_the_autoscaler_is_not_an_edit_in_any_distribution() {
        for (manager, expected) in
            [("kube-controller-manager", false), ("k3s", false), ("kubelite", false), ("kubectl", true)]
        {
            let metadata =
                serde_json::json!({ "managedFields": [{ "manager": manager, "subresource": "scale" }] });
            let scaled =
                |to: u8| format!(r#"{{"metadata":{metadata},"spec":{{"replicas":{to}}}}}"#).into_bytes();
            assert_eq!(is_edit("/registry/a", &scaled(2), &scaled(3)), expected, "{manager}");
        }
    }
}
