//! Checks that the crates of the node know no engine by its name.

use super::{File, assert_none, collect, folders};
use crate::support::repository;

const FOLDER: &str = "core/requests/";
const CRATES: [&str; 5] = ["activation", "pipeline", "backup", "supervision", "node"];

/// Returns the modules without tests and comment lines. Their paths are relative to [`FOLDER`].
fn sources() -> Vec<File> {
    let mut all = Vec::new();
    for name in CRATES {
        collect(&repository().join(FOLDER).join(name), ".rs", &mut all);
    }

    all.retain(|file| !file.is_test());
    for File { path, text } in &mut all {
        *path = path.replace(FOLDER, "");
        *text = text.split_inclusive('\n').filter(|it| !it.trim().starts_with("//")).collect();
    }
    all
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
        ("pipeline/src/placement.rs", 1),
    ];

    let mut types = [folders("core/engines"), folders("core/auth")].concat();
    types.extend(["cubbyhole", "identity", "oidc", "kv-v1", "kv-v2"].map(String::from));
    assert!(names_engine("record.kind == \"database\"", &types));
    assert!(names_engine("use engine_kv::kv;", &types));

    let mut complaints = Vec::new();
    for File { path, text } in
        sources().iter().filter(|file| file.path != "activation/src/builtin.rs")
    {
        let lines = text.lines().take_while(|line| *line != "mod tests {");
        let found: Vec<_> = lines.filter(|line| names_engine(line, &types)).collect();
        let allowed = OTHER_MEANINGS.iter().find(|(file, _)| file == path);
        if found.len() > allowed.map_or(0, |(_, count)| *count) {
            complaints.push(format!(
                "{FOLDER}{path} names an engine; let the engine declare the fact: {found:#?}"
            ));
        }
    }
    assert_none(complaints);
}
