//! Keeps a command for the folder `shop/` from changing the secret `shop`.
//!
//! Like Vault's CLI, commands remove a trailing slash from their path. A write with such a path may
//! lack the name of its secret, as with an empty shell variable, so the command fails.
//!
//! A deletion with such a path may mean the folder, so the request is never sent. If the token can
//! see that no secret has that name, the command warns and succeeds. Otherwise it fails.

use client::{ApiRequest, Reply, StatusCode};
use serde_json::Value;
use terminal::{Args, Failure, Outcome, api_path, out, show::text::shell_word};

use super::{SecretPath, below};
use crate::{commands::generic, session::Session};

/// Types of the mounts that store secrets in folders.
pub(crate) const KV_TYPES: [&str; 4] = ["kv", "generic", "cubbyhole", "ns_cubbyhole"];

const CONTEXT: &str = "Error looking for the secret";

/// The effect of a command on its secret.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Effect<'a> {
    Write,
    /// A deletion through this endpoint of KV version 2, such as `metadata`.
    Delete(&'a str),
}

impl SecretPath {
    /// Works like [`find`](Self::find), for a command that changes the secret.
    pub(super) fn find_to(effect: Effect<'_>, args: &Args, session: &Session) -> Outcome<Self> {
        let path = Self::find(args, session)?;
        if looks_like_folder(args) {
            path.check_trailing_slash(effect, args, session)?;
        }
        Ok(path)
    }

    /// Handles a path that ended in a slash: ends the command, unless the path is no secret.
    fn check_trailing_slash(&self, effect: Effect<'_>, args: &Args, session: &Session) -> Outcome {
        match effect {
            // The root of a mount is not a secret.
            _ if self.rest.is_empty() => {}
            Effect::Write => {
                let name = self.shown();
                let name = name.trim_matches('/');
                return Err(Failure::Local(format!(
                    "{name}/ is a folder path, but this command applies to one secret. Nothing was \
                     written.\nIf you mean the secret {name}, remove the trailing slash. Otherwise, \
                     add the name of a secret."
                )));
            }
            // The command itself rejects an endpoint that the mount lacks.
            Effect::Delete(endpoint) if !self.versioned && endpoint != "data" => {}
            Effect::Delete(endpoint) => return self.skip_deletion(endpoint, args, session),
        }
        Ok(())
    }

    /// Ends the command without deleting anything. Always returns an error, which has the exit code
    /// 0 if the secret certainly does not exist.
    fn skip_deletion(&self, endpoint: &str, args: &Args, session: &Session) -> Outcome {
        session.refuse_printing("A deletion with a trailing slash")?;

        let name = self.shown();
        let name = name.trim_matches('/');
        let explanation = format!(
            "{name}/ is a folder path, but this command applies to one secret. Nothing was deleted.\n\
             If you mean the secret {name}, remove the trailing slash. Otherwise, run the command \
             for each secret in the folder. To list them, run:\n\n    strongroom kv list {}",
            shell_word(name)
        );
        if self.may_exist(session)? {
            return Err(Failure::Local(explanation));
        }

        // The success line is the one that the command prints otherwise. These two endpoints take
        // writes.
        let message = match endpoint {
            "delete" | "destroy" => generic::WRITTEN,
            _ => generic::DELETED,
        };

        out::warning(&format!("WARNING! {explanation}"));
        generic::print_success(args, message, &self.api(endpoint));
        Err(Failure::Exit(0))
    }

    /// Returns `false` only if the secret certainly does not exist.
    ///
    /// Tries the listing of the parent folder, the metadata, and then the data, until the token may
    /// read one of them. The requests spend no use of a use-limited token.
    fn may_exist(&self, session: &Session) -> Outcome<bool> {
        let metadata = self.api("metadata");
        let (parent, name) = metadata.rsplit_once('/').unwrap_or_default();
        if let Some(listing) = session.preview_data(CONTEXT, &ApiRequest::list(parent))? {
            let keys = listing.get("keys").and_then(Value::as_array);
            return Ok(keys.into_iter().flatten().any(|key| key == name));
        }

        for path in [metadata, self.api("data")] {
            if let Some(data) = session.preview_data(CONTEXT, &ApiRequest::get(path))? {
                return Ok(!data.is_null());
            }
        }
        Ok(true)
    }
}

/// Reports whether the first argument ends in `/`, `/.` or `/..`.
fn looks_like_folder(args: &Args) -> bool {
    matches!(args.name(0).rsplit_once('/'), Some((_, "" | "." | "..")))
}

/// Applies the rule of this module to `write`, `patch` and `delete`, whose argument can be any API
/// path. Does nothing unless the path ends in a slash and lies in a KV mount.
pub(crate) fn check_api_path(effect: Effect<'_>, args: &Args, session: &Session) -> Outcome {
    if !looks_like_folder(args) {
        return Ok(());
    }

    let path = api_path::clean(&args.path(0))?;
    // Some of these endpoints also work on a server that cannot look up mounts.
    if path.starts_with("sys/") {
        return Ok(());
    }

    // The lookup spends no token use. It is denied for a mount that the token cannot change either.
    let lookup = ApiRequest::get(format!("sys/internal/ui/mounts/{path}"));
    let reply = match session.send_preparatory(&lookup).and_then(Reply::found) {
        Ok(reply) => reply,
        Err(error) if error.status() == Some(StatusCode::FORBIDDEN) => None,
        Err(_) if args.prints_requests() => None,
        Err(error) => {
            let context = "Error looking up the mount of a path with a trailing slash";
            return Err(Failure::request(context, &error));
        }
    };

    let data = reply.as_ref().and_then(Reply::data).unwrap_or(&Value::Null);
    let field = |pointer: &str| data.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
    if !KV_TYPES.contains(&field("/type")) {
        return Ok(());
    }

    let mount = field("/path").trim_matches('/');
    let versioned = field("/options/version") == "2";
    let rest = below(&path, mount);
    // In KV version 2, the first segment is the endpoint. A write to `delete` or `destroy` is a
    // deletion too.
    let (rest, effect) = match rest.split_once('/') {
        _ if !versioned => (rest, effect),
        Some(("data" | "metadata" | "undelete", name)) if effect == Effect::Write => (name, effect),
        Some((endpoint @ ("data" | "metadata" | "delete" | "destroy"), name)) => {
            (name, Effect::Delete(endpoint))
        }
        _ => return Ok(()),
    };
    SecretPath {
        mount: mount.to_owned(),
        rest: rest.to_owned(),
        versioned,
        has_other_engine: false,
    }
    .check_trailing_slash(effect, args, session)
}
