//! The token file, in which `login` stores the token for later commands.
//!
//! The path is `~/.vault-token`, like that of Vault and OpenBao, or the value of
//! `STRONGROOM_TOKEN_PATH` (`BAO_`, `VAULT_`). Only the owner can read the file. If the user has
//! configured a [`TokenHelper`], it replaces the file.

use std::{env, fs, io, path::PathBuf};

use atomic_file::{DirectorySync, Draft};
use client::{ClientSettings, Token};
use terminal::{Failure, Outcome, out, pairs, pasted};

use crate::token_helper::{TOKEN_BYTES_MAX, TokenHelper};

/// Returns the stored token for a server, if there is one.
pub(crate) fn load(server: &ClientSettings) -> Outcome<Option<Token>> {
    let token = match TokenHelper::configured() {
        Ok(Some(helper)) => helper.get(server),
        Ok(None) => read(),
        Err(problem) => {
            // This is no error, because `CONFIG_PATH` may name a server's configuration that only
            // the server's user can read.
            out::warning(&format!("WARNING! Cannot look for a token helper: {problem}"));
            read()
        }
    };
    token.map_err(|problem| Failure::Local(format!("Error getting token: {problem}")))
}

/// Reports whether another program may find a stored token. Runs no token helper.
pub(crate) fn may_exist() -> bool {
    [path(), default_path()].iter().flatten().any(|file| file.exists())
        || !matches!(TokenHelper::configured(), Ok(None))
}

/// Stores the token for a server, for later commands. Unlike [`load`], fails if the helper's
/// configuration cannot be read, because the user may not want the token in a file.
pub(crate) fn store(server: &ClientSettings, token: &Token) -> Outcome {
    let stored = TokenHelper::configured().and_then(|helper| match helper {
        Some(helper) => helper.store(server, token),
        None => write(token),
    });
    stored.map_err(|problem| Failure::Local(format!("Error storing token: {problem}")))
}

fn write(token: &Token) -> Result<(), String> {
    let path = path().ok_or("there is no home directory; set STRONGROOM_TOKEN_PATH")?;
    Draft::beside(&path)
        .and_then(|draft| draft.with_content(token.expose().as_bytes()))
        .and_then(|draft| draft.with_sync(DirectorySync::BestEffort).commit(&path))
        .map_err(|error| format!("write {}: {}", path.display(), pairs::cause(&error)))
}

fn read() -> Result<Option<Token>, String> {
    let Some(path) = path() else { return Ok(None) };
    match fs::metadata(&path) {
        Ok(found) if found.len() > TOKEN_BYTES_MAX => {
            return Err(format!("{} is too large", path.display()));
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Ok(_) | Err(_) => {}
    }
    Ok(Token::parse(pasted::clean(&pairs::read_file(&path.to_string_lossy())?)))
}

fn path() -> Option<PathBuf> {
    if let Some(path) = pasted::variable("TOKEN_PATH").filter(|path| !path.is_empty()) {
        return Some(PathBuf::from(path));
    }
    default_path()
}

fn default_path() -> Option<PathBuf> {
    env::home_dir()
        .filter(|home| !home.as_os_str().is_empty())
        .map(|home| home.join(".vault-token"))
}
