//! The three kinds of time that backups go by. Pure.
//!
//! Each is a type of its own, so that one cannot be compared with another. The distance between two times of one kind
//! is a [`Duration`]. Arithmetic saturates, since times also come from stores and from clocks that are wrong.
//!
//! A `Timestamp` is wall-clock time, which dates objects and may be wrong. `Uptime` reveals jumps of the wall clock.
//! `ServiceTime` is uptime accumulated across reboots, and is used to measure turns, lag and the retention window.

use std::ops::{Add, Sub};
use std::time::Duration;

use etcd_charm_ports::times;
use serde::{Deserialize, Serialize};

/// Defines a kind of time, which is counted and stored as a whole number of `$unit`.
macro_rules! kind_of_time {
    ($(#[$attribute:meta])* $name:ident, $from_unit:ident, $unit:ident) => {
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        $(#[$attribute])*
        #[serde(transparent)]
        pub struct $name(u64);

        impl $name {
            pub const ZERO: $name = $name(0);
            pub const MAX: $name = $name(u64::MAX);

            pub const fn $from_unit(count: u64) -> $name {
                $name(count)
            }

            pub const fn $unit(self) -> u64 {
                self.0
            }

            /// How long after `earlier` this is; zero if it is not later.
            pub const fn since(self, earlier: $name) -> Duration {
                Duration::$from_unit(self.0.saturating_sub(earlier.0))
            }

            /// The distance from `other`, whichever is earlier.
            pub const fn abs_diff(self, other: $name) -> Duration {
                Duration::$from_unit(self.0.abs_diff(other.0))
            }
        }

        impl Add<Duration> for $name {
            type Output = $name;

            fn add(self, duration: Duration) -> $name {
                $name(self.0.saturating_add(saturated(duration.$unit())))
            }
        }

        impl Sub<Duration> for $name {
            type Output = $name;

            fn sub(self, duration: Duration) -> $name {
                $name(self.0.saturating_sub(saturated(duration.$unit())))
            }
        }
    };
}

kind_of_time! {
    /// What a wall clock shows, in milliseconds since 1970. It may be wrong, and may jump either way.
    #[derive(derive_more::Display)]
    #[display("{}", times::text(self.0))]
    Timestamp, from_millis, as_millis
}

kind_of_time! {
    /// The milliseconds since this machine booted. It never jumps, but means nothing after the next boot.
    Uptime, from_millis, as_millis
}

kind_of_time! {
    /// The whole seconds of uptime since the backup service first started, added up over all boots. At least that much
    /// time has really passed, whatever any clock says.
    ServiceTime, from_secs, as_secs
}

impl Timestamp {
    pub const fn from_secs(seconds: u64) -> Timestamp {
        Timestamp(seconds.saturating_mul(1000))
    }

    pub const fn as_secs(self) -> u64 {
        self.0 / 1000
    }
}

fn saturated(count: impl TryInto<u64>) -> u64 {
    count.try_into().unwrap_or(u64::MAX)
}
