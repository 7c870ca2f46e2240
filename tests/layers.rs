//! The layers of `src`: a folder uses only itself and the folders before it. ARCHITECTURE.md describes them.
#![cfg(not(target_arch = "wasm32"))]

use std::fs;
use std::path::Path;

/// Above the core. Neither it nor another subject uses one.
const SUBJECTS: &[&str] = &["saga", "outbox", "custom_store", "remote"];

/// Lowest first. Folders of one layer do not use each other.
const LAYERS: [&[&str]; 16] = [
    &["base"],
    &["store"],
    &["model"],
    &["context"],
    &["work"],
    &["rules"],
    &["verbs"],
    &["runtime"],
    &["views"],
    &["broker"],
    &["activation"],
    &["web"],
    SUBJECTS,
    &["client"],
    &["wasm"],
    &["engine"],
];

/// Files that may add methods to a type that their layer does not define. Such a method lets a lower layer call a
/// higher one without an import, so each file needs a reason.
const FOREIGN_IMPLS: [(&str, &str); 5] = [
    ("engine/calls.rs", "a build without the feature `engine` finds any call from below"),
    ("remote/broker.rs", "`the_core_calls_no_method_of_a_subject` checks it"),
    ("wasm/exports.rs", "its macro implements two types of its own layer, which this test cannot see"),
    ("wasm/verbs.rs", "as `wasm/exports.rs`"),
    ("wasm/views.rs", "as `wasm/exports.rs`"),
];

/// A source file: its path below `src`, and its text.
struct Source {
    path: String,
    text: String,
}

impl Source {
    fn layer(&self) -> &str {
        self.path.split('/').next().unwrap_or_default()
    }

    /// The lines without comments, with their numbers. Doc links may point to any layer.
    fn code(&self) -> impl Iterator<Item = (usize, &str)> {
        (1..).zip(self.text.lines()).filter(|(_, line)| !line.trim_start().starts_with("//"))
    }
}

fn sources() -> Vec<Source> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let (mut folders, mut sources) = (vec![root.clone()], Vec::new());
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            let path = entry.path();
            if path.is_dir() {
                folders.push(path);
            } else if let (Ok(relative), Ok(text)) = (path.strip_prefix(&root), fs::read_to_string(&path)) {
                sources.push(Source { path: relative.to_string_lossy().replace('\\', "/"), text });
            }
        }
    }
    sources.retain(|source| source.path.ends_with(".rs") && source.path != "lib.rs");
    assert!(sources.len() > LAYERS.len(), "no sources were found in {}", root.display());
    sources
}

fn rank(layer: &str) -> Option<usize> {
    LAYERS.iter().position(|folders| folders.contains(&layer))
}

fn first_word(text: &str) -> &str {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_' && letter != '$').next().unwrap_or_default()
}

/// The lines that name a higher layer, or name something through the crate root, which hides its layer.
fn upward_paths(source: &Source) -> Vec<String> {
    let mut depth = source.path.trim_end_matches("/mod.rs").split('/').count();
    let mut found = Vec::new();
    for (number, line) in source.code() {
        depth += usize::from(line == "mod tests {");
        let is_lower = |folder: &str| rank(folder).is_some_and(|used| Some(used) < rank(source.layer()));
        let is_allowed = |rest: &str| first_word(rest) == source.layer() || is_lower(first_word(rest));
        if !line.split("crate::").skip(1).all(is_allowed) || line.contains(&"super::".repeat(depth)) {
            found.push(format!("src/{}:{number}: {}", source.path, line.trim()));
        }
    }
    found
}

/// The inherent `impl` blocks for types that the file's layer does not define.
fn foreign_impls(source: &Source, all: &[Source]) -> Vec<String> {
    let layer = || all.iter().filter(|other| other.layer() == source.layer()).flat_map(Source::code);
    let defines = |line: &str, name: &str| {
        ["struct ", "enum ", "trait "].iter().any(|kind| line.split(kind).skip(1).any(|rest| first_word(rest) == name))
    };
    let mut found = Vec::new();
    for (number, line) in source.code().filter(|(_, line)| !line.contains(" for ") && line.ends_with('{')) {
        let head = line.trim_start();
        let generic = || head.strip_prefix("impl<")?.split_once("> ").map(|(_, rest)| rest);
        let Some(name) = head.strip_prefix("impl dyn ").or(head.strip_prefix("impl ")).or_else(generic).map(first_word)
        else {
            continue;
        };
        if name.is_empty() || !layer().any(|(_, line)| defines(line, name)) {
            found.push(format!("src/{}:{number}: {head}", source.path));
        }
    }
    found
}

