//! Reads PGP public keys from files.

#[cfg(test)]
mod tests;

use base64::{Engine, prelude::BASE64_STANDARD};

use crate::{
    failure::{Failure, Outcome},
    pairs,
};

/// Reads a PGP key from a file, in any of its usual forms. Returns it in base64 without the armor,
/// as the server expects it.
pub fn read(path: &str) -> Outcome<String> {
    if path.starts_with("keybase:") {
        return Err(Failure::Local(format!(
            "Cannot get the PGP key {path}: keys from keybase.io are not supported. Save the \
             public key in a file, and give the name of the file."
        )));
    }

    let path = path.trim_start_matches('@');
    let key = pairs::file_bytes(path)
        .map_err(|why| Failure::Local(format!("Error reading PGP key: {why}")))?;
    // A text file is converted to UTF-8. A file that is no text stays as it is.
    let key = plugin_api::text::decode(&key)
        .map_or_else(|_| key.clone(), |text| text.as_bytes().to_vec());

    // The first bit of a binary key is set. A text begins with an ASCII character.
    if key.first().is_some_and(|first| !first.is_ascii()) {
        return Ok(BASE64_STANDARD.encode(key));
    }
    Ok(without_armor(&String::from_utf8_lossy(&key)))
}

/// Returns the base64 of a key without the ASCII armor and without white space.
fn without_armor(text: &str) -> String {
    let text = text.trim();
    if !text.starts_with("-----BEGIN PGP") {
        return text.split_whitespace().collect();
    }
    // An empty line ends the headers, and the line with the checksum begins with an equals sign.
    let body = text.lines().map(str::trim).skip_while(|line| !line.is_empty());
    body.take_while(|line| !line.starts_with('=') && !line.starts_with("-----END")).collect()
}

/// Reads the keys in the files that a flag lists.
///
/// An empty flag is an error. Otherwise an unset shell variable would make the command print the
/// unseal keys unencrypted.
pub fn of_flag(flags: &crate::flags::FlagValues, name: &str) -> Outcome<Vec<String>> {
    let paths = flags.list(name);
    if flags.has(name) && paths.is_empty() {
        return Err(Failure::Local(format!("-{name} is empty; name files, or leave the flag out")));
    }
    paths.into_iter().map(read).collect()
}
