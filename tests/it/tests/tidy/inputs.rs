//! Files and streams are read with a size limit, and providers' variables in one place.

use super::{assert_none, files};

/// Calls that read without a limit, unless their line has `.take(` or names a file of the kernel.
const UNBOUNDED: [&str; 6] =
    ["fs::read(", "read_to_string(", "read_to_end(", "read_line(", "read_until(", "from_reader("];

/// Code that reads only what the program itself has written.
const OWN_DATA: &[&str] = &[
    "core/engines/kv/src/kv/v2/compression.rs",
    // Only tests use this module.
    "core/program/cli/src/reference.rs",
    "core/program/plugin-tools/src/cluster/nodes.rs",
    "core/program/plugin-tools/src/kill.rs",
    "core/program/plugin-tools/src/restart.rs",
    "core/program/server/src/dev/cluster/processes.rs",
    "core/services/external/src/launcher/",
    "core/store/plugin-host/src/wasm/code_cache.rs",
    "plugins/storage-file/src/engine/",
    "plugins/storage-raft/src/folder.rs",
];

/// Returns each line of the product that matches, after the path of its file.
fn lines(matches: impl Fn(&str, &str) -> bool) -> Vec<String> {
    let mut found = Vec::new();
    for file in files(".rs") {
        if file.is_test() || !file.path.contains("/src/") || file.path.contains("/examples/") {
            continue;
        }

        let code = file.text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        for line in code.lines().filter(|line| matches(&file.path, line)) {
            found.push(format!("{}: {}", file.path, line.trim()));
        }
    }
    found
}

#[test]
fn whole_files_are_read_with_plugin_api_bounded() {
    assert_none(lines(|path, line| {
        let is_bounded = line.contains(".take(") || line.contains("\"/proc/");
        let is_own = OWN_DATA.iter().any(|own| path.starts_with(own));
        !is_bounded && !is_own && UNBOUNDED.iter().any(|call| line.contains(call))
    }));
}

/// Providers and cloud clients receive the environment as a function, or as a map.
#[test]
fn the_environment_is_passed_on_with_plugin_api_variables() {
    assert_none(lines(|path, line| {
        let is_provider = path.starts_with("plugins/") || path.starts_with("core/clients/");
        let is_lookup = line.contains("&|name") || line.contains("|name: &str|");
        let is_raw = is_lookup && line.contains("env::var(") && !line.contains("Proxies::");
        is_raw || is_provider && line.contains("env::vars")
    }));
}
