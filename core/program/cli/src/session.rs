//! The connection of a command to the server.
//!
//! Settings come from flags, environment variables and the token file. With `-output-curl-string`
//! or `-output-policy`, a session prints its request instead of sending it, and ends the command.
//! So a command with several requests must first call `print_all` or `refuse_printing`.
//!
//! Most commands use `request`, or `find` if the path may have no data. Both fail on an error
//! response. `send` leaves the response to the caller: its outer error ends the command, and its
//! inner error is that of the client. The methods for side requests, such as `prepare` and
//! `send_once`, send even if the main request is printed.

pub(crate) mod cause;
pub(crate) mod denial;
mod printing;
mod settings;
#[cfg(test)]
mod tests;

use std::{borrow::Cow, cell::RefCell, convert::Infallible, sync::Once};

use client::{ApiRequest, Client, ClientSettings, Method, Reply, StatusCode, Transfer};
use serde_json::Value;
use terminal::{Args, Failure, Outcome, api_path, node_file::NodeFile, out, pasted, warnings};

pub(crate) use self::settings::check_encryption;
use self::{
    printing::{curl, policy},
    settings::{add_mfa_headers, apply, has_address, warn_of_hidden_variables, warn_of_path},
};
use crate::token_file;

/// Beginnings of the paths of preparatory requests that need no rule in a policy.
const WITHOUT_RULE: [&str; 3] =
    ["sys/internal/ui/mounts/", "sys/seal-status", "sys/replication/status"];

/// Limits the warning about hidden variables to the first session of a command.
static HIDDEN_VARIABLES: Once = Once::new();

/// The session through which a CLI command sends its API requests.
pub(crate) struct Session {
    client: Client,
    runtime: tokio::runtime::Runtime,
    mode: Mode,
    /// Whether the token and the server are those that any other command would use. Only then can a
    /// hint recommend another command.
    has_default_token: bool,
    /// The rules that `-output-policy` prints, without duplicates.
    rules: RefCell<Vec<String>>,
    remedy: Remedy,
}

/// Returns a command's advice for an error, including the line breaks before it.
type Remedy = fn(&client::Error) -> Option<&'static str>;

/// Action of the CLI for each request: send it, print a curl command, or print the required policy.
#[derive(Clone, Copy)]
enum Mode {
    Send,
    PrintCurl,
    PrintPolicy,
}

impl Session {
    /// Creates the session that sends a command's requests. Flags override environment variables.
    pub(crate) fn open(args: &Args) -> Outcome<Self> {
        let mut session = Self::without_stored_token(args)?;
        if session.client.settings().token.is_none() {
            session.use_token(token_file::load(session.client.settings())?);
        }
        Ok(Self { has_default_token: true, ..session })
    }

    /// Creates a session for a login, which must work even if the stored token cannot be read.
    pub(crate) fn without_stored_token(args: &Args) -> Outcome<Self> {
        let mut settings = ClientSettings::from_lookup(&pasted::variable).map_err(Failure::of)?;
        apply(&mut settings, args);
        if !has_address(args)
            && let Some(node) = NodeFile::read()?
        {
            node.apply(&mut settings);
        }

        check_encryption(args, &["ca-cert", "ca-path", "client-cert"], &settings.address)?;
        warn_of_path(&settings.address);
        HIDDEN_VARIABLES.call_once(|| warn_of_hidden_variables(args));

        let mode = if args.flags.is("output-curl-string") {
            Mode::PrintCurl
        } else if args.flags.is("output-policy") {
            Mode::PrintPolicy
        } else {
            Mode::Send
        };
        Self::new(settings, mode)
    }

    /// Creates a session for a login at a known server. Of the user's variables, only `MFA` applies,
    /// because the others may belong to another server.
    pub(crate) fn for_login_at(mut settings: ClientSettings) -> Outcome<Self> {
        add_mfa_headers(&mut settings, Vec::new());
        Self::new(settings, Mode::Send)
    }

