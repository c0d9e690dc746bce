//! Keeps a command for the folder `shop/` from deleting the secret `shop`.
//!
//! Like Vault's CLI, commands remove a trailing slash from their path. A write can only mean one
//! secret, so it gets a warning. A deletion may mean the folder, so it is rejected.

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

/// The effect of a command on its secret.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Effect {
    Write,
    Delete,
}

impl SecretPath {
    /// Works like [`find`](Self::find), for a command that changes the secret.
    pub(super) fn find_to(effect: Effect, args: &Args, session: &Session) -> Outcome<Self> {
        let path = Self::find(args, session)?;
        if looks_like_folder(args) {
            path.warn_or_reject(effect)?;
        }
        Ok(path)
    }

    fn warn_or_reject(&self, effect: Effect) -> Outcome {
        // The root of a mount is not a secret.
        if self.rest.is_empty() {
            return Ok(());
        }
        let name = self.shown();
        let name = name.trim_matches('/');
        if effect == Effect::Write {
            out::warning(&format!(
                "WARNING! The trailing slash is ignored. This command applies to the secret {name}."
            ));
            return Ok(());
        }
        Err(Failure::Local(format!(
            "{name}/ is a folder path, but this command applies to one secret. Nothing was deleted.\n\
             If you mean the secret {name}, remove the trailing slash. Otherwise, run the command \
             for each secret in the folder. To list them, run:\n\n    strongroom kv list {}",
            shell_word(name)
        )))
    }
}

/// Reports whether the first argument ends in `/`, `/.` or `/..`.
fn looks_like_folder(args: &Args) -> bool {
    matches!(args.name(0).rsplit_once('/'), Some((_, "" | "." | "..")))
}

/// Checks the first argument of `write`, `patch` and `delete`, which can be any API path.
pub(crate) fn check_api_path(effect: Effect, args: &Args, session: &Session) -> Outcome {
    if !looks_like_folder(args) {
        return Ok(());
    }
    let path = api_path::clean(&args.path(0))?;
    // The lookup spends no token use. If it fails, the command's own request reports the cause.
    let lookup = ApiRequest::get(format!("sys/internal/ui/mounts/{path}"));
    let reply = session.send_preparatory(&lookup).ok();
    let data = reply.as_ref().and_then(Reply::data).unwrap_or(&Value::Null);
    let field = |pointer: &str| data.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
    if !KV_TYPES.contains(&field("/type")) {
        return Ok(());
    }
    let (mount, versioned) = (field("/path").trim_matches('/'), field("/options/version") == "2");
    let rest = below(&path, mount);
    let (rest, effect) = match rest.split_once('/') {
        _ if !versioned => (rest, effect),
        Some(("data" | "metadata" | "undelete", name)) => (name, effect),
        Some(("delete" | "destroy", name)) => (name, Effect::Delete),
        _ => return Ok(()),
    };
    SecretPath { mount: mount.to_owned(), rest: rest.to_owned(), versioned }.warn_or_reject(effect)
}
