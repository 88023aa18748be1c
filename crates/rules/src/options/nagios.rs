//! This application's names in Nagios. The values become parts of file names and lines, so only characters
//! that are valid there are kept.

/// The options `nagios_context` and `nagios_servicegroups`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Nagios {
    /// The prefix of host names.
    pub context: String,
    /// Comma-separated.
    pub service_groups: String,
}

impl Nagios {
    /// Accepts any text: an empty context means `juju`, and empty groups mean the context.
    pub(super) fn of(context: &str, service_groups: &str) -> Nagios {
        let context = Some(plain(context, "-_.")).filter(|text| !text.is_empty());
        let context = context.unwrap_or_else(|| "juju".to_owned());
        let lines: Vec<&str> = service_groups
            .split(['\n', '\t', ';'])
            .map(|line| line.trim().trim_end_matches(','))
            .filter(|line| !line.is_empty())
            .collect();
        let groups = Some(plain(&lines.join(","), "-_., ")).filter(|text| !text.trim().is_empty());
        Nagios { service_groups: groups.unwrap_or_else(|| context.clone()), context }
    }
}

fn plain(text: &str, besides: &str) -> String {
    text.chars().filter(|c| c.is_alphanumeric() || besides.contains(*c)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nagios_names_are_safe_in_lines_and_paths() {
        let both = |context: &str, groups: &str| {
            let nagios = Nagios::of(context, groups);
            (nagios.context, nagios.service_groups)
        };
        assert_eq!(both("juju", ""), ("juju".into(), "juju".into()));
        assert_eq!(both("", "a, b"), ("juju".into(), "a, b".into()));
        assert_eq!(both("", "a,\r\nb\nc; d").1, "a,b,c,d");
        assert_eq!(both("../x\ny", " "), ("..xy".into(), "..xy".into()));
    }
}
