//! Files of the projects that `plugin new` creates, from `core/program/plugin-tools/templates`.
//!
//! Placeholders: `{{name}}` is the provider's name, `{{name_}}` the same with `_` for `-`, and
//! `{{sdk}}` the folder that has the Rust SDK. `{{steps}}` builds and tests. Packages are called
//! `strongroom-plugin-{{name}}`: a plugin for Redis uses a package called `redis`, and cannot have
//! the same name.

mod edits;

use crate::error::Result;

/// The providers that a plugin project contains.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum ProjectKind {
    Storage,
    HaLock,
    /// A storage whose `test.hcl` turns on the HA lock that the server builds on it.
    StorageAndLock,
    Seal,
}

/// Programming language of a plugin project.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Language {
    Rust,
    Go,
    C,
    Python,
    JavaScript,
}

/// Path and content of a file in a new plugin project.
type File = (&'static str, &'static str);

impl Language {
    pub(crate) fn parse(word: &str) -> Option<Self> {
        match word {
            "rust" => Some(Self::Rust),
            "go" => Some(Self::Go),
            "c" => Some(Self::C),
            "python" => Some(Self::Python),
            "js" | "javascript" => Some(Self::JavaScript),
            _ => None,
        }
    }
}

/// Includes a file from `core/program/plugin-tools/templates`.
macro_rules! template {
    ($path:literal) => {
        include_str!(concat!("../templates/", $path))
    };
}

/// Includes a file from `plugins/examples`.
macro_rules! example {
    ($path:literal) => {
        include_str!(concat!("../../../../plugins/examples/", $path))
    };
}

/// Embeds an interface file from the `wit` folder, as its path and content.
macro_rules! wit {
    ($name:literal) => {
        (concat!("wit/", $name), include_str!(concat!("../../../../wit/", $name)))
    };
}

/// Embeds a file of the folder `templates/go`, as its path in a project and its content.
macro_rules! go {
    ($path:literal) => {
        ($path, include_str!(concat!("../templates/go/", $path)))
    };
}

const HEADER: &str = include_str!("../../../plugin-api/include/strongroom_plugin.h");

const GO: &[File] = &[
    (".gitignore", template!("c/gitignore.in")),
    go!("go.mod"),
    go!("manifest.go"),
    go!("sdk/abi.c"),
    go!("sdk/abi.h"),
    go!("sdk/call.go"),
    go!("sdk/errors.go"),
    go!("sdk/exports.map"),
    go!("sdk/functions.go"),
    go!("sdk/go.mod"),
    go!("sdk/lock.go"),
    go!("sdk/manifest.h"),
    go!("sdk/memory.go"),
    go!("sdk/provider.go"),
    go!("sdk/seal.go"),
    go!("sdk/signals.c"),
    go!("sdk/signals.h"),
    go!("sdk/storage.go"),
    go!("sdk/tcp/tcp.go"),
    go!("sdk/telemetry.go"),
    ("sdk/strongroom_plugin.h", HEADER),
    ("sdk/LICENSE", include_str!("../../../../LICENSE")),
];

const RUST: &[File] = &[
    ("Cargo.toml", template!("rust/Cargo.toml.in")),
    (".gitignore", template!("rust/gitignore.in")),
];

const C: &[File] = &[
    ("Makefile", template!("c/Makefile.in")),
    (".gitignore", template!("c/gitignore.in")),
    ("src/strongroom_plugin.h", HEADER),
];

/// Names of the example plugins. A generated project has the new plugin's name in their place.
pub(crate) const EXAMPLES: [&str; 5] = ["mem-rust", "mem-go", "mem-c", "mem-python", "mem-js"];

const WIT: &[File] = &[
    wit!("types.wit"),
    wit!("host.wit"),
    wit!("provider.wit"),
    wit!("storage.wit"),
    wit!("ha-lock.wit"),
    wit!("seal.wit"),
    wit!("world.wit"),
];

const PYTHON: &[File] = &[
    (".gitignore", template!("python/gitignore.in")),
    ("requirements.txt", example!("storage-python/requirements.txt")),
    ("http_client.py", template!("python/http_client.py")),
    ("wit/http.wit", template!("python/wit/http.wit")),
    ("wit/deps/http.wit", template!("python/wit/deps/http.wit")),
    ("wit/deps/io.wit", template!("python/wit/deps/io.wit")),
];
const JAVASCRIPT: &[File] = &[
    (".gitignore", template!("js/gitignore.in")),
    ("package.json", example!("storage-js/package.json")),
    // Fixes the versions of all packages, so that new releases cannot break the project.
    ("package-lock.json", example!("storage-js/package-lock.json")),
];

/// Returns the path of the source file that implements the provider in a new plugin project.
pub(crate) fn source(kind: ProjectKind, lang: Language) -> &'static str {
    match (lang, kind) {
        (Language::Rust, _) => "src/lib.rs",
        (Language::Go, _) => "main.go",
        (Language::C, ProjectKind::Storage | ProjectKind::StorageAndLock) => "src/storage.c",
        (Language::C, ProjectKind::HaLock) => "src/lock.c",
        (Language::C, ProjectKind::Seal) => "src/seal.c",
        (Language::Python, _) => "app.py",
        (Language::JavaScript, _) => "app.js",
    }
}

