//! Tells the user what to do after status 403, status 404 for a namespace or mount, or a large
//! request that is cut off.
//!
//! Many commands recover from such a response, or add their own remedy. So the session only records
//! the denial. The hint appears if the command's error message ends with that denial.

use std::cell::Cell;

use client::{ApiRequest, Method, Reason, Reply, StatusCode, TransportKind};
use terminal::{
    Failure, FlagValues, pasted,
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
const INVALID_TOKEN: &str = "If the token belongs to another namespace, set -namespace or \
    VAULT_NAMESPACE. Otherwise, it may be mistyped, expired or revoked, or belong to another server.";
const NO_TOKEN: &str = "The request had no token. Run \"strongroom login\", or set VAULT_TOKEN.";
const FAILED_LOGIN: &str = "Check the credentials, the namespace and the auth method's path. The \
    user may also be locked out, or restricted to other CIDRs.";
const NO_MOUNT: &str = "No secrets engine is enabled at this path, or the token has no access to \
    it. To check the token's policies";
const BY_POLICY: &str = "To see why the token's policies deny this request";
const ADD_DATA: &str = ". If a policy restricts parameters, add the request's K=V data.";
const NOT_EXPLAINED: &str = "This token cannot get the explanation. Possible causes:

  - Its policies do not allow it. The default policy lets a token explain only its own requests.
  - Its entity is disabled or deleted, so its policies grant nothing.
  - A change of its entity, aliases or groups has ended it. Log in again.
  - It belongs to a parent namespace. Run the command there, with a path such as team/secret/data/app.

An administrator can run the command instead, in the token's namespace. To explain this token's \
requests, they add -accessor=ACCESSOR, -entity=NAME or -policy=NAME.";

/// A smaller body fits into the socket's buffer, so the client can read the server's rejection.
const LARGE_BODY_BYTES: usize = 64 << 10;

thread_local! {
    /// The text with which the command's error message must end, and the hint for that error.
    static LAST_HINT: Cell<Option<(String, Hint)>> = const { Cell::new(None) };
}

/// Advice that follows an error message.
enum Hint {
    Text(String),
    /// A `policy explain` command for the denied request, after the sentence `lead`.
    Explain {
        lead: String,
        operation: &'static str,
        path: String,
    },
}

impl Session {
    /// Records a hint for [`with_hint`] if the response has status 403 or 404, or if the connection
    /// closed during a large request.
    pub(super) fn note_denial(&self, request: &ApiRequest, reply: &client::Result<Reply>) {
        super::cause::record(reply);

        if let Err(error) = reply
            && error.transport_kind() == Some(TransportKind::Closed)
        {
            note_large_body(request, error);
        }

        if let Ok(reply) = reply
            && [StatusCode::FORBIDDEN, StatusCode::NOT_FOUND].contains(&reply.status)
            && let Err(error) = reply.clone().check()
        {
            let reason = error.reason();
            if reply.status == StatusCode::FORBIDDEN {
                LAST_HINT.set(self.hint(request, reason).map(|hint| (error.to_string(), hint)));
            } else if request.method == Method::GET {
                self.note_missing(&request.path, reason);
            }
        }
    }

    /// Records the cause of a read's status 404, which commands report as a missing value.
    fn note_missing(&self, path: &str, reason: Reason) {
        let namespace = &self.client.settings().namespace;
        if reason == Reason::NamespaceNotFound && !namespace.is_empty() {
            let hint = format!(
                "The namespace {namespace:?} does not exist. Check -namespace and VAULT_NAMESPACE."
            );
            // Every request fails in a missing namespace, so this hint fits any error message.
            LAST_HINT.set(Some((String::new(), Hint::Text(hint))));
        } else if reason == Reason::MountNotFound {
            let hint = "No secrets engine or auth method is enabled at this path.".to_owned();
            LAST_HINT.set(Some((path.trim_end_matches('/').to_owned(), Hint::Text(hint))));
        }
    }

    /// Returns the hint for the server's error code, or `None` if the message names its own cause.
    fn hint(&self, request: &ApiRequest, reason: Reason) -> Option<Hint> {
        let has_variable = pasted::variable("TOKEN").is_some_and(|token| !token.is_empty());
        if reason == Reason::InvalidToken {
            let remedy = match (self.has_default_token, has_variable) {
                (false, _) => "Get a new token.",
                (true, false) => "Run \"strongroom login\".",
                (true, true) => "Replace the token in the environment, or unset it and log in.",
            };
            return Some(Hint::Text(format!("{INVALID_TOKEN} {remedy}")));
        }

        let is_anonymous = reason == Reason::Unauthenticated;
        if is_anonymous
            && request.path.split('/').skip_while(|it| *it != "auth").any(|it| it == "login")
        {
            return Some(Hint::Text(FAILED_LOGIN.to_owned()));
        }

        // The remaining hints assume that the user's next command has the same token and server.
        if !self.has_default_token {
            return None;
        }
        if is_anonymous && self.client.settings().token.is_none() {
            return Some(Hint::Text(NO_TOKEN.to_owned()));
        }
        if matches!(request.path.as_str(), "sys/policies/explain" | "sys/policies/who-can") {
            return Some(Hint::Text(NOT_EXPLAINED.to_owned()));
        }

        let (purpose, path) = match request.path.strip_prefix("sys/internal/ui/mounts/") {
            Some(path) if reason == Reason::MountNotVisible => (NO_MOUNT, path),
            _ if reason != Reason::DeniedByPolicy => return None,
            _ => (BY_POLICY, request.path.as_str()),
        };

        // The user may have set the token variable for only this command, so the hint asks for the
        // same token.
        let token = if has_variable { " with the same token" } else { "" };
        let end = if request.body.is_some() { ADD_DATA } else { ":" };
        let lead = format!("{purpose}, run this command{token}{end}");
        Some(Hint::Explain { lead, operation: operation(request), path: path.to_owned() })
    }
}

/// Records the likely cause of a connection that closes during a large request.
fn note_large_body(request: &ApiRequest, error: &client::Error) {
    let size = request.body.as_ref().map_or(0, |body| body.to_string().len());
    if size >= LARGE_BODY_BYTES {
        let hint = format!(
            "The request body has {size} bytes, which may be too large for the server or a \
             proxy (status 413). Check that you gave the right file, or send less data. If \
             the server stopped instead, it may have applied the request."
        );
        LAST_HINT.set(Some((error.to_string(), Hint::Text(hint))));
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
    let (Some(text), Some((error, hint))) = (failure.text(), LAST_HINT.take()) else {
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
