//! Objects, and the values that an API server or another client stores for them.

use serde_json::json;

/// Every value has this word, and no output may.
pub const PRIVATE: &str = "sesame";

pub const NAMESPACES: &str = "namespaces";
pub const DEFINITIONS: &str = "apiextensions.k8s.io/customresourcedefinitions";
pub const WIDGETS: &str = "example.org/widgets";
pub const CLAIMS: &str = "persistentvolumeclaims";
pub const VOLUMES: &str = "persistentvolumes";
/// The resource of a key that is not Kubernetes'.
pub const PLAIN: &str = "";

/// Which resources the API server encrypts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encrypted {
    Nothing,
    Secrets,
    Everything,
}

/// An object of Kubernetes, or what a plain key stands for.
#[derive(Debug, Clone, Default)]
pub struct Thing {
    pub key: String,
    pub resource: &'static str,
    pub uid: u64,
    /// How often it was written.
    pub writes: u64,
    pub lease: i64,
    /// The keys of its namespace and its definition.
    pub containers: Vec<String>,
    pub owner: Option<String>,
    pub has_finalizer: bool,
    pub is_marked: bool,
    /// The key of a claim's volume.
    pub volume: Option<String>,
    /// The UID of a volume's claim.
    pub claim: u64,
    /// A volume has lost its claim.
    pub is_released: bool,
    /// A volume has the reclaim policy `Retain`.
    pub is_retained: bool,
}

fn field(tag: u32, bytes: impl AsRef<[u8]>) -> Vec<u8> {
    let mut all = Vec::new();
    prost::encoding::bytes::encode(tag, &bytes.as_ref().to_vec(), &mut all);
    all
}

impl Thing {
    pub fn is_storage(&self) -> bool {
        [CLAIMS, VOLUMES].contains(&self.resource)
    }

    pub fn is_container(&self) -> bool {
        [NAMESPACES, DEFINITIONS].contains(&self.resource)
    }

    pub fn value(&self, encrypted: Encrypted) -> Vec<u8> {
        let content = format!("{PRIVATE} {} {}", self.uid, self.writes);
        match (self.resource, encrypted) {
            (PLAIN, _) => content.into(),
            ("secrets", Encrypted::Secrets) | (_, Encrypted::Everything) => {
                format!("k8s:enc:aesgcm:v1:key1:{content}").into()
            }
            (DEFINITIONS | WIDGETS, _) => self.json(&content),
            _ => self.protobuf(&content),
        }
    }

    fn json(&self, content: &str) -> Vec<u8> {
        let mut object = json!({ "metadata": { "uid": self.uid.to_string() }, "spec": content });
        if self.is_marked {
            object["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z".into();
        }
        object.to_string().into()
    }

    /// The tags are those of `generated.proto` in `k8s.io/api` and `k8s.io/apimachinery`.
    fn protobuf(&self, content: &str) -> Vec<u8> {
        let mut metadata = [field(5, self.uid.to_string()), vec![7 << 3, 1]].concat();
        if self.is_marked {
            metadata.extend(field(9, [8, 1]));
        }
        metadata.extend(field(12, field(2, content)));
        if self.owner.is_some() {
            metadata.extend(field(13, field(3, "owner")));
        }
        let mut object = field(1, metadata);
        if let Some(volume) = &self.volume {
            object.extend(field(2, field(3, volume.rsplit('/').next().unwrap())));
        }
        if self.resource == VOLUMES {
            object.extend(field(2, field(4, field(4, self.claim.to_string()))));
            object.extend(field(3, field(1, if self.is_released { "Released" } else { "Bound" })));
        }
        [b"k8s\0".to_vec(), field(1, field(1, "v1")), field(2, object)].concat()
    }
}
