//! Changes that adapt a template to a kind of project.

use crate::{
    error::{Error, Result},
    templates::{Language, ProjectKind},
};

const GO_SEAL_SETTINGS: &str = r#"[
      {"name": "key_id", "help": "The name of the key.", "required": true},
      {"name": "key", "help": "The key, as 64 hexadecimal digits.", "required": true, "secret": true, "resolve": true}
    ]"#;

/// Declares the module `connection` before the first import of a storage in Rust.
const RUST_CONNECTION_MODULE: &str = r#"
// Connect to your service with this module. In a WASM component, the server owns the sockets.
#[cfg(not(target_family = "wasm"))]
pub mod connection;

use "#;

/// Adds the dependencies of the module `connection` before those of the tests.
const RUST_CONNECTION_DEPENDENCIES: &str = r#"# For src/connection.rs.
[target.'cfg(not(target_family = "wasm"))'.dependencies]
socket2 = { version = "0.6", features = ["all"] }
tokio = { version = "1", features = ["io-util", "net", "time"] }

[dev-dependencies]"#;

/// Adds the dependencies of a seal in Rust before those of the tests.
const RUST_SEAL_DEPENDENCIES: &str = r#"base64 = "0.22"
serde_json = "1"

# For src/http/native.rs.
[target.'cfg(not(target_family = "wasm"))'.dependencies]
reqwest = { version = "0.13", default-features = false, features = ["rustls"] }

# For src/http/wasi.rs.
[target.'cfg(target_family = "wasm")'.dependencies]
wasip2 = "1"

[dev-dependencies]"#;

/// The path of a component in Rust, for the `plugin` stanza in `test.hcl`.
const RUST_COMPONENT_PATH: &str = r#"# Only a WASM component needs this stanza.
  path = "target/wasm32-wasip2/release/strongroom_plugin_{{name_}}.wasm""#;

/// Returns the content of the file `path` in a project, which is made from `template`.
pub(super) fn apply(
    kind: ProjectKind,
    language: Language,
    path: &str,
    template: &str,
) -> Result<String> {
    use {Language as L, ProjectKind as K};
    // Each file has at most one change, which replaces the first occurrence of `old`.
    let (old, new) = match (kind, language, path) {
        (K::Storage | K::StorageAndLock, L::Go, "main.go") => (", Lock: newLocks()", ""),
        (K::HaLock, L::Go, "main.go") => ("Storage: newStorage(), ", ""),
        (K::Seal, L::Go, "manifest.go") => ("[]", GO_SEAL_SETTINGS),
        (K::Storage | K::StorageAndLock, L::Rust, "src/lib.rs") => {
            ("\nuse ", RUST_CONNECTION_MODULE)
        }
        (K::Storage | K::StorageAndLock, L::Rust, "Cargo.toml") => {
            ("[dev-dependencies]", RUST_CONNECTION_DEPENDENCIES)
        }
        (K::Seal, L::Rust, "Cargo.toml") => ("\n[dev-dependencies]", RUST_SEAL_DEPENDENCIES),
        (K::Seal, L::Rust, "test.hcl") => ("path = \"build/{{name}}.wasm\"", RUST_COMPONENT_PATH),
        (K::StorageAndLock, _, "test.hcl") => ("# ha_enabled", "ha_enabled"),
        _ => return Ok(template.to_owned()),
    };

    let misfit = || Error::new(format!("the template of {path} lacks {old:?}; report this bug"));
    let (before, after) = template.split_once(old).ok_or_else(misfit)?;
    Ok([before, new, after].concat())
}
