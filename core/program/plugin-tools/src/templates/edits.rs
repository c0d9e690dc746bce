//! Changes that adapt a template to a kind of project.

use crate::{
    error::{Error, Result},
    templates::{Language, ProjectKind},
};

const GO_SEAL_SETTINGS: &str = r#"[
      {"name": "key_id", "help": "The name of the key.", "required": true},
      {"name": "key", "help": "The key, as 64 hexadecimal digits.", "required": true, "secret": true, "resolve": true}
    ]"#;

/// Returns the content of the file `path` in a project, which is made from `template`.
pub(super) fn apply(
    kind: ProjectKind,
    language: Language,
    path: &str,
    template: &str,
) -> Result<String> {
    use {Language as L, ProjectKind as K};
    let (old, new) = match (kind, language, path) {
        (K::Storage | K::StorageAndLock, L::Go, "main.go") => (", Lock: newLocks()", ""),
        (K::HaLock, L::Go, "main.go") => ("Storage: newStorage(), ", ""),
        (K::Seal, L::Go, "manifest.go") => ("[]", GO_SEAL_SETTINGS),
        (K::StorageAndLock, _, "test.hcl") => ("# ha_enabled", "ha_enabled"),
        _ => return Ok(template.to_owned()),
    };

    let misfit = || Error::new(format!("the template of {path} lacks {old:?}; report this bug"));
    let (before, after) = template.split_once(old).ok_or_else(misfit)?;
    Ok([before, new, after].concat())
}
