//! Finds missing dependencies of a native library with the dynamic linker, without running its
//! code.

use std::{collections::BTreeSet, fs, os::fd::AsRawFd, path::Path, process::Command};

/// Returns a message for each library, version and symbol that the dynamic linker does not find.
/// Returns `None` if this system has no suitable dynamic linker.
pub(crate) fn missing(path: &Path) -> Option<BTreeSet<String>> {
    // The memory map of this process names the dynamic linker and the loaded libraries.
    let maps = fs::read_to_string("/proc/self/maps").ok()?;
    let mapped = maps.lines().filter_map(|line| line.get(line.find('/')?..));
    let libraries: BTreeSet<&str> = mapped.filter(|path| path.contains(".so")).collect();
    let linker = libraries.iter().find(|path| is_linker(path))?;
    // A plugin may use symbols of the libraries that the server has loaded.
    let present: Vec<&str> = libraries.iter().filter(|path| !is_linker(path)).copied().collect();

    // The server loads a copy that has no folder, so `$ORIGIN` in a search path finds nothing. A
    // path below `/proc` has the same effect here.
    let file = fs::File::open(path).ok()?;
    let opened = format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd());
    let ended = Command::new(linker)
        .arg(&opened)
        // With these variables, the linker only reports errors, like `ldd -r`.
        .env("LD_TRACE_LOADED_OBJECTS", "1")
        .env("LD_WARN", "yes")
        .env("LD_BIND_NOW", "yes")
        .env("LD_PRELOAD", present.join(":"))
        .output()
        .ok()?;

    let found = String::from_utf8_lossy(&ended.stdout);
    let complaints = String::from_utf8_lossy(&ended.stderr);
    let absent = found.lines().filter_map(|line| line.trim().strip_suffix(" => not found"));
    let absent = absent.map(|name| format!("library not found: {name}"));
    // A line looks like `undefined symbol: sqlite3_open<TAB>(FILE)`. The part in brackets is
    // removed.
    let complaints = complaints.lines().map(|line| {
        line.split("\t(").next().unwrap_or(line).replace(&opened, &path.display().to_string())
    });
    Some(absent.chain(complaints).collect())
}

fn is_linker(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or_default();
    name.starts_with("ld-linux") || name.starts_with("ld64.so")
}
