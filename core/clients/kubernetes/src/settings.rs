//! The address of an API server and the credentials for it.

use std::{
    fmt::Display,
    io,
    path::{Path, PathBuf},
};

use http::HeaderValue;
use outbound::Proxies;
use plugin_api::{Error, Result, Secret, text};
use tls::{Identity, Trust};
use watched::{Files, Watched};

/// Maximum size of a kubeconfig file, a token, a certificate or a key.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// Function that returns an environment variable by its name.
pub type Environment<'e> = &'e dyn Fn(&str) -> Option<String>;

/// Everything that a client needs to call an API server.
#[derive(Clone)]
pub(crate) struct Settings {
    /// URL of the API server, without a slash at its end.
    pub(crate) server: String,
    pub(crate) trust: Trust,
    /// Whether `trust` has the system's authorities, because the settings name none.
    pub(crate) trusts_system: bool,
    pub(crate) identity: Option<Identity>,
    pub(crate) token: Option<Token>,
    /// The proxy that replaces those of the environment.
    pub(crate) proxy: Option<Proxies>,
    pub(crate) namespace: Option<String>,
}

/// The header `Authorization`. An unusable token file fails the requests, and not the start.
pub(crate) type Token = Watched<Result<HeaderValue>>;

/// Reads a token file, and again after each change. A failed first read becomes the value, and a
/// failed reload keeps the previous token. Blocks the thread.
pub(crate) fn watch_token(path: PathBuf) -> Result<Token> {
    Watched::new(move |files| match read_token(files, &path) {
        Err(error) if files.is_reload() => Err(error),
        result => Ok(result),
    })
}

fn read_token(files: &mut Files, path: &Path) -> Result<HeaderValue> {
    bearer(read_text(files, path, "token")?.expose().as_bytes()).ok_or_else(|| {
        Error::config(format!("{} must contain a token in one line", path.display()))
    })
}

/// Returns the header `Authorization` for a token, or `None` if the token is empty or malformed.
pub(crate) fn bearer(token: &[u8]) -> Option<HeaderValue> {
    let token = Some(token.trim_ascii()).filter(|token| !token.is_empty())?;
    let mut header = HeaderValue::from_bytes(&[b"Bearer ", token].concat()).ok()?;
    header.set_sensitive(true);
    Some(header)
}

/// Reads a text file like [`read`], and decodes it.
pub(crate) fn read_text(files: &mut Files, path: &Path, what: &str) -> Result<Secret<String>> {
    let content = read(files, path, what)?;
    let decoded = text::decode(content.expose()).map_err(|error| unreadable(path, what, error))?;
    Ok(Secret::new(decoded.into_owned()))
}

/// Reads a file. `what` names its content in errors. Blocks the thread.
pub(crate) fn read(files: &mut Files, path: &Path, what: &str) -> Result<Secret<Vec<u8>>> {
    let content = files.read(path, FILE_BYTES_MAX).map_err(|error| match error.kind() {
        io::ErrorKind::FileTooLarge => {
            unreadable(path, what, format!("the file has more than {FILE_BYTES_MAX} bytes"))
        }
        kind => unreadable(path, what, kind),
    })?;
    Ok(Secret::new(content.to_vec()))
}

fn unreadable(path: &Path, what: &str, cause: impl Display) -> Error {
    Error::config(format!("cannot read the {what} in {}: {cause}", path.display()))
}
