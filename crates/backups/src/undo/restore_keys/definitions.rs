//! Whether a CustomResourceDefinition can get another value without making its stored objects unreadable. Pure.

use serde::Deserialize;

use crate::undo::keys::json;
use crate::undo::keys::kubernetes::{Content, is_readable};

/// How a replacement covers the versions in the current definition's `status.storedVersions`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StoredVersions {
    Kept,
    /// The replacement defines all of them, but does not list all of them as stored.
    Unlisted,
    /// The replacement does not define one of them. The API server would reject such an update.
    Undefined,
    /// One of the values is encrypted.
    Unknown,
}

#[derive(Deserialize)]
struct Version {
    name: String,
}

pub(super) fn stored_versions(current: &[u8], replacement: &[u8]) -> StoredVersions {
    let contents = [current, replacement].map(|value| Content::of(value).filter(|_| is_readable(value)));
    let [Some(Content::Json(current)), Some(Content::Json(replacement))] = contents else {
        return StoredVersions::Unknown;
    };
    let [stored, listed]: [Vec<String>; 2] = [current, replacement]
        .map(|text| json::field(text, &["status", "storedVersions"]).unwrap_or_default());
    let defined: Vec<Version> = json::field(replacement, &["spec", "versions"]).unwrap_or_default();
    if stored.iter().all(|version| listed.contains(version)) {
        StoredVersions::Kept
    } else if stored.iter().all(|version| defined.iter().any(|it| it.name == *version)) {
        StoredVersions::Unlisted
    } else {
        StoredVersions::Undefined
    }
}
