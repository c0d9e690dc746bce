//! `login`: authenticates the user and stores the token for later commands.

mod approle;
mod attempt;
mod aws;
mod azure;
mod cert;
mod github;
mod jwt;
mod kubernetes;
mod ldap;
mod mfa;
mod oidc;
mod radius;
mod setup;
mod token;
mod userpass;

use client::Token;
use serde_json::Value;
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, out,
    show::{self, Format, Secret},
    stdout::{self, Content},
};

use self::attempt::Attempt;
pub(super) use self::setup::log_in_for_setup;
use crate::{session::Session, token_file};

const FLAGS: &[Flag] = &[
    Flag::text(
        "method",
        "The auth method type: token, approle, aws, azure, cert, github, jwt, kubernetes, ldap, \
         oidc, radius or userpass. The default is token. \"strongroom auth help TYPE\" explains \
         the arguments.",
    ),
    Flag::text("path", "The path of the auth method. The default is its type."),
    Flag::boolean("no-print", "Print nothing."),
    Flag::boolean("no-store", "Do not store the token."),
    Flag::boolean("token-only", "Print only the token, and do not store it."),
];

pub(super) const COMMANDS: &[Command] = &[Command {
    name: "login",
    summary: "Log in and store the token",
    usage: "[options] [TOKEN | K=V...]",
    about: "Logs in and stores the token for later commands, in the file ~/.vault-token or \
            STRONGROOM_TOKEN_PATH. If ~/.strongroom, ~/.bao or ~/.vault contains token_helper = \
            \"PROGRAM\", that helper stores the token instead.\n\n\
            Without -method, the argument is a token. Without an argument, the command reads the \
            token from a pipe, or prompts for it. With -method, the arguments are the credentials \
            for the auth method. The command prompts for a password that is not given.",
    examples: &[
        ("Log in with a token:", "strongroom login"),
        ("Log in with a username and password:", "strongroom login -method=userpass username=me"),
        (
            "Log in with an AppRole, for a script:",
            "strongroom login -token-only -method=approle role_id=… secret_id=@secret-id",
        ),
    ],
    flags: &[FLAGS],
    globals: Globals::Field,
    arguments: Arguments::AtLeast(0),
    run: login,
}];

/// The login of the command line for one type of auth method.
pub(super) struct Method {
    /// Type of the auth method, which is also its default path.
    pub(super) name: &'static str,
    /// Text of `auth help`: what the login does, examples, and its `K=V` arguments.
    pub(super) help: &'static str,
    /// Logs in, and returns the response of the server.
    login: fn(&mut Attempt<'_>) -> Outcome<Secret>,
}

const METHODS: &[Method] = &[
    approle::METHOD,
    aws::METHOD,
    azure::METHOD,
    cert::METHOD,
    github::METHOD,
    jwt::METHOD,
    kubernetes::METHOD,
    ldap::METHOD,
    oidc::METHOD,
    radius::METHOD,
    token::METHOD,
    userpass::METHOD,
];

/// Returns the login for a type of auth method.
pub(super) fn method(name: &str) -> Option<&'static Method> {
    METHODS.iter().find(|method| method.name == name)
}

/// Returns the login that the value of `-method` names.
pub(super) fn chosen_method(name: &str) -> Outcome<&'static Method> {
    let name = name.trim_matches('/');
    method(name).ok_or_else(|| {
        Failure::Local(format!(
            "Unknown auth method: {name}. Use \"strongroom auth list\" to see which are\n\
             enabled; \"strongroom write auth/<path>/login …\" logs in with any of them."
        ))
    })
}

/// Logs in for another command, and stores no token. `words` are the arguments of `login`. Returns
/// a session with the new token, and the server's response.
pub(super) fn open_session(
    args: &Args,
    method: &Method,
    words: &[String],
    may_ask: bool,
) -> Outcome<(Session, Secret)> {
    let mut attempt = Attempt::new(args, method.name, words)?;
    attempt.session.refuse_printing("A command with -method")?;
    attempt.session = attempt.session.without_wrapping();
    attempt.may_ask = may_ask;

    let secret = (method.login)(&mut attempt)?;
    let mut session = attempt.session;
    let is_interactive = may_ask && args.is_interactive();
    let secret = mfa::complete(&session, secret, is_interactive.then_some(&mfa::ask_code))?;

    let token = token_of(&secret).ok_or_else(|| {
        Failure::remote("This login needs a one-time code. Add -mfa=METHOD:CODE.")
    })?;
    session.use_token(Some(token));
    Ok((session, secret))
}

fn login(args: &Args) -> Outcome {
    let method = chosen_method(args.flags.non_empty("method").unwrap_or("token"))?;

    let token_only = args.flags.is("token-only");
    let stored = !token_only && !args.flags.is("no-store");
    if !stored && !args.flags.is("no-print") {
        stdout::check(args, Content::Secret)?;
    }

    let mount = args.flags.non_empty("path").unwrap_or(method.name);
    let mut attempt = Attempt::new(args, mount, args.rest(0))?;
    let secret = (method.login)(&mut attempt)?;
    let session = attempt.session;
    let secret = mfa::complete(&session, secret, args.is_interactive().then_some(&mfa::ask_code))?;

    if secret.wrap_info().is_some() {
        // The token is in the wrapped response.
        return show::secret(args, &secret);
    }

    let Some(token) = token_of(&secret) else {
        return report_incomplete(args, &secret);
    };

    if stored {
        token_file::store(session.client().settings(), &token)?;
    }

    if args.flags.is("no-print") {
        return Ok(());
    }
    if token_only {
        out::value(token.expose());
        return Ok(());
    }
    if args.format == Format::Table && args.field().is_none() {
        print_success(stored);
    }
    show::secret(args, &secret)
}

/// Prints the response to a login that still needs a one-time code.
fn report_incomplete(args: &Args, secret: &Secret) -> Outcome {
    let text = "You are not logged in yet. Log in with -mfa=METHOD:CODE, or send the code to \
                sys/mfa/validate.";
    if args.flags.is("token-only") || args.flags.is("no-print") {
        return Err(Failure::remote(text));
    }

    // The login is incomplete, although the exit code is 0.
    out::release_warnings();
    out::warning(text);
    show::secret(args, secret)
}

/// Returns the token in the response of a login, unless the login is incomplete.
fn token_of(secret: &Secret) -> Option<Token> {
    secret.auth()?.get("client_token").and_then(Value::as_str).and_then(Token::parse)
}

fn print_success(stored: bool) {
    let has_variable = client::settings::variable("TOKEN").is_some_and(|value| !value.is_empty());
    if stored && has_variable {
        out::warning(
            "WARNING! A token is also set in the environment (STRONGROOM_TOKEN, BAO_TOKEN or\n\
             VAULT_TOKEN), and it wins over the stored one. Unset it to use the token of this \
             login.\n",
        );
    }
    out::line(if stored {
        "Success! You are now authenticated. The token shown below is already stored in\n\
         the token helper: the next commands use it, and you need not log in again.\n"
    } else {
        "Success! You are now authenticated. The token was not stored: set it in\n\
         VAULT_TOKEN, or log in again without -no-store.\n"
    });
}
