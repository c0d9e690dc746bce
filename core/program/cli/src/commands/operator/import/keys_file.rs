//! Reads the file of `-keys-file`.

use crypto::Secret;
use offline::import::KeyLines;
use terminal::{Failure, Outcome, key_file, pairs};

/// Fails early if the file is missing. The import itself reads the file later, when it knows the
/// type of the seal.
pub(super) fn check_exists(path: &str) -> Outcome {
    match std::fs::metadata(path) {
        Err(error) if path != "-" => {
            Err(Failure::Local(format!("-keys-file: open {path}: {}", pairs::cause(&error))))
        }
        _ => Ok(()),
    }
}

/// Reads the keys of a file, or of standard input for `-`. Emergency keys come before recovery
/// keys, which decrypt nothing.
pub(super) fn read(path: &str) -> Result<KeyLines, String> {
    let text = if path == "-" { pairs::read_stdin() } else { pairs::read_file(path) };
    let text = Secret::new(text.map_err(|why| format!("-keys-file: {why}"))?);
    Ok(key_file::parse(text.expose()).into_iter().next().unwrap_or_default())
}
