//! Gets the token with which the wizard enrolls the first node in restored or imported data. The
//! operator gives the token, or logs in with a password.
//!
//! Only the restored node can check these credentials. So a rejection leaves the node running, and
//! the next run continues here with other credentials.

use std::{
    fs,
    io::{IsTerminal, stdin},
};

use client::{Client, ClientSettings, StatusCode, Token};
use serde_json::{Value, json};
use terminal::{Failure, Outcome, pairs, pasted};

use super::{
    Wizard,
    answers::Answers,
    dialog::Dialog,
    layout,
    local_node::LocalNode,
    questions::{LOGIN_PASSWORD_FILE, LOGIN_PATH, LOGIN_USER, TOKEN_FILE, UNSEAL_KEYS_FILE},
    wording::sentence,
};

/// Path of the auth method that `docs/start/first-administrator.md` enables.
const DEFAULT_PATH: &str = "admins";
/// The first path for which the enrollment needs `sudo`.
const PEER_SETTINGS: &str = "sys/peers/config";
/// Labels before the root token in a saved table, and in YAML.
const TOKEN_LABELS: [&str; 2] = ["Initial Root Token:", "root_token:"];
/// The flags of a login, as error messages name them.
const LOGIN_FLAGS: &str = "-login-user=NAME -login-password-file=FILE";
/// Advice after a rejected login. The node's error does not tell these causes apart.
const LOGIN_CAUSES: &str = "A login with the right password also fails during a user lockout, or if \
    the user's bound CIDRs exclude this machine.";

/// A login with a username and a password, which the CLI's `login` code carries out.
pub struct PasswordLogin<'a> {
    /// Connection to the node, without a token.
    pub settings: ClientSettings,
    /// Path of the auth method below `auth/`.
    pub path: &'a str,
    /// Name of the user in the auth method.
    pub username: &'a str,
    /// Password of the user.
    pub password: String,
    /// Asks for the one-time code of an MFA method. It is `None` without a terminal.
    pub ask_code: Option<AskCode<'a>>,
}

/// A function that asks the user for the one-time code of the MFA method with this name.
pub type AskCode<'a> = &'a dyn Fn(&str) -> Outcome<String>;

/// A function that logs in and returns the token. A rejection is a [`Failure::Remote`].
pub type LogIn = fn(PasswordLogin<'_>) -> Outcome<Token>;

/// A client whose token has `sudo` for the enrollment in the existing data.
pub(super) struct Access<'w> {
    wizard: &'w Wizard,
    pub(super) client: Client,
    /// Whether the wizard has created the token, which it then revokes on drop.
    is_from_login: bool,
}

impl Drop for Access<'_> {
    fn drop(&mut self) {
        if self.is_from_login {
            // If this fails, the token expires, and nobody else has seen it.
            let body = json!({});
            drop(self.wizard.runtime.block_on(self.client.write("auth/token/revoke-self", &body)));
        }
    }
}

/// The access, or the reason why the node has rejected the credentials.
type Verdict<'w> = Result<Access<'w>, String>;

/// Checks the answers about the token and the login, without a request to the node.
pub(super) fn check_answers(answers: &Answers, dialog: Dialog) -> Outcome {
    if answers.has(LOGIN_USER) {
        answers.forbid(&[TOKEN_FILE], "-login-user replaces the token; remove one of them")?;
        return check_password_source(answers);
    }

    answers.forbid(&[LOGIN_PASSWORD_FILE], "needs the user's name; add -login-user=NAME")?;
    if given_token(answers)?.is_some() {
        return answers.forbid(&[LOGIN_PATH], "a token needs no login; remove one of them");
    }
    if dialog.asks() {
        return Ok(());
    }

    Err(Failure::Local(format!(
        "The command needs a root token of the existing data, or an administrator's login; add \
         -token-file=FILE, or {LOGIN_FLAGS}."
    )))
}

