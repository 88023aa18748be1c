//! Resources: uploads are copied into the model, so the file on the host may change or be deleted.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::agent::Engine;
use crate::charm::Declared;
use crate::model::Resource;

use super::replies::{application, change};

/// Refuses uploads that the charm does not declare, and those with another file extension than declared:
/// Juju's controller does not check the content. Source: its handler of resource uploads.
pub fn check(declared: &Declared, uploads: &BTreeMap<String, PathBuf>) -> Result<(), String> {
    for (name, file) in uploads {
        let Some(resource) = declared.metadata.resources.get(name) else {
            return Err(format!("unrecognized resource {name:?}"));
        };
        let wanted = extension(Path::new(&resource.filename));
        if extension(file) != wanted {
            let file = file.display().to_string();
            return Err(format!("incorrect extension on resource upload {file:?}, expected {wanted:?}"));
        }
    }
    Ok(())
}

/// The extension of a file's name, with its dot; empty if there is none.
fn extension(file: &Path) -> String {
    let name = file.file_name().map(|name| name.to_string_lossy()).unwrap_or_default();
    name.rfind('.').map(|dot| name[dot..].to_owned()).unwrap_or_default()
}

/// Copies uploads into the model.
pub fn keep(
    engine: &Engine,
    application: &str,
    uploads: &BTreeMap<String, PathBuf>,
    old: &BTreeMap<String, Resource>,
) -> Result<BTreeMap<String, Resource>, String> {
    let directory = engine.directory.join("resources");
    let mut kept = BTreeMap::new();
    for (name, source) in uploads {
        let revision = old.get(name).map_or(1, |resource| resource.revision + 1);
        let file = directory.join(format!("{application}-{name}-{revision}"));
        let size = fs::create_dir_all(&directory)
            .and_then(|()| fs::copy(source, &file))
            .map_err(|error| format!("open {}: {error}", source.display()))?;
        kept.insert(name.clone(), Resource { file, revision, size });
    }
    Ok(kept)
}

pub fn attach(engine: &Engine, name: &str, resource: &str, file: &Path) -> Result<Value, String> {
    let old = application(engine, name)?;
    let uploads = BTreeMap::from([(resource.to_owned(), file.to_path_buf())]);
    check(&old.charm.declared, &uploads)?;
    let kept = keep(engine, name, &uploads, &old.resources)?;
    change(engine, name, |application| {
        application.resources.extend(kept);
        // Like a new charm, an upload makes the agents run upgrade-charm.
        application.charm_modified_version += 1;
    })
}

pub fn list(engine: &Engine, name: &str) -> Result<Value, String> {
    let application = application(engine, name)?;
    let mut rows = Vec::new();
    for (name, spec) in &application.charm.declared.metadata.resources {
        let mut row = json!({"name": name, "type": spec.kind, "filename": spec.filename, "description": spec.description});
        if let Some(upload) = application.resources.get(name) {
            row["revision"] = json!(upload.revision);
            row["size"] = json!(upload.size);
            row["fingerprint"] = json!(fingerprint(&upload.file)?);
        }
        rows.push(row);
    }
    Ok(Value::Array(rows))
}

fn fingerprint(file: &Path) -> Result<String, String> {
    crate::digest::of_file(&ring::digest::SHA384, file)
        .map_err(|error| format!("cannot read {}: {error}", file.display()))
}
