//! Tells the user what to do after a response with status 403.
//!
//! Many commands recover from such a response, or add their own remedy. So the session only records
//! the denial. The hint appears if the command's error message ends with that denial.

use std::cell::Cell;

use client::{ApiRequest, Method, Reply, StatusCode};
use terminal::{
    failure::Failure,
    flags::FlagValues,
    pasted,
    show::text::{printable, shell_word},
};

use super::Session;

/// Flags that `policy explain` needs for the same server and decision. None has a secret value.
const REPEATED_FLAGS: [&str; 10] = [
    "address",
    "agent-address",
    "ca-cert",
    "ca-path",
    "client-cert",
    "client-key",
    "namespace",
    "tls-server-name",
    "tls-skip-verify",
    "wrap-ttl",
];
const INVALID_TOKEN: &str =
    "The token may be mistyped, expired or revoked, or belong to another server.";
const NO_TOKEN: &str = "The request had no token. Run \"strongroom login\", or set VAULT_TOKEN.";
const FAILED_LOGIN: &str = "Check the credentials, the namespace and the auth method's path. The \
    user may also be locked out, or restricted to other CIDRs.";
const NO_MOUNT: &str = "No secrets engine is enabled at this path, or the token has no access to \
    it. To check the token's policies, run:";
const BY_POLICY: &str = "To see why the token's policies deny this request, run:";
const BY_POLICY_WITH_DATA: &str = "To see why the token's policies deny this request, run this \
    command. If a policy restricts parameters, add the request's K=V data.";

thread_local! {
    /// The error message of the last denied request, and its hint.
    static LAST: Cell<Option<(String, Hint)>> = const { Cell::new(None) };
}

enum Hint {
    Text(String),
    Explain { lead: &'static str, operation: &'static str, path: String },
}

impl Session {
    /// Records a response for [`with_hint`] if it has status 403.
    pub(super) fn note_denial(&self, request: &ApiRequest, reply: &client::Result<Reply>) {
        if let Ok(reply) = reply
            && reply.status == StatusCode::FORBIDDEN
            && let Err(error) = reply.clone().check()
        {
            let hint = self.hint(request, &error.errors().concat());
            LAST.set(hint.map(|hint| (error.to_string(), hint)));
        }
    }

    /// Returns the hint for the server's message, or `None` if the message names its own cause.
    fn hint(&self, request: &ApiRequest, message: &str) -> Option<Hint> {
        if message.contains("* invalid token") {
            let has_variable = pasted::variable("TOKEN").is_some_and(|token| !token.is_empty());
            let remedy = match (self.has_default_token, has_variable) {
                (false, _) => "Get a new token.",
                (true, false) => "Run \"strongroom login\".",
                (true, true) => "Replace the token in the environment, or unset it and log in.",
            };
            return Some(Hint::Text(format!("{INVALID_TOKEN} {remedy}")));
        }
        // Only a denial by policies has the form of a list.
        let is_bare = message == "permission denied";
        if is_bare && request.path.split('/').skip_while(|it| *it != "auth").any(|it| it == "login")
        {
            return Some(Hint::Text(FAILED_LOGIN.to_owned()));
        }
        if !self.has_default_token {
            return None;
        }
        if is_bare && self.client.settings().token.is_none() {
            return Some(Hint::Text(NO_TOKEN.to_owned()));
        }
        let (lead, path) = match request.path.strip_prefix("sys/internal/ui/mounts/") {
            Some(path) if message.starts_with("preflight") => (NO_MOUNT, path),
            _ if !message.trim_end().ends_with("* permission denied") => return None,
            _ if request.body.is_some() => (BY_POLICY_WITH_DATA, request.path.as_str()),
            _ => (BY_POLICY, request.path.as_str()),
        };
        Some(Hint::Explain { lead, operation: operation(request), path: path.to_owned() })
    }
}

/// Returns the operation of a request, as `policy explain` names it.
pub(super) fn operation(request: &ApiRequest) -> &'static str {
    let has = |name: &str| request.query.iter().any(|(key, _)| key == name);
    match request.method {
        Method::GET if has("list") => "list",
        Method::GET if has("scan") => "scan",
        Method::PUT | Method::POST => "write",
        Method::PATCH => "patch",
        Method::DELETE => "delete",
        _ => "read",
    }
}

/// Appends the hint to the failure of a command that a denial has ended.
pub(crate) fn with_hint(failure: Failure, flags: &FlagValues) -> Failure {
    let (Some(text), Some((error, hint))) = (failure.text(), LAST.take()) else {
        return failure;
    };
    if !text.trim_end().ends_with(error.trim_end()) {
        return failure;
    }
    let hint = match hint {
        Hint::Text(hint) => hint,
        Hint::Explain { lead, operation, path } => {
            let flag = |name: &str| Some(format!(" -{name}={}", shell_word(flags.text(name)?)));
            let options: String = REPEATED_FLAGS.into_iter().filter_map(flag).collect();
            let words = printable(&format!("{options} {operation} {}", shell_word(&path)));
            format!("{lead}\n\n    strongroom policy explain{words}")
        }
    };
    let text = format!("{}\n\n{hint}", text.trim_end());
    // The `pki` commands report a failed request with the exit code of a local failure.
    if matches!(failure, Failure::Local(_)) { Failure::Local(text) } else { Failure::Remote(text) }
}
