//! The form in which reasons are written, so that none can exist without its section on the status page.

/// Defines an enum with its `Display`, its states and its rows. Each variant has:
///
/// - its fields; `= "etcd/0"` is the example that the page shows, which otherwise has `…` there;
/// - its state and its message, a format string that uses those fields;
/// - its `meaning` and `remedy`, in Markdown; links are relative to the page.
macro_rules! reasons {
    (
        $(#[$doc:meta])+
        pub enum $name:ident;
        $(
            $variant:ident $({ $($field:ident: $type:ty $(= $example:literal)?),+ })?
                $kind:ident: $message:literal, meaning: $meaning:literal, remedy: $remedy:literal;
        )+
    ) => {
        $(#[$doc])+
        #[derive(Debug, Clone, PartialEq, Eq)]
        #[allow(missing_docs, reason = "the message shows what each field is")]
        pub enum $name {
            $(#[doc = concat!("`", $message, "`: ", $meaning)] $variant $({ $($field: $type),+ })?,)+
        }

        impl $name {
            /// The state of a unit that shows this.
            pub fn kind(&self) -> etcd_charm_ports::juju::StatusKind {
                match self {
                    $(Self::$variant { .. } => etcd_charm_ports::juju::StatusKind::$kind,)+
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
            pub(super) fn rows() -> Vec<super::page::Row> {
                vec![$({
                    $($(let $field = [$($example,)? "…"][0];)+)?
                    let (kind, message) = (etcd_charm_ports::juju::StatusKind::$kind, format!($message));
                    super::page::Row { kind, message, meaning: $meaning, remedy: $remedy }
                }),+]
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                match self {
                    $(Self::$variant $({ $($field),+ })? => write!(f, $message),)+
                }
            }
        }
    };
}

pub(super) use reasons;
