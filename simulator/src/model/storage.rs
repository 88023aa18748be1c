//! Storage: the devices and directories of units.
//!
//! Block storage lives with the model, as a cloud's volumes do: it is detached when its unit is removed, and
//! can be attached to another one. Filesystem storage is a directory on its machine and disappears with it,
//! as with Juju's `rootfs` pool.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::charm::metadata::parse_size_mib;
use crate::charm::{StorageKind, StorageSpec};

use super::{Life, Model, StorageDirective, Unit};

/// Default size of an instance, MiB.
const SIZE_MIB_DEFAULT: u64 = 1024;

/// The pools that cannot provide a block device.
const FILESYSTEM_POOLS: [&str; 2] = ["rootfs", "tmpfs"];

impl StorageDirective {
    /// Parses `[POOL][,COUNT][,SIZE]` in any order, as accepted by `--storage name=…`.
    pub fn parse(text: &str, spec: &StorageSpec) -> Result<Self, String> {
        let mut directive = Self { count: spec.minimum.max(1), ..Self::default_for(spec) };
        for field in text.split(',').map(str::trim).filter(|field| !field.is_empty()) {
            let starts_with_digit = field.starts_with(|c: char| c.is_ascii_digit());
            if let Ok(count) = field.parse::<u32>() {
                directive.count = count;
            } else if starts_with_digit {
                directive.size_mib =
                    parse_size_mib(field).map_err(|error| format!("cannot parse size: {error:#}"))?;
            } else {
                field.clone_into(&mut directive.pool);
            }
        }
        if spec.kind == StorageKind::Block && FILESYSTEM_POOLS.contains(&directive.pool.as_str()) {
            return Err(format!("{:?} provider does not support \"block\" storage", directive.pool));
        }
        spec.check_count(directive.count)?;
        if directive.size_mib < spec.minimum_size_mib {
            return Err(format!(
                "minimum storage size is {}M, {}M specified",
                spec.minimum_size_mib, directive.size_mib
            ));
        }
        Ok(directive)
    }

    /// The default storage of a unit.
    pub fn default_for(spec: &StorageSpec) -> Self {
        let pool = if spec.kind == StorageKind::Block { "loop" } else { "rootfs" };
        let size_mib = SIZE_MIB_DEFAULT.max(spec.minimum_size_mib);
        Self { pool: pool.to_owned(), size_mib, count: spec.minimum }
    }
}

/// A device or directory.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct StorageInstance {
    /// `data/0`.
    pub id: String,
    pub name: String,
    pub kind: StorageKind,
    pub pool: String,
    pub size_mib: u64,
    pub unit: Option<String>,
    /// Whether it stays attached or is being detached.
    pub life: Life,
    /// Whether to destroy it once it is detached.
    pub destroy: bool,
    /// Path inside the machine, once provisioned.
    pub location: Option<String>,
    /// Where to mount a filesystem.
    pub wanted_location: String,
    /// The machine no longer reports the device (`lab hide-device`).
    #[serde(default)]
    pub is_missing: bool,
}

impl StorageInstance {
    /// The location that Juju tells the charm. Without one, the storage is "not provisioned".
    pub fn reported_location(&self) -> Option<&str> {
        if self.is_missing {
            return None;
        }
        self.location.as_deref()
    }
}

impl Model {
    /// The next instance that the machine of this unit has to provision.
    pub fn storage_to_provision<'a>(&'a self, unit: &'a Unit) -> Option<&'a StorageInstance> {
        if unit.life == Life::Dying || self.stalled_storage.contains(&unit.name) {
            return None;
        }
        self.storage_of(&unit.name).find(|one| one.life == Life::Alive && one.location.is_none())
    }

    /// Takes an instance away from its unit. Only block storage can outlive that.
    pub fn release_storage(&mut self, id: &str) {
        let Some(instance) = self.storage.get_mut(id) else { return };
        instance.unit = None;
        instance.location = None;
        instance.is_missing = false;
        if instance.destroy || instance.kind == StorageKind::Filesystem {
            self.storage.remove(id);
        }
    }

