//! The versions on which scenarios run. `tests/build.rs` generates these names from `scripts/etcd/versions`:
//!
//! | name | Juju | etcd |
//! | --- | --- | --- |
//! | `OLD`, `OLD_ETCD` | 2.9, 3.6 | the oldest |
//! | `PRESENT`, `NEXT` | 3.6 | 3.5, 3.6 |
//! | `SECOND_NEWEST` | 3.6 | the one that upgrades to the newest |
//! | `NEWEST_ETCD`, `NEWEST` | 3.6, 4.0 | the newest |
//! | `ALL` | `OLD`, then 3.6, and `NEWEST` last | each |
//! | `ALL_WITHOUT_JUJU_4` (only in macros) | `OLD`, then 3.6 | each |
//! | `UPGRADE_PATH` | | the channel with the latest patch of each minor version |
//!
//! Each generated macro creates tests that call the function `scenario` of its module. `tests_on!(KIND)` and
//! `tests_on!(KINDS except KIND)` pass it a kind of model, and `tests_on_upgrade_path!()` an index in `UPGRADE_PATH`.
//! `tests_from_releases!()` passes it each version in `scripts/releases` since 0.3.0.

include!(concat!(env!("OUT_DIR"), "/versions.rs"));

/// Creates the tests of a scenario, which is a function of a [`Kind`](crate::sim::Kind). With
/// `on_kinds!(scenario: OLD; ALL)`, the test on `OLD` belongs to the target of the surrounding module, and the others
/// are in a module `other_versions`. A final `; full: NEXT` adds tests in a module `full`.
macro_rules! on_kinds {
    ($scenario:ident: $usual:ident; $($other:ident),+ $(; full: $($full:ident),+)?) => {
        mod $scenario {
            use super::$scenario as scenario;

            $crate::versions::tests_on!($usual);

            mod other_versions {
                use super::scenario;

                $($crate::versions::tests_on!($other except $usual);)+
            }

            $(mod full {
                use super::scenario;

                $($crate::versions::tests_on!($full);)+
            })?
        }
    };
}

pub(crate) use {on_kinds, tests_from_releases, tests_on, tests_on_upgrade_path};
