//! Keeps a command for the folder `shop/` from changing the secret `shop`.
//!
//! Like Vault's CLI, commands remove a trailing slash from their path. That is harmless only if no
//! secret has the remaining name.

use client::{ApiRequest, Reply};
use serde_json::Value;
use terminal::{
    api_path,
    args::Args,
    failure::{Failure, Outcome},
    out,
    show::text::shell_word,
};

use super::{SecretPath, below};
use crate::session::Session;

/// Types of the mounts that store secrets in folders.
pub(crate) const KV_TYPES: [&str; 4] = ["kv", "generic", "cubbyhole", "ns_cubbyhole"];

impl SecretPath {
    /// Works like [`find`](Self::find), for a command that deletes or overwrites the secret.
    pub(super) fn find_to_change(args: &Args, session: &Session) -> Outcome<Self> {
        let path = Self::find(args, session)?;
        if api_path::is_folder(args.argument(0)) {
            path.check_absent(session)?;
        }
        Ok(path)
    }

    /// Fails unless the server confirms that no secret has the name of this folder.
    fn check_absent(&self, session: &Session) -> Outcome {
        let exists = |kind: &str| {
            let reply = session.send_preview(&ApiRequest::get(self.api(kind)));
            reply.and_then(Reply::found).ok().map(|found| found.is_some())
        };
        let name = self.shown();
        let name = name.trim_matches('/');
        if self.rest.is_empty() || exists("metadata").or_else(|| exists("data")) == Some(false) {
            out::warning(&format!(
                "WARNING! The trailing slash is ignored. This command changes no secret in the \
                 folder {name}/."
            ));
            return Ok(());
        }
        Err(Failure::Local(format!(
            "{name}/ is a folder, but this command would change the secret {name}. Nothing was \
             changed.\nIf you mean that secret, remove the trailing slash. Otherwise, run the \
             command for each secret in the folder. To list them, run:\n\n    strongroom kv scan {}",
            shell_word(name)
        )))
    }
}

/// Makes the same check for `write`, `patch` and `delete`, whose first argument is any API path.
pub(crate) fn check_api_path(args: &Args, session: &Session) -> Outcome {
    if !api_path::is_folder(args.argument(0)) {
        return Ok(());
    }
    let path = api_path::clean(&args.path(0))?;
    // If the lookup fails, the command's own request reports the cause.
    let lookup = ApiRequest::get(format!("sys/internal/ui/mounts/{path}"));
    let reply = session.send_preparatory(&lookup).ok();
    let data = reply.as_ref().and_then(Reply::data).unwrap_or(&Value::Null);
    let field = |pointer: &str| data.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
    if !KV_TYPES.contains(&field("/type")) {
        return Ok(());
    }
    let (mount, versioned) = (field("/path").trim_matches('/'), field("/options/version") == "2");
    let rest = below(&path, mount);
    let rest = match rest.split_once('/') {
        _ if !versioned => rest,
        Some(("data" | "metadata" | "delete" | "destroy", name)) => name,
        _ => return Ok(()),
    };
    SecretPath { mount: mount.to_owned(), rest: rest.to_owned(), versioned }.check_absent(session)
}
