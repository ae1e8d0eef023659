//! Environment variables as shells, Compose and Kubernetes set them: line ends, service links, and misspelt names.

use std::path::{Path, PathBuf};

/// The prefix of Quorate's variables.
pub(super) const PREFIX: &str = "QUORATE_";

/// Variables that are not settings, without the prefix. `quorate lock` sets the first two; the build and tests set the
/// others.
const OF_TOOLS: [&str; 11] = [
    "LOCK_NAME",
    "FENCING_TOKEN",
    "BINARY",
    "BUSY_MINUTES",
    "COMPONENTS",
    "FINGERPRINTS",
    "NO_RUSTUP",
    "PACKAGE",
    "PAGE",
    "PAGE_DIRECTORY",
    "RELEASE",
];

/// Strips the line ending that `echo` or a CRLF file leaves on a value. An existing path keeps its exact name, so that
/// a node still finds its data directory.
pub(super) fn without_line_end(value: &str) -> &str {
    let trimmed = value.trim_end_matches(['\r', '\n']);
    if trimmed.len() < value.len() && Path::new(value).exists() { value } else { trimmed }
}

/// Applies `without_line_end` to a path.
pub fn path_without_line_end(path: PathBuf) -> PathBuf {
    path.to_str().map(|text| without_line_end(text).into()).unwrap_or(path)
}

/// Returns true for the value of a service link, such as `QUORATE_PORT=tcp://10.0.0.7:8080` for a service named
/// `quorate`.
pub(super) fn is_link_value(value: &str) -> bool {
    ["tcp://", "udp://", "sctp://"].iter().any(|scheme| value.starts_with(scheme))
}

/// Returns true if Kubernetes or Docker has set this variable for a service.
pub(super) fn is_service_link(name: &str, value: &str, all: &[(String, String)]) -> bool {
    let is_port_detail = |name: &str| {
        let words: Vec<&str> = name.split('_').collect();
        words
            .windows(3)
            .any(|words| matches!(words, ["PORT", number, "TCP" | "UDP" | "SCTP"] if number.parse::<u16>().is_ok()))
    };
    let is_service = |name: &str| name.ends_with("_SERVICE_HOST") || name.contains("_SERVICE_PORT");
    let has_companion = |service: &str| {
        all.iter().any(|(other, _)| other.starts_with(service) && (is_service(other) || is_port_detail(other)))
    };
    is_service(name)
        || is_port_detail(name)
        || is_link_value(value) && name.strip_suffix("PORT").is_some_and(has_companion)
}

/// Returns a warning for each variable that looks like a setting but has no effect. Values are never shown: they may be
/// secrets.
pub(super) fn warnings(variables: &[(String, String)], known: &[String]) -> Vec<String> {
    let warning = |(name, value): &(String, String)| {
        if value.trim().is_empty() || is_service_link(name, value, variables) {
            return None;
        }
        let suffix = name.strip_prefix(PREFIX).map(|suffix| suffix.to_ascii_uppercase().replace('-', "_"));
        if known.contains(name) {
            return is_link_value(value).then(|| {
                format!("{name} is ignored because its value looks like a service link: write it without the scheme")
            });
        }
        let is_link = is_link_value(value) && name.ends_with("_PORT");
        let suffix = suffix.filter(|suffix| !is_link && !OF_TOOLS.contains(&suffix.as_str()))?;
        let similarity = |known: &&str| strsim::jaro_winkler(&suffix, known);
        let candidates = known.iter().filter_map(|known| known.strip_prefix(PREFIX));
        let closest = candidates.max_by(|one, other| similarity(one).total_cmp(&similarity(other)))?;
        Some(format!("unknown environment variable {name}; the closest known one is {PREFIX}{closest}"))
    };
    let mut warnings: Vec<String> = variables.iter().filter_map(warning).collect();
    warnings.sort_unstable();
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_end_is_removed_unless_a_path_has_that_name() {
        let root = tempfile::tempdir().expect("a directory");
        let path = format!("{}/data\n", root.path().display());
        assert_eq!(without_line_end(&path), path.trim_end());
        std::fs::create_dir(&path).expect("creates");
        assert_eq!(without_line_end(&path), path);
        assert_eq!(without_line_end("8080\r\n"), "8080");
    }
}
