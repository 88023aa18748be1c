//! Everything about TLS: certificates, keys, bundles, requests and signing, all as PEM
//! text.
//!
//! It knows nothing about Juju or the charm, and uses neither files nor the clock: times are passed in.

mod authority;
mod bundle;
mod certificate;
mod chain;
mod memo;
mod plain;
mod request;
mod revocation;
mod server;
mod single;
mod unusual;
mod usable;

/// The seconds of a day, with a sign, as the times in certificates have one.
pub const DAY_S: i64 = crate::times::DAY_S.cast_signed();

/// Debug output with only this field of a type: its keys are never logged.
#[macro_export]
macro_rules! shows_only {
    ($type:ident, $field:ident) => {
        impl std::fmt::Debug for $type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                let mut shown = f.debug_struct(stringify!($type));
                shown.field(stringify!($field), &self.$field).finish_non_exhaustive()
            }
        }
    };
}
pub use shows_only;

pub use authority::{Authority, Validity};
pub use bundle::Bundle;
pub use certificate::{Certificate, PemError, key_matches, provider, seconds};
pub use chain::{in_order, intermediates};
pub use request::{Asked, COMMON_NAME_CHARACTERS, KeyKind, Request, asked};
pub use revocation::{revocation_list, revoked, serial_for};
pub use server::server_settings;
pub use single::why_not_single;
pub use usable::{issuers, why_not_usable};
