//! The token of `run`: the caller's, or one from a login. Renews, replaces and revokes it.

use std::{
    fs,
    time::{Duration, Instant},
};

use client::{ApiRequest, Reason, Reply};
use serde_json::json;
use terminal::{Args, Failure, Outcome, out, pairs, show::Secret};

use crate::{
    commands::login::{self, Method},
    session::{Session, cause::Cause},
};

/// Arguments of auth methods that contain a credential.
const CREDENTIALS: [&str; 6] =
    ["password", "secret_id", "jwt", "token", "aws_secret_access_key", "aws_security_token"];
/// Auth methods whose failed logins lock an account, which other machines may share.
const WITH_LOCKOUT: [&str; 3] = ["approle", "ldap", "userpass"];
/// Time until rejected credentials are sent again. By default, a failed login counts for 15 minutes.
const LOCKOUT_PAUSE: Duration = Duration::from_secs(20 * 60);

/// A session, and the means to keep its token valid.
pub(super) struct Access<'a> {
    pub(super) args: &'a Args,
    pub(super) session: Session,
    /// Time of the next renewal. It stays in the past while the renewal fails.
    pub(super) renew_at: Option<Instant>,
    /// The values of `-method` and `-login`.
    method: Option<&'static Method>,
    words: Vec<String>,
    /// TTL of the token at the login. `None` if the caller has provided the token.
    login_ttl: Option<Duration>,
    rejection: Option<Rejection>,
}

/// A login that the server has rejected.
struct Rejection {
    time: Instant,
    /// Contents of the credential files.
    files: Vec<Option<String>>,
    text: String,
}

impl<'a> Access<'a> {
    /// Logs in if there is a `-method`, and otherwise finds the caller's token. `may_retry` says
    /// that a failed call is repeated.
    pub(super) fn open(args: &'a Args, may_retry: bool) -> Outcome<Self> {
        let method = args.flags.text("method").map(login::chosen_method).transpose()?;
        let words: Vec<_> = args.flags.each("login").into_iter().map(str::to_owned).collect();
        let may_repeat = may_retry || args.flags.is("watch");
        if may_repeat {
            words.iter().try_for_each(|word| check_repeatable(word, args.flags.is("watch")))?;
        }

        let (session, login_ttl) = match method {
            None => (Session::open(args)?.without_wrapping(), None),
            Some(method) => {
                let (session, response) = login::open_session(args, method, &words, !may_repeat)?;
                (session, (method.name != "token").then(|| ttl_of(&response)))
            }
        };

        // The first renewal tells how long the caller's token lasts.
        let renew_at = login_ttl.map_or(Some(Instant::now()), renewal_time);
        Ok(Self { args, session, renew_at, method, words, login_ttl, rejection: None })
    }

    /// Renews the token if that is due. Replaces a token that cannot get its full TTL again.
    pub(super) fn keep_alive(&mut self) -> Outcome {
        if self.renew_at.is_none_or(|time| Instant::now() < time) {
            return Ok(());
        }

        let request = ApiRequest::put("auth/token/renew-self", json!({}));
        let reply = self.session.prepare("Error renewing the token", &request);
        match reply.map(|reply| Secret::of(&reply).as_ref().map(ttl_of).unwrap_or_default()) {
            Ok(ttl) if ttl >= self.login_ttl.unwrap_or_default() => {
                self.renew_at = renewal_time(ttl);
                Ok(())
            }
            Err(failure) if Cause::of(&failure) == Cause::Outage => Err(failure),
            Ok(_) | Err(_) => self.replace(),
        }
    }

    /// Logs in again, or looks for a new token of the caller. After a failure, the old token stays.
    pub(super) fn replace(&mut self) -> Outcome {
        let paths = self.words.iter().filter_map(|word| split(word).1.strip_prefix('@'));
        let files: Vec<_> = paths.map(|path| pairs::read_file(path).ok()).collect();
        if let Some(last) = &self.rejection
            && last.files == files
            && last.time.elapsed() < LOCKOUT_PAUSE
        {
            return Err(Failure::local(&last.text));
        }

        let has_lockout = self.method.is_some_and(|method| WITH_LOCKOUT.contains(&method.name));
        let new = match Self::open(self.args, /* may_retry */ true) {
            Err(failure) if has_lockout && Cause::of(&failure) == Cause::Rejected => {
                let text = failure.text().unwrap_or_default().to_owned();
                self.rejection = Some(Rejection { time: Instant::now(), files, text });
                return Err(failure);
            }
            other => other?,
        };

        if new.session.client().settings().token == self.session.client().settings().token {
            self.renew_at = None;
        } else {
            self.release();
            *self = new;
        }
        Ok(())
    }

    /// Revokes the token, unless the program has got it and may have created leases with it.
    pub(super) fn release(&self) {
        if !self.args.flags.is("pass-token") {
            self.revoke();
        }
    }

    /// Revokes the token and its leases, unless the token is the caller's.
    pub(super) fn revoke(&self) {
        let request = ApiRequest::put("auth/token/revoke-self", json!({}));
        if self.login_ttl.is_some()
            && let Err(error) = self.session.send_once(&request).and_then(Reply::check)
            && !matches!(error.reason(), Reason::InvalidToken | Reason::BatchTokenNotRevocable)
        {
            out::warning(&format!(
                "strongroom run: Cannot revoke the login's token, so it stays valid until it \
                 expires: {}",
                error.summary()
            ));
        }
    }
}

/// Fails if a `-login` argument can be read only once. With `watches`, also fails if the argument
/// would keep a credential in the process list.
fn check_repeatable(word: &str, watches: bool) -> Outcome {
    let (name, value) = split(word);
    let file = value.strip_prefix('@');
    let is_stream = file.is_some_and(|path| fs::metadata(path).is_ok_and(|it| !it.is_file()));

    let problem = if value == "-" || is_stream {
        "With -wait or -watch, the login may be repeated, so it needs a regular file"
    } else if watches && file.is_none() && CREDENTIALS.contains(&name) {
        "With -watch, a credential in an argument would stay in the process list"
    } else {
        return Ok(());
    };
    Err(Failure::Local(format!("{problem}. Use -login {name}=@FILE.")))
}

/// Returns the name and the value of a `-login` argument. As in `login`, a lone value is a token.
fn split(word: &str) -> (&str, &str) {
    word.split_once('=').unwrap_or(("token", word))
}

/// Returns the TTL in the response to a login or renewal. It is zero if the token never expires.
fn ttl_of(response: &Secret) -> Duration {
    let seconds = response.auth().and_then(|auth| auth.get("lease_duration")?.as_u64());
    Duration::from_secs(seconds.unwrap_or_default())
}

/// Returns the middle of a TTL that begins now, which leaves the other half for an outage.
fn renewal_time(ttl: Duration) -> Option<Instant> {
    Instant::now().checked_add(ttl / 2).filter(|_| !ttl.is_zero())
}
