//! Deliberate faults stay out of the protocol's conditions, and out of real nodes.

use crate::{code, files, none};

/// Returns the path and the code of each source file of the core and the server, except the simulator and tests.
fn node_sources() -> impl Iterator<Item = (String, String)> {
    let is_node = |name: &str| name.starts_with("core/src/") || (name.starts_with("native/") && name.contains("/src/"));
    let is_exempt = |name: &str| name.contains("/sim/") || name.contains("/tests/") || name.ends_with("tests.rs");
    let sources = files("rs").into_iter().filter(move |(name, _)| is_node(name) && !is_exempt(name));
    sources.map(|(name, text)| (name, code(&text)))
}

#[test]
fn bugs_are_planted_only_with_the_macro() {
    let definitions = ["core/src/planted.rs", "core/src/config.rs"];
    let mut problems = Vec::new();
    for (name, code) in node_sources().filter(|(name, _)| !definitions.contains(&name.as_str())) {
        if code.contains("PlantedBug") {
            problems.push(format!("{name} names `PlantedBug`: use a `planted!` statement"));
        }
    }
    none(&problems);
}

/// The release binary contains these functions, because `quorate sim` needs them.
#[test]
fn only_the_simulator_weakens_the_protocol() {
    let sources: Vec<_> = node_sources().collect();
    // The mentions are the definitions, and the call by which `Strong` forwards to `Raft`.
    for (function, mentions) in [("forge_quorum", 3), ("without_lifeguard", 1)] {
        let users: Vec<_> = sources.iter().flat_map(|(name, code)| code.matches(function).map(move |_| name)).collect();
        assert_eq!(users.len(), mentions, "only the simulator may call `{function}`: {users:?}");
    }
}
