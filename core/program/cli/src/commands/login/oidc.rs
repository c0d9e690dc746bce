//! `login -method=oidc`: a login with a browser.
//!
//! The command gets the provider's URL from the server, and opens it in a browser. After the user
//! has logged in, the provider redirects the browser to a local [`Listener`]. The command passes
//! the parameters of that redirect to the server, which returns the token.

mod listener;

use std::{
    process::{Command, Stdio},
    time::Duration,
};

use client::{ApiRequest, Reply};
use serde_json::{Map, Value, json};
use terminal::{Failure, Outcome, out, show::Secret, warnings};
use url::Url;

use self::listener::{Listener, Redirect};
use super::{Method, attempt::Attempt};

pub(super) const METHOD: Method = Method {
    name: "oidc",
    help: "Logs in in a browser through an OIDC provider.\n\n    \
           $ strongroom login -method=oidc role=engineering\n\n\
           The role must allow the redirect URI http://localhost:8250/oidc/callback.\n\n\
           role=<string>\n    The role. The default is the mount's default_role.\n\n\
           listenaddress=<string>\n    The address at which the command waits for the browser. \
           The default is localhost.\n\n\
           port=<int>\n    The port at that address. The default is 8250, and 0 selects a free one.\n\n\
           callbackmethod=<string>, callbackhost=<string>, callbackport=<int>\n    The parts of \
           the redirect URI. The defaults are http, localhost and the value of port.\n\n\
           skip_browser=<bool>\n    Only print the URL.\n\n\
           abort_on_error=<bool>\n    Fail if no browser can be started.",
    login,
};

const CONTEXT: &str = "Error authenticating";
/// Time for which the command waits for the browser. The server keeps a login equally long.
const WAIT_MAX: Duration = Duration::from_secs(600);
/// Programs that open a URL in the user's browser.
const OPENERS: &[&str] =
    if cfg!(target_os = "macos") { &["open"] } else { &["xdg-open", "x-www-browser", "wslview"] };

/// The user's choices for starting a browser.
struct Browser {
    /// Only print the URL.
    is_skipped: bool,
    /// Fail if no browser can be started.
    is_required: bool,
}

fn login(attempt: &mut Attempt<'_>) -> Outcome<Secret> {
    attempt.session.refuse_printing("login -method=oidc")?;
    let fields = attempt.fields()?;
    let text = |name: &str, default| fields.get(name).and_then(Value::as_str).unwrap_or(default);
    let browser = Browser {
        is_skipped: flag(&fields, "skip_browser")?,
        is_required: flag(&fields, "abort_on_error")?,
    };

    let listener = Listener::bind(text("listenaddress", "localhost"), text("port", "8250"))?;
    let port = listener.port().to_string();
    let scheme = text("callbackmethod", "http");
    let host = text("callbackhost", "localhost");
    let redirect_uri = format!("{scheme}://{host}:{}/oidc/callback", text("callbackport", &port));

    // Both requests to the server carry this nonce, so that only this process can complete the
    // login.
    let nonce = crypto::random::base62(20);
    let url = begin(attempt, text("role", ""), &redirect_uri, &nonce)?;
    show_url(&url, &browser)?;

    let state = url.query_pairs().find(|(name, _)| name == "state").unwrap_or_default().1;
    let timeout =
        || Failure::remote(format!("{CONTEXT}: the browser has not returned in 10 minutes"));
    let redirect = listener.wait(&state, WAIT_MAX).ok_or_else(timeout)?;

    let outcome = complete(attempt, &redirect, &nonce);
    redirect.answer(outcome.is_ok());
    outcome
}

fn flag(fields: &Map<String, Value>, name: &str) -> Outcome<bool> {
    let value = match fields.get(name) {
        Some(Value::String(text)) => hcl::units::boolean(text),
        Some(other) => other.as_bool(),
        None => Some(false),
    };
    value.ok_or_else(|| Failure::Local(format!("{CONTEXT}: {name} must be true or false")))
}

/// Begins the login at the server, and returns the URL of the provider.
fn begin(attempt: &Attempt<'_>, role: &str, redirect_uri: &str, nonce: &str) -> Outcome<Url> {
    let body = json!({"role": role, "redirect_uri": redirect_uri, "client_nonce": nonce});
    let reply = prepare(attempt, "auth_url", body)?;
    let url = reply.data().and_then(|data| Url::parse(data.get("auth_url")?.as_str()?).ok());
    // Another scheme would let the server start any program on this machine.
    url.filter(|url| matches!(url.scheme(), "http" | "https")).ok_or_else(|| {
        warnings::collect(&reply);
        Failure::remote(format!(
            "{CONTEXT}: Unable to authorize role {role:?} with redirect_uri {redirect_uri:?}."
        ))
    })
}

/// Writes to an endpoint below `oidc/`. The response is never wrapped.
fn prepare(attempt: &Attempt<'_>, endpoint: &str, body: Value) -> Outcome<Reply> {
    let request = ApiRequest::put(format!("auth/{}/oidc/{endpoint}", attempt.mount), body);
    attempt.session.prepare(CONTEXT, &request)
}

fn show_url(url: &Url, browser: &Browser) -> Outcome {
    let how = if browser.is_skipped {
        "Open the following link in your browser"
    } else {
        "Launching browser to"
    };
    out::note(&format!("Complete the login via your OIDC provider. {how}:\n\n    {url}\n"));

    if !browser.is_skipped && !OPENERS.iter().any(|program| open_with(program, url)) {
        let text = format!("no browser can be started with {}", OPENERS.join(", "));
        if browser.is_required {
            return Err(Failure::Local(format!("{CONTEXT}: {text}; use skip_browser=true")));
        }
        out::note(&format!("Open the link yourself, because {text}."));
    }

    out::note("Waiting for OIDC authentication to complete...");
    Ok(())
}

/// Starts a program that opens the URL, and reports whether it has started.
fn open_with(program: &str, url: &Url) -> bool {
    let mut command = Command::new(program);
    command.arg(url.as_str()).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command.spawn().is_ok()
}

/// Passes the response of the provider on to the server, and returns the token.
fn complete(attempt: &Attempt<'_>, redirect: &Redirect, nonce: &str) -> Outcome<Secret> {
    let [state, code, id_token, error, description] =
        ["state", "code", "id_token", "error", "error_description"].map(|it| redirect.value(it));

    if !error.is_empty() {
        let text = format!("{CONTEXT}: the provider refused the login: {error:?} {description:?}");
        return Err(Failure::Remote(text));
    }

    // If the provider has sent an ID token, the server must get it in a separate request first.
    if !id_token.is_empty() {
        prepare(attempt, "callback", json!({"state": state, "code": code, "id_token": id_token}))?;
    }

    let request = ApiRequest::get(format!("auth/{}/oidc/callback", attempt.mount));
    let request = request.query("state", state).query("code", code).query("client_nonce", nonce);
    let reply = attempt.session.request(CONTEXT, &request)?;
    Secret::of(&reply)
        .ok_or_else(|| Failure::remote(format!("{CONTEXT}: the server answered without a token")))
}
