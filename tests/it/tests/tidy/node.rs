//! Checks the structure of the crate `node`: the order of its modules, the size of `Node`, and its
//! independence of engines.

use std::collections::{BTreeMap, BTreeSet};

use super::{File, assert_none, collect, folders, read};
use crate::support::repository;

const SOURCES: &str = "core/requests/node/src/";
/// Maximum number of files with an `impl Node`. Do not raise it.
const IMPL_FILES_MAX: usize = 20;
/// Maximum number of fields of `Node`. Do not raise it.
const FIELDS_MAX: usize = 17;

/// The files that import from later rows of the table in `lib.rs`. Do not extend this list.
const EXCEPTIONS: [(&str, &[&str]); 3] = [
    ("active.rs", &["transfers"]),
    ("active/mounts.rs", &["background"]),
    ("data_format/search.rs", &["background"]),
];

/// Returns the modules without tests and comment lines. Their paths are relative to [`SOURCES`].
fn sources() -> Vec<File> {
    let mut all = Vec::new();
    collect(&repository().join(SOURCES), ".rs", &mut all);
    all.retain(|file| !file.is_test() && !file.path.ends_with("/lib.rs"));
    for File { path, text } in &mut all {
        *path = path.replace(SOURCES, "");
        *text = text.split_inclusive('\n').filter(|it| !it.trim().starts_with("//")).collect();
    }
    all
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| !it.is_alphanumeric() && it != '_').filter(|it| !it.is_empty())
}

/// Returns the paths that follow `root`. Each member of a group in braces is one path.
fn paths_after<'t>(text: &'t str, root: &str) -> Vec<&'t str> {
    let mut paths = Vec::new();
    for rest in text.split(root).skip(1) {
        let Some(group) = rest.strip_prefix('{') else {
            paths.extend(rest.split(';').next());
            continue;
        };
        let mut depth = 0;
        paths.extend(group.split(';').next().unwrap().split(|it: char| {
            depth += i32::from(it == '{') - i32::from(it == '}');
            it == ',' && depth == 0
        }));
    }
    paths
}

/// Returns the number of the row of each module in the table of `lib.rs`.
fn rows(lib: &str) -> BTreeMap<&str, usize> {
    let cells = lib.lines().filter_map(|line| line.strip_prefix("//! | `")?.split('|').next());
    cells.enumerate().flat_map(|(row, cell)| words(cell).map(move |name| (name, row))).collect()
}

#[test]
fn modules_import_only_from_earlier_rows() {
    let lib = read(&format!("{SOURCES}lib.rs"));
    let rows = rows(&lib);
    let row = |name: &str| *rows.get(name).unwrap_or_else(|| panic!("lib.rs has no row `{name}`"));
    let exports = paths_after(&lib, "pub use crate::");
    let exporter = |name: &str| {
        exports.iter().find(|path| words(path).any(|it| it == name)).and_then(|it| words(it).next())
    };
    let sources = sources();
    let mut found = BTreeSet::new();
    for File { path, text } in &sources {
        let own = row(words(path).next().unwrap());
        let relative_root = "super::".repeat(path.split('/').count());
        let imports = [paths_after(text, "crate::"), paths_after(text, &relative_root)].concat();
        for name in imports.into_iter().filter_map(|it| words(it).next()) {
            let module = if rows.contains_key(name) { Some(name) } else { exporter(name) };
            found.extend(module.filter(|it| row(it) > own).map(|it| (path.as_str(), it)));
        }
    }
    let allowed: BTreeSet<_> =
        EXCEPTIONS.iter().flat_map(|(path, all)| all.iter().map(|it| (*path, *it))).collect();
    let new = found.difference(&allowed).map(|(path, module)| {
        format!("{SOURCES}{path} imports from `{module}`, which comes later in the table of lib.rs")
    });
    let unused = allowed.difference(&found).map(|it| format!("remove the unused exception {it:?}"));
    assert_none(new.chain(unused).collect());
}

#[test]
fn node_does_not_grow() {
    const REMEDY: &str = "write a function of `Facts`, or extend a part of the node";
    let is_impl = |line: &str| line.starts_with("impl") && words(line).last() == Some("Node");
    let files = sources().iter().filter(|file| file.text.lines().any(is_impl)).count();
    assert!((1..=IMPL_FILES_MAX).contains(&files), "{files} files have an `impl Node`: {REMEDY}");

    let text = read(&format!("{SOURCES}node.rs"));
    let lines = text.split_once("pub struct Node {\n").unwrap().1.lines();
    let fields = lines.take_while(|it| *it != "}").filter(|it| !it.contains("//"));
    let fields = fields.filter(|it| it.contains(": ")).count();
    assert!(fields <= FIELDS_MAX, "`Node` has {fields} fields: {REMEDY}");
}

/// Reports whether a line imports an engine, or has a text that is a type or starts its mount path.
fn names_engine(line: &str, types: &[String]) -> bool {
    types.iter().any(|name| {
        let forms = [
            format!("engine_{name}::"),
            format!("\"{name}\""),
            format!("\"{name}/"),
            format!("\"auth/{name}/"),
        ];
        forms.iter().any(|form| line.contains(form))
    })
}

#[test]
fn only_the_list_of_built_in_engines_names_an_engine() {
    // Files in which the same words mean something else, with the maximum number of such lines.
    const OTHER_MEANINGS: &[(&str, usize)] = &[
        // The routes `sys/kv/copy` and `sys/kv/move`.
        ("request/placement.rs", 1),
    ];

    let mut types = [folders("core/engines"), folders("core/auth")].concat();
    types.extend(["cubbyhole", "identity", "oidc", "kv-v1", "kv-v2"].map(String::from));
    assert!(names_engine("record.kind == \"database\"", &types));
    assert!(names_engine("use engine_kv::kv;", &types));

    let mut complaints = Vec::new();
    for File { path, text } in sources().iter().filter(|file| file.path != "builtin.rs") {
        let lines = text.lines().take_while(|line| *line != "mod tests {");
        let found: Vec<_> = lines.filter(|line| names_engine(line, &types)).collect();
        let allowed = OTHER_MEANINGS.iter().find(|(file, _)| file == path);
        if found.len() > allowed.map_or(0, |(_, count)| *count) {
            complaints.push(format!(
                "{SOURCES}{path} names an engine; let the engine declare the fact: {found:#?}"
            ));
        }
    }
    assert_none(complaints);
}
