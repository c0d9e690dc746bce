//! Changes that adapt a template to a kind of project. With them, a project with a storage and an HA
//! lock has the same code as the projects with only one of them.

use self::Edit::{Cut, Replace};
use crate::{
    error::{Error, Result},
    templates::{Language, ProjectKind},
};

#[derive(Clone, Copy, Debug)]
enum Edit {
    /// Replaces the first text by the second one.
    Replace(&'static str, &'static str),
    /// Removes the first text, and all that follows it before the second one.
    Cut(&'static str, &'static str),
}

const RUST_STORAGE: &[Edit] = &[
    Replace("\nuse std::{", "\nmod ha_lock;\n\nuse std::{"),
    Replace("kinds: [storage]", "kinds: [storage, ha_lock]"),
    Replace(
        "Ok(Opened { storage: Some(Arc::new(MemoryStorage::default())), ..Opened::default() })",
        "Ok(Opened {
            storage: Some(Arc::new(MemoryStorage::default())),
            ha_lock: Some(Arc::new(ha_lock::Locks::default())),
            ..Opened::default()
        })",
    ),
];
const RUST_LOCK: &[Edit] = &[
    Replace("{Arc, Mutex", "{Mutex"),
    Replace("Opened, Provider, Result, Settings", "Result"),
    Cut("/// The HA lock provider", "/// All HA locks"),
    Replace("struct Locks", "pub(crate) struct Locks"),
];
const PYTHON_STORAGE: &[Edit] = &[
    Replace(
        "from wit_world import exports",
        "from ha_lock import HaLock  # noqa: F401 (componentize-py looks for the class here)\n\
         from wit_world import exports",
    ),
    Replace("ha_lock=False", "ha_lock=True"),
];
const PYTHON_LOCK: &[Edit] = &[
    Cut("from componentize_py_types", "from wit_world"),
    Cut("from wit_world.exports import Provider", "from wit_world.imports"),
    Replace("from wit_world.imports.types import Error, ErrorKind\n", ""),
    Cut("class Provider", "class HaLock"),
];
const JAVASCRIPT_STORAGE: &[Edit] = &[
    Replace(
        "const KEY_BYTES_MAX",
        "export { haLock } from \"./ha_lock.js\";\n\nconst KEY_BYTES_MAX",
    ),
    Replace("haLock: false", "haLock: true"),
];
const GO_SEAL_SETTINGS: &str = r#"[
      {"name": "key_id", "help": "The name of the key.", "required": true},
      {"name": "key", "help": "The key, as 64 hexadecimal digits.", "required": true, "secret": true}
    ]"#;

/// Returns the content of the file `path` in a project, which is made from `template`.
pub(super) fn apply(
    kind: ProjectKind,
    language: Language,
    path: &str,
    template: &str,
) -> Result<String> {
    use {Language as L, ProjectKind as K};
    let edits: &[Edit] = match (kind, language, path) {
        (K::Storage, L::Go, "main.go") => &[Replace(", Lock: newLocks()", "")],
        (K::HaLock, L::Go, "main.go") => &[Replace("Storage: newStorage(), ", "")],
        (K::Seal, L::Go, "manifest.go") => &[Replace("[]", GO_SEAL_SETTINGS)],
        (K::StorageAndLock, _, "src/lib.rs") => RUST_STORAGE,
        (K::StorageAndLock, _, "src/ha_lock.rs") => RUST_LOCK,
        (K::StorageAndLock, _, "app.py") => PYTHON_STORAGE,
        (K::StorageAndLock, _, "ha_lock.py") => PYTHON_LOCK,
        (K::StorageAndLock, _, "app.js") => JAVASCRIPT_STORAGE,
        (K::StorageAndLock, _, "ha_lock.js") => {
            &[Cut("export const provider", "export const haLock")]
        }
        (K::StorageAndLock, _, "plugin.json") => &[Replace("[\"storage\"]", "[{{kinds}}]")],
        _ => &[],
    };
    edits.iter().try_fold(template.to_owned(), |text, edit| {
        edit.apply(&text).ok_or_else(|| {
            Error::new(format!("the template of {path} does not fit {edit:?}; report this bug"))
        })
    })
}

impl Edit {
    /// Returns the changed text, or `None` if the text lacks the place of the change.
    fn apply(self, text: &str) -> Option<String> {
        match self {
            Replace(old, new) => {
                let (before, after) = text.split_once(old)?;
                Some([before, new, after].concat())
            }
            Cut(start, end) => {
                let (before, rest) = text.split_once(start)?;
                Some([before, end, rest.split_once(end)?.1].concat())
            }
        }
    }
}