/// Checks that the password will be available. It is read later, because a pipe has it only once.
fn check_password_source(answers: &Answers) -> Outcome {
    let is_terminal = stdin().is_terminal();
    let problem = match answers.text(LOGIN_PASSWORD_FILE) {
        None | Some("-") if is_terminal => return Ok(()),
        None => "there is no terminal to ask for the password; give its file".to_owned(),
        Some("-") if answers.text(UNSEAL_KEYS_FILE) == Some("-") => {
            "-unseal-keys-file already reads standard input; give a file for one of them".to_owned()
        }
        Some("-") => return Ok(()),
        Some(text) => match layout::absolute(text).map(fs::metadata) {
            Ok(Ok(_)) => return Ok(()),
            // The answer is not quoted, because it may be the password itself.
            Ok(Err(error)) => format!("{}; give a file with the password", pairs::cause(&error)),
            Err(problem) => problem,
        },
    };

    Err(answers.refuse(LOGIN_PASSWORD_FILE, problem))
}

/// Returns access with the given credentials. Without any, it asks until the node accepts some.
pub(super) fn obtain<'w>(wizard: &'w Wizard, node: &LocalNode<'_>) -> Outcome<Access<'w>> {
    let answers = &wizard.answers;
    // A run that continues an earlier one has had no interview, which would have checked this.
    check_answers(answers, wizard.dialog)?;

    if let Some(token) = given_token(answers)? {
        return with_token(wizard, node, token)?.map_err(|problem| {
            let remedy = format!("to log in as an administrator, replace it with {LOGIN_FLAGS}");
            answers.refuse(TOKEN_FILE, format!("{problem}; {remedy}"))
        });
    }

    let path = answers.text(LOGIN_PATH).unwrap_or(DEFAULT_PATH);
    if let Some(username) = answers.text(LOGIN_USER) {
        return with_login(wizard, node, path, username)?.map_err(|problem| {
            Failure::Remote(format!(
                "{problem}\n\nThe setup is not finished; run the command again with the name, \
                 password and -login-path that an administrator had in the existing data."
            ))
        });
    }

    loop {
        match with_typed_credentials(wizard, node, path)? {
            Ok(access) => return Ok(access),
            Err(problem) => wizard.dialog.reject(&problem),
        }
    }
}

/// Returns the error for an enrollment that has failed after [`obtain`].
pub(super) fn unfinished(problem: &str) -> Failure {
    let problem = problem.trim_end();
    Failure::Remote(format!(
        "The setup is not finished: {problem}; run the command again. If a permission is missing, \
         log in as an administrator with full access: {LOGIN_FLAGS}."
    ))
}

/// Asks for a token. Only an empty answer leads to the questions of a login.
fn with_typed_credentials<'w>(
    wizard: &'w Wizard,
    node: &LocalNode<'_>,
    default_path: &str,
) -> Outcome<Verdict<'w>> {
    let dialog = wizard.dialog;
    let help = "To log in with an administrator's password instead, only press Enter.";
    let typed = dialog.secret(TOKEN_FILE.prompt, help)?;
    let typed = pasted::clean(&typed);

    if typed.is_empty() {
        let path = dialog.text(LOGIN_PATH.prompt, LOGIN_PATH.help, default_path)?;
        let username = dialog.text(LOGIN_USER.prompt, LOGIN_USER.help, "")?;
        return with_login(wizard, node, &path, &username);
    }

    let Some(token) = Token::parse(typed) else {
        return Ok(Err("This is not a token.".to_owned()));
    };
    Ok(with_token(wizard, node, token)?.map_err(|problem| sentence(&problem)))
}

/// Checks that a token may enroll the node.
fn with_token<'w>(wizard: &'w Wizard, node: &LocalNode<'_>, token: Token) -> Outcome<Verdict<'w>> {
    let client = node.client.with_token(Some(token));
    if is_permitted(wizard, node, &client)? {
        return Ok(Ok(Access { wizard, client, is_from_login: false }));
    }

    let problem = "the existing data has no such token with sudo for sys/peers (a DR secondary \
                   needs one from \"strongroom operator generate-root -dr-token\")";
    Ok(Err(problem.to_owned()))
}