    /// Creates a storage instance for a unit, to be provisioned on its machine.
    pub fn create_storage(
        &mut self,
        unit: &str,
        name: &str,
        spec: &StorageSpec,
        directive: &StorageDirective,
    ) -> String {
        let id = format!("{name}/{}", self.sequence.storage);
        self.sequence.storage += 1;
        let wanted_location = match &spec.location {
            Some(location) if spec.multiple => format!("{}/{id}", location.trim_end_matches('/')),
            Some(location) => location.clone(),
            None => format!("/var/lib/juju/storage/{id}"),
        };
        let instance = StorageInstance {
            id: id.clone(),
            name: name.to_owned(),
            kind: spec.kind,
            pool: directive.pool.clone(),
            size_mib: directive.size_mib,
            unit: Some(unit.to_owned()),
            life: Life::Alive,
            destroy: false,
            location: None,
            wanted_location,
            is_missing: false,
        };
        self.storage.insert(id.clone(), instance);
        id
    }

    /// Creates all storage that a new unit needs, except for the names in `attached`.
    pub fn create_unit_storage(
        &mut self,
        unit: &str,
        extra: &BTreeMap<String, StorageDirective>,
        attached: &[String],
    ) {
        let Some(application) = self.application(unit) else { return };
        let mut wanted = application.storage.clone();
        wanted.extend(extra.clone());
        let specs = application.charm.declared.metadata.storage.clone();
        for (name, directive) in wanted {
            let Some(spec) = specs.get(&name) else { continue };
            let already = attached.iter().filter(|id| id.split('/').next() == Some(&name)).count();
            let missing = usize::try_from(directive.count).unwrap_or(0).saturating_sub(already);
            for _ in 0..missing {
                self.create_storage(unit, &name, spec, &directive);
            }
        }
    }

    /// Attaches a detached instance to a unit.
    pub fn attach_storage(&mut self, unit: &str, id: &str) -> Result<(), String> {
        let application = self.application(unit).ok_or_else(|| format!("unit {unit:?} not found"))?;
        let declared = Arc::clone(&application.charm.declared);
        let instance =
            self.storage.get_mut(id).ok_or_else(|| format!("storage instance {id:?} not found"))?;
        let why = match (declared.metadata.storage.get(&instance.name), &instance.unit) {
            (None, _) => format!("charm storage {:?} not found", instance.name),
            (Some(spec), _) if instance.kind != spec.kind => "kinds differ".to_owned(),
            (Some(_), Some(owner)) => format!("storage is attached to unit {owner}"),
            (Some(_), None) => {
                instance.unit = Some(unit.to_owned());
                instance.life = Life::Alive;
                return Ok(());
            }
        };
        Err(format!("cannot attach storage {id} to unit {unit}: {why}"))
    }

    /// How many instances of a storage a unit has, not counting those being detached.
    pub fn count_storage(&self, unit: &str, name: &str) -> u32 {
        let kept = self.storage_of(unit).filter(|one| one.name == name && one.life == Life::Alive);
        u32::try_from(kept.count()).unwrap_or(u32::MAX)
    }

    pub fn storage_of<'a>(&'a self, unit: &'a str) -> impl Iterator<Item = &'a StorageInstance> + 'a {
        self.storage.values().filter(move |instance| instance.unit.as_deref() == Some(unit))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directives_are_read_in_any_order() {
        let spec = StorageSpec {
            kind: StorageKind::Block,
            description: String::new(),
            location: None,
            minimum: 0,
            maximum: Some(2),
            minimum_size_mib: 100,
            multiple: true,
        };
        let directive =
            |pool: &str, size_mib, count| StorageDirective { pool: pool.to_owned(), size_mib, count };
        let rows = [
            ("1G", directive("loop", 1024, 1)),
            ("ebs,2,4G", directive("ebs", 4096, 2)),
            ("512M,loop", directive("loop", 512, 1)),
        ];
        for (text, expected) in rows {
            assert_eq!(StorageDirective::parse(text, &spec).unwrap(), expected, "{text}");
        }
        assert!(StorageDirective::parse("3", &spec).is_err());
        assert!(StorageDirective::parse("10M", &spec).is_err());
        assert_eq!(StorageDirective::default_for(&spec).count, 0);

        let filesystem = StorageSpec { kind: StorageKind::Filesystem, ..spec.clone() };
        for pool in FILESYSTEM_POOLS {
            let refusal = StorageDirective::parse(pool, &spec).unwrap_err();
            assert_eq!(refusal, format!("{pool:?} provider does not support \"block\" storage"));
            assert_eq!(StorageDirective::parse(pool, &filesystem).unwrap().pool, pool);
        }
    }
}
