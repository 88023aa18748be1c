//! The form in which reasons are written, so that none can exist without its section on the status page.

/// An exception that a declaration can make. Leaving a flag out is always safe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flag {
    /// Only a hook that Juju runs anyway, or timed work, can end the warning. `update-status` then keeps its fast path.
    EndsByHook,
    /// The warning concerns the availability or the data of the whole cluster, so it stays ahead of any that a hook
    /// adds while it publishes.
    ThreatensCluster,
    /// The warning describes planned work, so the log does not treat it as a problem.
    Planned,
}

/// Defines an enum with its `Display`, its states and its rows. Each variant has:
///
/// - its fields; `= "etcd/0"` is the example that the page shows, which otherwise has `…` there;
/// - its state and its message, a format string that uses those fields;
/// - if the message can be too long for the table of `juju status`, its [`Short`](super::Short) form. That is either
///   `short`, with alternative format strings for the cause and an optional `next` step, or `short_from`, an expression
///   for a cause that one of the fields describes;
/// - optionally its `flags`, each a [`Flag`];
/// - its `help` for the status page, in Markdown with links relative to that page. It says what the message does not,
///   and leaves out the general advice at the top of the page, so it may be empty.
macro_rules! reasons {
    (
        $(#[$doc:meta])+
        pub enum $name:ident;
        $(
            $variant:ident $({ $($field:ident: $type:ty $(= $example:literal)?),+ })?
                $kind:ident: $message:literal,
                $(short: $cause:literal $(| $shorter:literal)*, $(next: $next:literal,)?)?
                $(short_from: $short:expr,)?
                $(flags: $($flag:ident)|+,)?
                help: $help:literal;
        )+
    ) => {
        $(#[$doc])+
        #[derive(Debug, Clone, PartialEq, Eq)]
        #[allow(missing_docs, reason = "the message shows what each field is")]
        pub enum $name {
            $(#[doc = concat!("`", $message, "`: ", $help)] $variant $({ $($field: $type),+ })?,)+
        }

        #[allow(unused_variables, reason = "the message and the short form each use only some fields")]
        impl $name {
            /// The form for the table of `juju status`.
            pub fn short(&self) -> super::Short {
                let written = match self {
                    $(Self::$variant $({ $($field),+ })? => None
                        $(.or(Some(super::table::short!($cause $(| $shorter)* $(, $next)?))))?
                        $(.or(Some($short)))?,)+
                };
                written.unwrap_or_else(|| super::Short::new(self.to_string()))
            }

            /// The state of a unit that shows this.
            pub fn kind(&self) -> etcd_charm_ports::juju::StatusKind {
                match self {
                    $(Self::$variant { .. } => etcd_charm_ports::juju::StatusKind::$kind,)+
                }
            }

            /// Whether the declaration has this flag.
            pub fn has(&self, flag: super::Flag) -> bool {
                let declared: &[super::Flag] = match self {
                    $(Self::$variant { .. } => &[$($(super::Flag::$flag),+)?],)+
                };
                declared.contains(&flag)
            }

            /// What stays the same while ages, counts and quoted errors change.
            pub fn identity(&self) -> String {
                match self {
                    $(Self::$variant $({ $($field),+ })? => super::identity::of(
                        concat!(stringify!($name), "::", stringify!($variant)),
                        &[$($((stringify!($field), $field)),+)?],
                    ),)+
                }
            }

            /// Its fields that are advice.
            pub fn advice(&self) -> Vec<&crate::remedy::Advice> {
                let fields: Vec<&dyn std::any::Any> = match self {
                    $(Self::$variant $({ $($field),+ })? => vec![$($($field),+)?],)+
                };
                fields.into_iter().filter_map(|field| field.downcast_ref()).collect()
            }

            #[cfg(test)]
            pub(super) fn rows(value: super::page::FieldValue) -> Vec<super::page::Row> {
                vec![$({
                    $($(let $field = value(stringify!($field), [$($example,)? "…"][0]);)+)?
                    let (kind, message) = (etcd_charm_ports::juju::StatusKind::$kind, format!($message));
                    let short = None $(.or(Some(super::table::short!($cause $(| $shorter)* $(, $next)?))))?;
                    let has_short_from = !stringify!($($short)?).is_empty();
                    super::page::Row { kind, message, short, has_short_from, help: $help }
                }),+]
            }
        }

        #[allow(unused_variables, reason = "a field may be only for the short form")]
        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                match self {
                    $(Self::$variant $({ $($field),+ })? => write!(f, $message),)+
                }
            }
        }
    };
}

/// The [`Short`](super::Short) form with these format strings.
macro_rules! short {
    ($cause:literal $(| $shorter:literal)* $(, $next:literal)?) => {
        super::Short::new(format!($cause)) $(.or(format!($shorter)))* $(.then(format!($next)))?
    };
}

pub(super) use {reasons, short};
