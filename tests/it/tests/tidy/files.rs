//! Tests that all source files follow the style rules, such as the line limit.

use super::{File, assert_none, files, targets::UNIT};

const LINES_MAX: usize = 500;
const UI_LINES_MAX: usize = 400;
/// Modules that may contain unsafe code: the two sides of the C ABI.
const UNSAFE_ALLOWED: [&str; 2] =
    ["core/plugin-api/src/native", "core/store/plugin-host/src/native"];

/// Words that are forbidden in source files, and what to do instead.
const WORDS: [(&str, &str); 3] =
    [("FIXME", "fix it"), ("XXX", "write a complete comment"), ("master key", "write root key")];

/// Returns all source files except this one, which contains the forbidden words.
fn sources() -> Vec<File> {
    files(".rs").into_iter().filter(|file| !file.path.ends_with("tidy/files.rs")).collect()
}

/// Returns the source files and tests of the web UI, without the generated bundle.
fn ui_sources() -> Vec<File> {
    let is_source = |file: &File| {
        ["core/ui/web/", "core/ui/tests/"].iter().any(|folder| file.path.starts_with(folder))
    };
    [".ts", ".tsx", ".css"].into_iter().flat_map(files).filter(is_source).collect()
}

#[test]
fn files_of_the_ui_are_short_and_start_with_a_description() {
    let mut complaints = Vec::new();
    for File { path, text } in ui_sources() {
        let lines = text.lines().count();
        if lines > UI_LINES_MAX {
            complaints.push(format!("{path}: {lines} lines, at most {UI_LINES_MAX}: split it"));
        }
        if !text.starts_with("//") && !text.starts_with("/*") {
            complaints.push(format!("{path}: the first line must be a comment that describes it"));
        }
    }
    assert_none(complaints);
}

#[test]
fn files_are_not_too_long() {
    let complaint = |file: File| {
        let lines = file.text.lines().count();
        (lines > LINES_MAX)
            .then(|| format!("{}: {lines} lines, at most {LINES_MAX}: split it", file.path))
    };
    assert_none(sources().into_iter().filter_map(complaint).collect());
}

#[test]
fn files_start_with_a_description() {
    let complaint = |file: File| {
        let says = file.text.lines().next().is_some_and(|line| line.starts_with("//! "));
        (!says).then(|| {
            format!("{}: the first line must be a `//!` comment that describes the file", file.path)
        })
    };
    assert_none(sources().into_iter().filter_map(complaint).collect());
}

#[test]
fn no_forbidden_words() {
    let mut complaints = Vec::new();
    for file in sources().into_iter().chain(ui_sources()) {
        for (number, line) in file.text.lines().enumerate() {
            for (word, instead) in WORDS {
                if line.contains(word) {
                    complaints.push(format!("{}:{}: {word}: {instead}", file.path, number + 1));
                }
            }
        }
    }
    assert_none(complaints);
}

/// With these lints, the compiler and clippy reject unsafe code, unfinished code, `mod.rs` and
/// exceptions without a reason.
#[test]
fn crates_inherit_the_lints() {
    let complaint = |file: File| {
        // Examples and test plugins are independent projects, like those of other authors.
        let stands_alone = file.text.contains("[workspace]");
        let is_crate = file.text.contains("[package]") && !stands_alone;
        let inherits = file.text.contains("[lints]\nworkspace = true");
        // A crate with such a module denies unsafe code, because it cannot forbid it.
        let folder = file.path.trim_end_matches("Cargo.toml");
        let holds_unsafe = UNSAFE_ALLOWED.iter().any(|path| path.starts_with(folder));
        let inherits = inherits || holds_unsafe && file.text.contains("unsafe_code = \"deny\"");
        (is_crate && !inherits).then(|| format!("{}: write [lints] workspace = true", file.path))
    };
    assert_none(files("Cargo.toml").into_iter().filter_map(complaint).collect());
}

/// Checks that only the request pipeline creates grants. Other code could get a grant by claiming
/// that a path needs no token.
#[test]
fn only_the_pipeline_authorizes_requests() {
    let allowed = [
        "core/base/policy/",
        "core/requests/pipeline/src/serve.rs",
        "core/services/sdk/src/testing/",
        // An import has the keys of the whole storage, and serves no clients.
        "core/program/import/src/target.rs",
        // Recovery mode has no policies. It checks its own token, and serves only `sys/raw`.
        "core/requests/node/src/recovery.rs",
    ];
    let mut sources = files(".rs");
    sources.retain(|file| !file.is_test() && !allowed.iter().any(|it| file.path.starts_with(it)));
    sources.retain(|file| {
        file.text.contains("policy::")
            && ["decide(", "decide_spellings("].iter().any(|name| file.text.contains(name))
    });
    assert_none(sources.iter().map(|file| format!("{} calls policy::decide", file.path)).collect());
}

#[test]
fn engines_and_auth_methods_share_the_base64_decoder() {
    let complaint = |file: File| {
        let is_engine = ["core/engines/", "core/auth/"].iter().any(|it| file.path.starts_with(it));
        (is_engine && !file.is_test() && file.text.contains("STANDARD.decode(")).then(|| {
            format!("{}: call crypto::base64::decode, which allows line breaks", file.path)
        })
    };
    assert_none(sources().into_iter().filter_map(complaint).collect());
}

#[test]
fn tests_share_code_through_the_testkit() {
    let allowed = [
        // A feature selects one of two modules.
        "core/requests/api/src/tls.rs",
        // Examples are independent projects, so nothing can depend on them.
        "plugins/examples/seal-aws-http/src/lib.rs",
        "plugins/examples/seal-azure-http/src/lib.rs",
        "tests/bench/src/bin/plugins.rs",
        "core/program/cli/examples/linked.rs",
        // These compile a file of a project template.
        "tests/it/tests/plugin/connections.rs",
        "tests/it/tests/plugin/http_client.rs",
        // The same source is a test's module, a library and a component, which the testkit cannot be.
        "core/store/plugin-host/tests/boundary/main.rs",
        "tests/components/scripted/scripted-cluster/src/lib.rs",
        "tests/components/scripted/src/lib.rs",
        // This rule searches for the attribute.
        "tests/it/tests/tidy/targets.rs",
    ];
    let complaint = |file: File| {
        let includes = file.text.replace(UNIT, "").contains("#[path")
            && !allowed.contains(&file.path.as_str());
        includes
            .then(|| format!("{}: instead of #[path], put the code in tests/testkit", file.path))
    };
    assert_none(sources().into_iter().filter_map(complaint).collect());
}