#[test]
fn every_file_but_lib_rs_is_in_a_layer() {
    let sources = sources();
    let loose: Vec<_> = sources.iter().filter(|source| rank(source.layer()).is_none()).map(|it| &it.path).collect();
    assert!(loose.is_empty(), "move these files into a layer: {loose:?}");
}

#[test]
fn no_layer_uses_a_higher_one() {
    let found: Vec<_> = sources().iter().flat_map(upward_paths).collect();
    assert!(found.is_empty(), "name only this layer or a lower one, as `crate::<layer>::…`:\n{}", found.join("\n"));
}

#[test]
fn no_layer_adds_methods_to_a_type_of_another() {
    let sources = sources();
    for source in &sources {
        let found = foreign_impls(source, &sources);
        match FOREIGN_IMPLS.iter().find(|(path, _)| *path == source.path) {
            Some((path, reason)) => assert!(!found.is_empty(), "{path} needs no exception any more: {reason}"),
            None => assert!(found.is_empty(), "write a function, or move the block to its type:\n{}", found.join("\n")),
        }
    }
}

#[test]
fn the_core_calls_no_method_of_a_subject() {
    let sources = sources();
    let added = sources.iter().filter(|source| source.path == "remote/broker.rs").flat_map(Source::code);
    let methods: Vec<_> = added.filter_map(|(_, line)| Some(first_word(line.split_once(" fn ")?.1))).collect();
    assert!(methods.contains(&"route"), "the methods were not found");
    for source in sources.iter().filter(|source| rank(source.layer()) < rank("remote")) {
        let owners = if source.layer() == "broker" { ["broker", "self"] } else { ["broker", "root"] };
        for (owner, method) in owners.iter().flat_map(|owner| methods.iter().map(move |method| (owner, method))) {
            assert!(!source.text.contains(&format!("{owner}.{method}(")), "src/{} calls `{method}`", source.path);
        }
    }
}

#[test]
fn the_layer_checks_detect_upward_imports_and_foreign_impls() {
    let source = |path: &str, text: &str| Source { path: path.into(), text: text.into() };
    for (path, text, count) in [
        ("model/lane.rs", "use crate::base::Value;\nuse crate::model::Due;\nuse super::Row;\n/// [`crate::Broker`]", 0),
        ("model/lane.rs", "use crate::work::Outcome;", 1),
        ("model/lane.rs", "let x = crate::base::f(crate::rules::g());", 1),
        ("model/lane.rs", "use crate::Broker;", 1),
        ("model/lane.rs", "use crate::{base, work};", 1),
        ("model/lane.rs", "use super::super::work;", 1),
        ("model/mod.rs", "use super::work;", 1),
        ("broker/mod.rs", "use crate::saga::Plan;", 1),
        ("saga/runs.rs", "use crate::outbox::Relay;\nuse crate::remote::Reply;", 2),
    ] {
        assert_eq!(upward_paths(&source(path, text)).len(), count, "{path}: {text}");
    }
    let all = [source("model/lane.rs", "struct Lane;\nimpl Lane {"), source("rules/lane.rs", "impl<'a> Lane {")];
    assert_eq!(all.each_ref().map(|source| foreign_impls(source, &all).len()), [0, 1]);
}

#[test]
fn every_path_in_architecture_md_exists() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let page = fs::read_to_string(root.join("ARCHITECTURE.md")).unwrap();
    let paths: Vec<_> = page.split('`').skip(1).step_by(2).filter(|it| it.contains('/') && !it.contains(' ')).collect();
    assert!(paths.len() > 30, "the code map was not found");
    let exists = |path: &str| root.join(path).exists() || root.join("src").join(path).exists();
    let missing: Vec<_> = paths.iter().filter(|path| !exists(path)).collect();
    assert!(missing.is_empty(), "ARCHITECTURE.md names {missing:?}");
}