/// Returns the kinds for the manifest, as the elements of a JSON array.
fn manifest_kinds(kind: ProjectKind) -> &'static str {
    match kind {
        ProjectKind::Storage | ProjectKind::StorageAndLock => r#""storage""#,
        ProjectKind::HaLock => r#""ha-lock""#,
        ProjectKind::Seal => r#""seal""#,
    }
}

/// Returns the path and the content of all files of a plugin project.
pub(crate) fn files(kind: ProjectKind, lang: Language) -> Result<Vec<(&'static str, String)>> {
    let specific = specific_files(kind, lang).iter().copied();
    let complete = |(path, content): File| {
        let content =
            edits::apply(kind, lang, path, content)?.replace("{{kinds}}", manifest_kinds(kind));
        Ok((path, content))
    };
    common_files(kind, lang).chain(specific).map(complete).collect()
}

/// Returns the files that all kinds of plugin in a language have.
pub(crate) fn common_files(kind: ProjectKind, lang: Language) -> impl Iterator<Item = File> {
    let common: &[&[File]] = match lang {
        Language::Rust => &[RUST],
        Language::Go => &[GO],
        Language::C => &[C],
        Language::Python => &[PYTHON, WIT],
        Language::JavaScript => &[JAVASCRIPT, WIT],
    };
    let test = match (kind, lang) {
        (ProjectKind::Storage | ProjectKind::StorageAndLock, _) => template!("test-storage.hcl"),
        (ProjectKind::HaLock, _) => template!("test-ha-lock.hcl"),
        (ProjectKind::Seal, Language::Python | Language::Rust) => template!("python/test-seal.hcl"),
        (ProjectKind::Seal, _) => template!("test-seal.hcl"),
    };
    let readme = match lang {
        Language::Rust => template!("rust/README.md.in"),
        Language::Go => template!("go/README.md.in"),
        Language::C => template!("c/README.md.in"),
        Language::Python => template!("python/README.md.in"),
        Language::JavaScript => template!("js/README.md.in"),
    };

    let common = common.iter().flat_map(|files| files.iter().copied());
    common.chain([("test.hcl", test), ("README.md", readme)])
}

/// Returns the files that only this kind of plugin in this language has.
fn specific_files(kind: ProjectKind, lang: Language) -> &'static [File] {
    use {Language as L, ProjectKind as K};
    match (lang, kind) {
        (L::Rust, K::Storage | K::StorageAndLock) => &[
            ("src/lib.rs", example!("storage-rust-mem/src/lib.rs")),
            ("src/connection.rs", template!("rust/connection.rs")),
            ("tests/conformance.rs", template!("rust/storage_test.rs")),
        ],
        (L::Rust, K::HaLock) => &[
            ("src/lib.rs", template!("rust/ha_lock.rs")),
            ("tests/conformance.rs", template!("rust/ha_lock_test.rs")),
        ],
        (L::Rust, K::Seal) => &[
            ("src/lib.rs", template!("rust/seal.rs")),
            ("src/http.rs", template!("rust/http.rs")),
            ("src/http/native.rs", template!("rust/http/native.rs")),
            ("src/http/wasi.rs", example!("seal-rust-http/src/http.rs")),
            ("kms.py", template!("python/kms.py")),
            ("tests/conformance.rs", template!("rust/seal_test.rs")),
        ],

        (L::Go, K::Storage | K::StorageAndLock) => &[go!("main.go"), go!("storage.go")],
        (L::Go, K::HaLock) => &[go!("main.go"), go!("lock.go")],
        (L::Go, K::Seal) => &[("main.go", template!("go/seal/main.go"))],

        (L::C, K::Storage | K::StorageAndLock) => &[
            ("src/storage.c", example!("storage-c/storage.c")),
            ("src/connection.h", template!("c/connection.h")),
        ],
        (L::C, K::HaLock) => &[("src/lock.c", template!("c/lock.c"))],
        (L::C, K::Seal) => {
            &[("src/seal.c", template!("c/seal.c")), ("src/sha256.h", template!("c/sha256.h"))]
        }

        (L::Python, K::Storage | K::StorageAndLock) => &[
            ("app.py", example!("storage-python/storage_mem.py")),
            ("plugin.json", template!("python/storage.json")),
        ],
        (L::Python, K::HaLock) => &[
            ("app.py", template!("python/ha_lock.py")),
            ("plugin.json", template!("python/ha_lock.json")),
        ],
        (L::Python, K::Seal) => &[
            ("app.py", template!("python/seal.py")),
            ("seal_base.py", template!("python/seal_base.py")),
            ("plugin.json", template!("python/seal.json")),
            ("kms.py", template!("python/kms.py")),
        ],

        (L::JavaScript, K::Storage | K::StorageAndLock) => &[
            ("app.js", example!("storage-js/storage-mem.js")),
            ("plugin.json", template!("js/storage.json")),
        ],
        (L::JavaScript, K::HaLock) => {
            &[("app.js", template!("js/ha_lock.js")), ("plugin.json", template!("js/ha_lock.json"))]
        }
        (L::JavaScript, K::Seal) => &[
            ("app.js", template!("js/seal.js")),
            ("seal_base.js", template!("js/seal_base.js")),
            ("plugin.json", template!("js/seal.json")),
        ],
    }
}
