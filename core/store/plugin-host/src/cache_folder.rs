//! Finds the folder for the compiled code of WASM plugins.

use std::{env, path::PathBuf};

use config::Config;

/// Returns the folder for compiled plugins: the configured one, else the cache folder of systemd or
/// of the user. Returns `None` if the configuration disables the cache.
pub fn cache_folder(config: Option<&Config>) -> Option<PathBuf> {
    if config.is_some_and(|config| config.disable_plugin_cache) {
        return None;
    }
    config.and_then(|config| config.plugin_cache_directory.clone()).or_else(default_folder)
}

fn default_folder() -> Option<PathBuf> {
    let cache = match path_from_env("CACHE_DIRECTORY") {
        Some(of_systemd) => of_systemd,
        None => user_cache_folder()?.join("strongroom"),
    };
    Some(cache.join("plugins"))
}

fn user_cache_folder() -> Option<PathBuf> {
    path_from_env("XDG_CACHE_HOME").or_else(|| Some(path_from_env("HOME")?.join(".cache")))
}

/// Returns the value of an environment variable, if it is an absolute path.
fn path_from_env(variable: &str) -> Option<PathBuf> {
    env::var_os(variable).map(PathBuf::from).filter(|path| path.is_absolute())
}
