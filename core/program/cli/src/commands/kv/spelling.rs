//! Warns when a command gets the wrong one of the two spellings of a path in KV version 2.
//!
//! The checks use only the mount lookup, which needs no policy and spends no use of a token. The
//! lookup fails for a mount that the token may not see, and the command then prints no warning.

use policy::kv_path::{self, ApiPath};
use terminal::{
    out,
    show::text::{printable, shell_word},
};

use super::SecretPath;
use crate::session::Session;

impl SecretPath {
    /// Warns if a `kv` command got an API path, to which it adds a second endpoint.
    pub(super) fn warn_if_api_path(&self) {
        let folder = format!("{}/", self.rest);
        let Some(ApiPath { endpoint, secret }) = ApiPath::parse(&folder) else { return };
        if !self.versioned {
            return;
        }

        let mount = &self.mount;
        let meant = shell_word(&format!("{mount}/{}", secret.trim_end_matches('/')));
        out::warning(&printable(&format!(
            "WARNING! This command adds data/ or metadata/ itself, so it takes \"{endpoint}\" in \
             {mount}/{rest} as a name. Did you mean {meant}? If not, write -mount={flag} {name} \
             to hide this warning. All paths are then relative to the mount.",
            rest = self.rest,
            flag = shell_word(mount),
            name = shell_word(&self.rest),
        )));
    }
}

/// Works like [`SecretPath::warn_if_api_path`], for a command that needs no mount lookup otherwise.
pub(super) fn warn_if_api_path(name: &str, session: &Session) {
    if may_be_api_path(name)
        && let Ok(path) = SecretPath::look_up(None, name, session)
    {
        path.warn_if_api_path();
    }
}

/// Warns if a command that takes an API path got the spelling of the `kv` commands.
pub(crate) fn warn_unless_api_path(name: &str, session: &Session) {
    if let Ok(path) = SecretPath::look_up(None, name, session)
        && path.versioned
        && kv_path::lacks_endpoint(&path.rest)
    {
        let endpoint = if name.ends_with('/') { "metadata" } else { "data" };
        let slash = if name.ends_with('/') { "/" } else { "" };
        let meant = shell_word(&format!("{}{slash}", path.api(endpoint)));

        out::warning(&format!(
            "WARNING! This result applies to no secret, because the mount has KV version 2. Run \
             the command with the API path {}.",
            printable(&meant)
        ));
    }
}

/// Reports whether a path has an endpoint at any place where its mount could end.
fn may_be_api_path(name: &str) -> bool {
    name.split('/').skip(1).any(|segment| !kv_path::lacks_endpoint(segment))
}