    fn new(settings: ClientSettings, mode: Mode) -> Outcome<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|error| Failure::Local(format!("cannot start the runtime: {error}")))?;
        let client = Client::from_settings(settings).map_err(Failure::of)?;

        Ok(Self {
            client,
            runtime,
            mode,
            has_default_token: false,
            rules: RefCell::default(),
            remedy: |_| None,
        })
    }

    /// Returns a session with changed settings, such as the address of another cluster.
    pub(crate) fn with_settings(self, change: impl FnOnce(&mut ClientSettings)) -> Outcome<Self> {
        let mut settings = self.client.settings().clone();
        change(&mut settings);
        let client = Client::from_settings(settings).map_err(Failure::of)?;
        Ok(Self { client, has_default_token: false, ..self })
    }

    /// Returns a session that prints the progress and the warnings of a request while it runs.
    pub(crate) fn reporting(self, progress: &crate::progress::Progress) -> Self {
        Self { client: self.client.with_reports(progress.printer()), ..self }
    }

    /// Returns a session that appends advice to the errors of its requests.
    pub(crate) fn with_remedy(self, remedy: Remedy) -> Self {
        Self { remedy, ..self }
    }

    /// Converts the error of a request, and appends the command's advice.
    fn failure(&self, context: &str, error: &client::Error) -> Failure {
        match (Failure::request(context, error), (self.remedy)(error)) {
            (Failure::Remote(text), Some(remedy)) => {
                Failure::Remote(format!("{}{remedy}", text.trim_end()))
            }
            (failure, _) => failure,
        }
    }

    /// Returns the HTTP client and its settings.
    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    /// Runs work that sends several requests concurrently with [`client`](Self::client).
    pub(crate) fn block_on<T>(&self, work: impl Future<Output = T>) -> T {
        self.runtime.block_on(work)
    }

    /// Uses another token for later requests.
    pub(crate) fn use_token(&mut self, token: Option<client::Token>) {
        self.client = self.client.with_token(token);
        self.has_default_token = false;
    }

    /// Turns off response wrapping, for a command that must read the responses itself.
    pub(crate) fn without_wrapping(self) -> Self {
        Self { client: self.client.with_wrap_ttl(""), ..self }
    }

    /// Sends or prints a request. Returns responses with any status.
    pub(crate) fn send(&self, request: &ApiRequest) -> Outcome<Result<Reply, client::Error>> {
        self.send_during(request, std::future::pending())
    }

    /// Works like [`send`](Self::send), and runs `work` until the response arrives.
    pub(crate) fn send_during(
        &self,
        request: &ApiRequest,
        work: impl Future<Output = Infallible>,
    ) -> Outcome<Result<Reply, client::Error>> {
        Ok(self.send_quietly(request, work)?.inspect(report_warnings))
    }

    /// Works like [`send_during`](Self::send_during), but prints no warning of the server.
    pub(crate) fn send_quietly(
        &self,
        request: &ApiRequest,
        work: impl Future<Output = Infallible>,
    ) -> Outcome<Result<Reply, client::Error>> {
        let request = &*cleaned(request)?;
        // With a stray space, a deletion or revocation finds nothing and still succeeds.
        if request.method != Method::GET && request.path.ends_with(char::is_whitespace) {
            out::warning("WARNING! The path ends in a space, which is part of the name.");
        }

        self.print_all(std::slice::from_ref(request))?;
        let reply = self.runtime.block_on(async {
            tokio::select! {
                reply = self.client.send(request) => reply,
                never = work => match never {},
            }
        });

        self.note_denial(request, &reply);
        Ok(reply)
    }

    /// Prints the requests or their policy and ends the command, if a flag asks for that.
    pub(crate) fn print_all(&self, requests: &[ApiRequest]) -> Outcome {
        match self.mode {
            Mode::Send => return Ok(()),
            Mode::PrintCurl => {
                for request in requests {
                    out::line(&curl(&self.client, &*cleaned(request)?));
                }
            }
            Mode::PrintPolicy => {
                for request in requests {
                    self.add_rule(request);
                }
                out::line(&self.rules.borrow().join("\n\n"));
            }
        }
        Err(Failure::Exit(0))
    }

    /// Adds the rule for a request to the output of `-output-policy`.
    pub(crate) fn add_rule(&self, request: &ApiRequest) {
        if !matches!(self.mode, Mode::PrintPolicy) {
            return;
        }
        let rule = policy(cleaned(request).as_deref().unwrap_or(request));
        let mut rules = self.rules.borrow_mut();
        if !rules.contains(&rule) {
            rules.push(rule);
        }
    }

    /// Fails with `-output-curl-string` or `-output-policy`, for a command whose output would be
    /// incomplete. `command` begins the message.
    pub(crate) fn refuse_printing(&self, command: &str) -> Outcome {
        let flag = match self.mode {
            Mode::Send => return Ok(()),
            Mode::PrintCurl => "-output-curl-string",
            Mode::PrintPolicy => "-output-policy",
        };
        Err(Failure::Local(format!(
            "{command} sends several requests, and {flag} cannot print them all. Nothing was \
             changed. Remove the flag to run the command."
        )))
    }

    /// Sends a request that a CLI command needs before its main request. Its response is never
    /// wrapped. It is sent even if the main request is printed, and `-output-policy` includes it.
    pub(crate) fn send_preparatory(&self, request: &ApiRequest) -> Result<Reply, client::Error> {
        if !WITHOUT_RULE.iter().any(|start| request.path.starts_with(start)) {
            self.add_rule(request);
        }
        self.send_with(&self.client.with_wrap_ttl(""), request)
    }

    /// Like [`Self::send_preparatory`], but fails on an error response. `context` begins the message.
    pub(crate) fn prepare(&self, context: &str, request: &ApiRequest) -> Outcome<Reply> {
        let reply = self.send_preparatory(request);
        reply.and_then(Reply::check).map_err(|error| self.failure(context, &error))
    }

    /// Sends an API request without retries or response wrapping.
    pub(crate) fn send_once(&self, request: &ApiRequest) -> Result<Reply, client::Error> {
        self.send_with(&self.client.with_wrap_ttl("").without_retries(), request)
    }

    /// Works like [`send_once`](Self::send_once), for a request that the command can do without. The
    /// server rejects the request instead of spending a use of a limited token.
    pub(crate) fn send_preview(&self, request: &ApiRequest) -> Result<Reply, client::Error> {
        self.send_with(&self.for_previews().without_retries(), request)
    }

    fn for_previews(&self) -> Client {
        self.client.with_header("X-Strongroom-Preview", "true").with_wrap_ttl("")
    }

    /// Returns the data of a [preview](Self::send_preview), which is null if nothing is found.
    /// Returns `None` if the token may not send the request. `context` begins an error message.
    pub(crate) fn preview_data(
        &self,
        context: &str,
        request: &ApiRequest,
    ) -> Outcome<Option<Value>> {
        match self.send_with(&self.for_previews(), request).and_then(Reply::found) {
            Err(error) if error.status() == Some(StatusCode::FORBIDDEN) => Ok(None),
            Err(error) => Err(Failure::request(context, &error)),
            Ok(reply) => {
                Ok(Some(reply.as_ref().and_then(Reply::data).cloned().unwrap_or_default()))
            }
        }
    }

    /// Sends a request with a changed [`client`](Self::client).
    pub(crate) fn send_with(
        &self,
        client: &Client,
        request: &ApiRequest,
    ) -> Result<Reply, client::Error> {
        let invalid = |failure: Failure| {
            client::Error::Settings(failure.text().unwrap_or_default().to_owned())
        };
        let request = &*cleaned(request).map_err(invalid)?;
        let reply = self.runtime.block_on(client.send(request));
        self.note_denial(request, &reply);
        reply
    }

    /// Sends a request, and returns an error that begins with `context` if it fails.
    pub(crate) fn request(&self, context: &str, request: &ApiRequest) -> Outcome<Reply> {
        let reply = self.send(request)?;
        reply.and_then(Reply::check).map_err(|error| self.failure(context, &error))
    }

    /// Sends or prints a request that uploads or downloads a file. Handles errors like `request`.
    /// The caller prints [`Reply::header_warning`] after its progress bar, which would erase the text.
    pub(crate) fn transfer(
        &self,
        context: &str,
        request: &ApiRequest,
        file: Transfer<'_>,
    ) -> Outcome<Reply> {
        self.try_transfer(request, file)?.map_err(|error| self.failure(context, &error))
    }

    /// Works like [`transfer`](Self::transfer), but leaves the error of the request to the caller.
    pub(crate) fn try_transfer(
        &self,
        request: &ApiRequest,
        file: Transfer<'_>,
    ) -> Outcome<Result<Reply, client::Error>> {
        let reply = match self.mode {
            Mode::Send => self.runtime.block_on(self.client.transfer(request, file)),
            Mode::PrintCurl | Mode::PrintPolicy => self.send(request)?,
        };

        self.note_denial(request, &reply);
        Ok(reply.inspect(warnings::collect).and_then(Reply::check))
    }

    /// Sends an API request and returns its response, or `None` for status 204 or an empty 404
    /// response.
    pub(crate) fn find(&self, context: &str, request: &ApiRequest) -> Outcome<Option<Reply>> {
        let reply = self.send(request)?;
        reply.and_then(Reply::found).map_err(|error| self.failure(context, &error))
    }
}

/// Prints the warning in the header of a response, and collects those in its body.
fn report_warnings(reply: &Reply) {
    if let Some(warning) = reply.header_warning() {
        out::warning(&format!("WARNING! {warning}"));
    }

    warnings::collect(reply);
}

/// Returns a request whose path has no empty segments, `.` or `..`.
fn cleaned(request: &ApiRequest) -> Outcome<Cow<'_, ApiRequest>> {
    let path = api_path::clean(&request.path)?;
    if path == request.path {
        return Ok(Cow::Borrowed(request));
    }

    Ok(Cow::Owned(ApiRequest { path, ..request.clone() }))
}
