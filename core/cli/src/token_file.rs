//! The token file, in which `login` stores the token for later commands.
//!
//! The path is `~/.vault-token`, like that of Vault and OpenBao, or the value of
//! `STRONGROOM_TOKEN_PATH` (`BAO_`, `VAULT_`). Only the owner can read the file.

use std::{
    env, fs,
    io::{self, Write},
    path::{Path, PathBuf},
};

use client::Token;
use tempfile::NamedTempFile;

use crate::{
    failure::{Failure, Outcome},
    pairs,
};

/// Maximum size of a token file.
const TOKEN_BYTES_MAX: u64 = 64 << 10;

/// Returns the token from the user's token file, if there is one.
pub(crate) fn load() -> Outcome<Option<Token>> {
    let Some(path) = path() else { return Ok(None) };
    let failed = |error: &io::Error| {
        let text = format!("Error getting token: read {}: {}", path.display(), pairs::cause(error));
        Failure::Local(text)
    };
    match fs::metadata(&path) {
        Ok(found) if found.len() > TOKEN_BYTES_MAX => {
            let text = format!("Error getting token: {} is too large", path.display());
            return Err(Failure::Local(text));
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(failed(&error)),
        Ok(_) => {}
    }
    let text = fs::read_to_string(&path).map_err(|error| failed(&error))?;
    Ok(Token::parse(&text))
}

/// Stores a token for later commands.
pub(crate) fn store(token: &Token) -> Outcome {
    let Some(path) = path() else {
        let text = "Error storing token: there is no home directory; set STRONGROOM_TOKEN_PATH";
        return Err(Failure::local(text));
    };
    write(&path, token).map_err(|error| {
        let cause = pairs::cause(&error);
        Failure::local(format!("Error storing token: write {}: {cause}", path.display()))
    })
}

fn write(path: &Path, token: &Token) -> io::Result<()> {
    // Other processes never see a part of the token, because the file is renamed when it is
    // complete. A temporary file has the mode 0600.
    let mut file = NamedTempFile::new_in(path.parent().unwrap_or(path))?;
    file.write_all(token.expose().as_bytes())?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    Ok(())
}

fn path() -> Option<PathBuf> {
    if let Some(path) = client::settings::variable("TOKEN_PATH").filter(|path| !path.is_empty()) {
        return Some(PathBuf::from(path));
    }
    env::home_dir()
        .filter(|home| !home.as_os_str().is_empty())
        .map(|home| home.join(".vault-token"))
}