/// Logs in with a password, and checks that the user may enroll the node.
fn with_login<'w>(
    wizard: &'w Wizard,
    node: &LocalNode<'_>,
    path: &str,
    username: &str,
) -> Outcome<Verdict<'w>> {
    // This request without a token fails if the node serves no requests at all. Such a node must
    // not look like one that rejects a password.
    is_permitted(wizard, node, &node.client)?;

    let path = path.trim_matches('/');
    let path = path.strip_prefix("auth/").unwrap_or(path);
    let ask_code = |method: &str| {
        let question = format!("Enter the one-time code for {method:?}");
        wizard.dialog.secret(&question, "Your authenticator app shows the code.")
    };

    let login = PasswordLogin {
        settings: node.client.settings().clone(),
        path,
        username,
        password: password(wizard, username)?,
        ask_code: stdin().is_terminal().then_some(&ask_code),
    };
    let token = match (wizard.log_in)(login) {
        Ok(token) => token,
        Err(Failure::Remote(problem)) => {
            return Ok(Err(format!("{}\n\n{LOGIN_CAUSES}", problem.trim_end())));
        }
        Err(failure) => return Err(failure),
    };

    let client = node.client.with_token(Some(token));
    let access = Access { wizard, client, is_from_login: true };
    if !is_permitted(wizard, node, &access.client)? {
        return Ok(Err(format!("The policies of {username} grant no sudo for {PEER_SETTINGS}.")));
    }

    wizard.dialog.step(&format!("You are logged in as {username}, for this command only."));
    Ok(Ok(access))
}

/// Reads the password from its file or from standard input, or asks for it.
fn password(wizard: &Wizard, username: &str) -> Outcome<String> {
    let read = match wizard.answers.text(LOGIN_PASSWORD_FILE) {
        Some("-") if !stdin().is_terminal() => pairs::read_stdin(),
        Some("-") | None => {
            let help = "The password that was valid in the existing data.";
            return wizard.dialog.secret(&format!("Enter the password of {username}"), help);
        }
        Some(path) => read_file(path),
    };

    let text = read.map_err(|problem| wizard.answers.refuse(LOGIN_PASSWORD_FILE, problem))?;
    Ok(text.trim_end_matches(['\r', '\n']).to_owned())
}

/// Returns the token of `-token-file`: its only line, or the root token in a saved output.
fn given_token(answers: &Answers) -> Outcome<Option<Token>> {
    let token = answers.text(TOKEN_FILE).map(read_token).transpose();
    token.map_err(|problem| answers.refuse(TOKEN_FILE, problem))
}

fn read_token(path: &str) -> Result<Token, String> {
    let text = read_file(path)?;
    let token = match serde_json::from_str(&text) {
        Ok(Value::Object(fields)) => {
            fields.get("root_token").and_then(Value::as_str).and_then(Token::parse)
        }
        _ => {
            let labelled = text
                .split(['\r', '\n'])
                .map(pasted::clean)
                .find_map(|line| TOKEN_LABELS.iter().find_map(|label| line.strip_prefix(label)));
            Token::parse(pasted::clean(labelled.unwrap_or(&text)))
        }
    };

    let token = token.filter(|token| !token.expose().contains(char::is_whitespace));
    token.ok_or_else(|| "it has no token; give a file with nothing but the token".to_owned())
}

fn read_file(path: &str) -> Result<String, String> {
    pairs::read_file(&layout::absolute(path)?.to_string_lossy())
}

/// Reports whether a client may read the settings of the cluster. Fails if the node serves no request.
fn is_permitted(wizard: &Wizard, node: &LocalNode<'_>, client: &Client) -> Outcome<bool> {
    match wizard.runtime.block_on(client.read(PEER_SETTINGS)) {
        Ok(_) => Ok(true),
        Err(error) if error.status() == Some(StatusCode::FORBIDDEN) => Ok(false),
        Err(error) => Err(unusable(wizard, node, &error)),
    }
}

/// Returns the error for a node that answers no request, as when it cannot open an audit device.
fn unusable(wizard: &Wizard, node: &LocalNode<'_>, error: &client::Error) -> Failure {
    let warning = node.service.last_warning().map(|it| format!(" Its last warning is: {it}"));
    Failure::Remote(format!(
        "The node refuses requests: {}; add the settings of the old servers, such as those of audit \
         devices, to {}, restart the server, and run the same command again.{}",
        error.summary(),
        wizard.layout.config_file().display(),
        warning.unwrap_or_default()
    ))
}
