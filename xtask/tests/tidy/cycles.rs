//! No directory has a dependency cycle among its modules. A name that a module imports or re-exports counts for the
//! module that defines it. What a directory's `mod.rs` itself defines is shared by all its modules.

use std::collections::{BTreeMap, BTreeSet};

use crate::{code, files, none};

/// Returns a file's module path from its crate root: `server`, `http` for
/// `native/server/src/http/diagnostics/profile/mod.rs`.
fn module_of(name: &str) -> Vec<&str> {
    let below = name.split_once("/src/").map_or("", |(_, below)| below);
    let below = below.strip_suffix(".rs").unwrap_or(below);
    below.split('/').filter(|word| !matches!(*word, "" | "mod" | "lib" | "main")).collect()
}

/// Parses a path, or each path of a group in braces, and adds it to `found` with `prefix` prepended. Returns the
/// remaining code.
fn read_paths<'a>(code: &'a str, prefix: &[&'a str], found: &mut Vec<Vec<&'a str>>) -> &'a str {
    let code = code.trim_start();
    if let Some(mut rest) = code.strip_prefix('{') {
        loop {
            rest = read_paths(rest, prefix, found);
            // Skips `as` with its name, and `*`.
            rest = rest.find([',', '}']).map_or("", |end| &rest[end..]);
            match rest.strip_prefix(',') {
                Some(next) => rest = next,
                None => return rest.get(1..).unwrap_or_default(),
            }
        }
    }
    let (word, rest) = code.split_at(code.find(|c| !is_identifier_char(c)).unwrap_or(code.len()));
    let path = [prefix, &[word]].concat();
    match rest.strip_prefix("::") {
        Some(deeper) => read_paths(deeper, &path, found),
        None => {
            found.push(path);
            rest
        }
    }
}

const fn is_identifier_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

/// Returns the crate-internal paths that `code` in `module` refers to, resolved from the crate root.
fn paths<'a>(module: &[&'a str], code: &'a str) -> Vec<Vec<&'a str>> {
    let mut found = Vec::new();
    for start in ["crate::", "self::", "super::"] {
        let is_start = |at: usize| !code[..at].ends_with(|c| is_identifier_char(c) || c == ':');
        for (at, _) in code.match_indices(start).filter(|(at, _)| is_start(*at)) {
            read_paths(&code[at..], &[], &mut found);
        }
    }
    let from_root = |path: Vec<&'a str>| {
        let mut absolute = module.to_vec();
        for word in path {
            match word {
                "crate" => absolute.clear(),
                "self" => {}
                "super" => drop(absolute.pop()),
                word => absolute.push(word),
            }
        }
        absolute
    };
    found.into_iter().map(from_root).collect()
}

/// The modules of one crate, each with its code.
type Modules<'a> = BTreeMap<Vec<&'a str>, &'a str>;

/// Maps the path of each name that a module imports to the path that it imports it from.
fn imports<'a>(modules: &Modules<'a>) -> BTreeMap<Vec<&'a str>, Vec<&'a str>> {
    let mut imports = BTreeMap::new();
    for (module, code) in modules {
        for line in code.match_indices("use ").filter_map(|(at, _)| code[at + 4..].split(';').next()) {
            let mut relative = Vec::new();
            read_paths(line, module, &mut relative);
            relative.retain(|path| modules.contains_key(&path[..=module.len()]));
            for path in relative.into_iter().chain(paths(module, line)) {
                let name = [module, &path[path.len().saturating_sub(1)..]].concat();
                if !modules.contains_key(&name) && name.last() != Some(&"") {
                    imports.insert(name, path);
                }
            }
        }
    }
    imports
}

/// Maps each directory of a crate to its modules, and those to the modules of the same directory that they use.
fn dependencies<'a>(modules: &Modules<'a>) -> BTreeMap<String, BTreeMap<&'a str, BTreeSet<&'a str>>> {
    let (imports, mut directories) = (imports(modules), BTreeMap::<_, BTreeMap<_, BTreeSet<_>>>::new());
    for (module, code) in modules {
        for mut path in paths(module, code) {
            for _ in 0..modules.len() {
                let Some(origin) = (1..=path.len()).find_map(|length| imports.get(&path[..length])) else { break };
                path.clone_from(origin);
            }
            let depth = module.iter().zip(&path).take_while(|(user, used)| user == used).count();
            if depth < module.len() && path.get(..=depth).is_some_and(|used| modules.contains_key(used)) {
                let directory = directories.entry(module[..depth].join("/")).or_default();
                directory.entry(module[depth]).or_default().insert(path[depth]);
            }
        }
    }
    directories
}

