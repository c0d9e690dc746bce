//! What the logins of all auth methods need: their arguments, questions and the login request.

use client::ApiRequest;
use serde_json::{Map, Value};
use terminal::{Args, Failure, Outcome, pairs, pasted, show::Secret};

use crate::{prompt, session::Session};

/// The state of one run of `login`, which the login function of each auth method receives.
pub(super) struct Attempt<'a> {
    args: &'a Args,
    /// Arguments for the auth method, such as `role=web`.
    pub(super) words: &'a [String],
    /// Whether a missing credential may come from standard input or a prompt.
    pub(super) may_ask: bool,
    /// Connection to the server. It sends no earlier token, which may have expired.
    pub(super) session: Session,
    /// Path of the auth method below `auth/`, without slashes at its ends.
    pub(super) mount: String,
}

impl<'a> Attempt<'a> {
    pub(super) fn new(args: &'a Args, mount: &str, words: &'a [String]) -> Outcome<Self> {
        let mut session = Session::without_stored_token(args)?;
        session.use_token(None);
        let mount = mount.trim_matches('/').to_owned();
        Ok(Self { args, words, may_ask: true, session, mount })
    }

    /// Returns the `K=V` arguments. As in Vault, `mount=PATH` sets the path of the auth method.
    /// Call this once, because it may read standard input.
    pub(super) fn fields(&mut self) -> Outcome<Map<String, Value>> {
        self.fields_with(pairs::read_value)
    }

    /// Returns the arguments like [`fields`](Self::fields). `read` resolves a value such as `@file`.
    pub(super) fn fields_with(
        &mut self,
        read: fn(&str) -> Result<String, String>,
    ) -> Outcome<Map<String, Value>> {
        let mut fields = pairs::parse_with(self.words, read)?;
        if let Some(Value::String(mount)) = fields.remove("mount") {
            mount.trim_matches('/').clone_into(&mut self.mount);
        }
        Ok(fields)
    }

    /// Writes `fields` to `path` below the auth method, such as `login`, and returns the response.
    pub(super) fn send(&self, path: &str, fields: Map<String, Value>) -> Outcome<Secret> {
        send(&self.session, &self.mount, path, fields)
    }

    /// Reads the secret `name` from a pipe, or asks the user for it.
    pub(super) fn ask(&self, question: &str, name: &str) -> Outcome<String> {
        if !self.may_ask {
            return Err(Failure::Local(format!(
                "The login may be repeated, so it cannot ask for the {name}. Add -login {name}=@FILE."
            )));
        }
        if let Some(text) = prompt::piped()? {
            return Ok(text.trim_end_matches(['\r', '\n']).to_owned());
        }
        if self.args.flags.is("non-interactive") {
            return Err(Failure::Local(format!("The {name} must be given with -non-interactive")));
        }
        prompt::secret(question, name, "give it as an argument")
    }
}

/// Writes `fields` to `path` below the auth method at `mount`, and returns the response.
pub(super) fn send(
    session: &Session,
    mount: &str,
    path: &str,
    fields: Map<String, Value>,
) -> Outcome<Secret> {
    let request = ApiRequest::put(format!("auth/{mount}/{path}"), Value::Object(fields));
    let reply = session.request("Error authenticating", &request)?;

    let text = "Error authenticating: the server answered without a token";
    Secret::of(&reply).ok_or_else(|| Failure::remote(text))
}

/// Logs in with the `K=V` arguments as the body of the request. The values are IDs and tokens,
/// often from files, so the blanks and line ends around them are removed.
pub(super) fn with_fields(attempt: &mut Attempt<'_>) -> Outcome<Secret> {
    let read = |word: &str| pairs::read_text(word).map(|text| pasted::clean(&text).to_owned());
    let fields = attempt.fields_with(read)?;
    attempt.send("login", fields)
}

/// Logs in with the username at the end of the path and the password in the body.
pub(super) fn with_password(attempt: &mut Attempt<'_>) -> Outcome<Secret> {
    let fields = attempt.fields()?;
    send_password(attempt, fields)
}

/// Logs in like [`with_password`] with arguments that are read already.
pub(super) fn send_password(
    attempt: &Attempt<'_>,
    mut fields: Map<String, Value>,
) -> Outcome<Secret> {
    let name = fields.remove("username").or_else(|| user().map(Value::String));
    let Some(Value::String(name)) = name else {
        return Err(Failure::local("Error authenticating: \"username\" must be given"));
    };

    if !fields.contains_key("password") {
        let password = attempt.ask("Password (will be hidden): ", "password")?;
        fields.insert("password".to_owned(), Value::String(password));
    }
    attempt.send(&format!("login/{name}"), fields)
}

fn user() -> Option<String> {
    ["LOGNAME", "USER"].into_iter().find_map(|name| std::env::var(name).ok())
}