/// Keeps only the modules that are in a cycle or between two cycles.
fn keep_cycles(uses: &mut BTreeMap<&str, BTreeSet<&str>>) {
    // A module without dependencies or without dependents cannot be in a cycle. Remove such modules until none is left.
    loop {
        let used: BTreeSet<&str> = uses.values().flatten().copied().collect();
        let both: BTreeSet<&str> = uses.keys().filter(|module| used.contains(*module)).copied().collect();
        let before = uses.len();
        uses.retain(|module, used| {
            used.retain(|other| both.contains(other));
            both.contains(module) && !used.is_empty()
        });
        if uses.len() == before {
            break;
        }
    }
}

/// Returns a line for each module in a cycle, given the name and the code of each file.
fn cycles(sources: &[(&str, &str)]) -> Vec<String> {
    let mut crates = BTreeMap::<_, Modules<'_>>::new();
    for (name, code) in sources {
        if let Some((root, _)) = name.split_once("/src/") {
            crates.entry(root).or_default().insert(module_of(name), code);
        }
    }
    let mut lines = Vec::new();
    for (root, modules) in &crates {
        for (directory, mut uses) in dependencies(modules) {
            keep_cycles(&mut uses);
            for (module, used) in uses {
                lines.push(format!("{root}/src/{directory}: {module} uses {}", Vec::from_iter(used).join(", ")));
            }
        }
    }
    lines
}

#[test]
fn paths_are_resolved_from_the_crate_root() {
    let table: [(&str, &[&str]); 8] = [
        ("use crate::ring::Ring;", &["ring::Ring"]),
        ("use crate::{hash::{a, b as c}, id::*,\n    time};", &["hash::a", "hash::b", "id::", "time"]),
        ("use super::rows::{self, Rows};", &["shard::rows", "shard::rows::Rows"]),
        ("use super::super::node;", &["node"]),
        ("use self::tests::model;", &["shard::heal::tests::model"]),
        ("fn f() -> crate::error::Error { super::g::<u8>() }", &["error::Error", "shard::g::"]),
        ("use alloc::vec::Vec;", &[]),
        ("my_crate::ring::Ring", &[]),
    ];
    for (code, expected) in table {
        let found: Vec<String> = paths(&["shard", "heal"], code).iter().map(|path| path.join("::")).collect();
        assert_eq!(found, expected, "{code}");
    }
}

#[test]
fn cycles_are_found_at_every_depth_and_through_re_exports() {
    let sources = [
        ("core/src/lib.rs", "mod a; mod b; mod c; pub use a::A;"),
        ("core/src/a/mod.rs", "pub use x::X; use self::y::Y; use crate::b::B;"),
        ("core/src/a/x.rs", "use super::Y;"),
        ("core/src/a/y.rs", "use crate::{b::B, a::X};"),
        ("core/src/b.rs", "use crate::c;"),
        ("core/src/c.rs", "use crate::{Root, c::C};"),
        ("web/src/top.rs", "use crate::one;"),
        ("web/src/one.rs", "use crate::{two, low};"),
        ("web/src/two/mod.rs", ""),
        ("web/src/two/deep.rs", "use crate::one::One;"),
        ("web/src/low.rs", ""),
    ];
    let expected = ["core/src/a: x uses y", "core/src/a: y uses x", "web/src/: one uses two", "web/src/: two uses one"];
    assert_eq!(cycles(&sources), expected);
}

#[test]
fn modules_have_no_dependency_cycles() {
    let is_module = |name: &str| !name.ends_with("tests.rs") && !name.contains("/tests/") && !name.contains("/bin/");
    let sources = files("rs").into_iter().filter(|(name, _)| is_module(name));
    let sources: Vec<_> = sources.map(|(name, text)| (name, code(&text))).collect();
    none(&cycles(&sources.iter().map(|(name, code)| (name.as_str(), code.as_str())).collect::<Vec<_>>()));
}
