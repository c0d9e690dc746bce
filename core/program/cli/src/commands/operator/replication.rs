//! `operator replication …`: links clusters, shows their links, and changes their roles.
//!
//! `operator move` is here too, because it consists of the same steps.
//!
//! This file has what the commands share. `state.rs` parses the status that they all read.

mod disable;
mod leases;
mod moving;
mod primary;
mod report;
mod secondary;
mod state;
mod status;
mod switch;

use std::{
    thread::sleep,
    time::{Duration, Instant},
};

use client::{ApiRequest, Client, Reply, StatusCode, Token};
use serde_json::Value;
use terminal::{
    Args, Command, Failure, Flag, Outcome, durations, out, pairs, pasted,
    show::{self, Document, Secret},
};

use self::state::{Kind, Mode, Replication, State};
use crate::{progress::Progress, session::Session};

pub(crate) const COMMANDS: &[Command] = &[
    status::COMMAND,
    primary::ENABLE,
    primary::ADD,
    primary::REMOVE,
    secondary::JOIN,
    secondary::UPDATE_PRIMARY,
    switch::PROMOTE,
    switch::DEMOTE,
    disable::COMMAND,
    moving::COMMAND,
];

const KIND: Flag = Flag::text(
    "kind",
    "The replication type: dr (disaster recovery) or performance. Required only if ambiguous.",
);
const YES: Flag = Flag::boolean("yes", "Do not prompt for confirmation.");
pub(in crate::commands) const REJECT_LOSSES: Flag = Flag::boolean(
    "reject-losses",
    "Fail if the data that the command replaces cannot be saved first, even with -allow-unsaved.",
);
pub(in crate::commands) const ALLOW_UNSAVED: Flag = Flag::boolean(
    "allow-unsaved",
    "Continue if the data that the command replaces cannot be saved first, for example because it \
     is corrupt. An undo may then be impossible.",
);
pub(in crate::commands) const DR_TOKEN: Flag = Flag::text(
    "dr-token",
    "The operation token for a DR secondary, instead of your token. @FILE reads it from a file, \
     and - reads it from standard input.",
);
const CLUSTER_ADDRESS: Flag = Flag::text(
    "primary-cluster-addr",
    "The address at which secondaries reach the cluster port, such as a load balancer. The \
     default is the cluster_addr of the nodes.",
);

/// Time between two requests for the status while a command waits.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The cluster to which a command sends its requests.
struct Cluster {
    session: Session,
    /// The status at the start of the command.
    before: Replication,
    /// The warnings that the command has printed before its change. The server's response may
    /// repeat them, and they are not printed twice.
    shown: Vec<String>,
}

impl Cluster {
    /// Connects to the cluster and reads its status.
    fn open(args: &Args) -> Outcome<Self> {
        let session = session(args)?;
        let reply = session.send_preparatory(&ApiRequest::get(state::PATH));
        let before = Replication::parse(reply).map_err(Failure::Remote)?;
        Ok(Self { session, before, shown: Vec::new() })
    }

    fn address(&self) -> &str {
        &self.session.client().settings().address
    }

    /// Returns the kind of `-kind`, or else the only kind in which the cluster has this role.
    fn kind_with_role(&self, args: &Args, mode: Mode) -> Outcome<Kind> {
        self.kind(args, &format!("is no {}", mode.name()), |state| state.mode == mode)
    }

    /// Returns the kind of `-kind`, or else the only kind whose state fits. If none fits, `lack`
    /// completes the error "The cluster …".
    fn kind(&self, args: &Args, lack: &str, fits: impl Fn(&State) -> bool) -> Outcome<Kind> {
        if let Some(kind) = chosen_kind(args)? {
            return Ok(kind);
        }
        let fitting = self.before.enabled().filter(|(_, state)| fits(state));
        match fitting.map(|(kind, _)| kind).collect::<Vec<_>>().as_slice() {
            [only] => Ok(*only),
            [] => Err(Failure::Remote(format!(
                "The cluster at {} {lack}. \"strongroom operator replication status\" shows its \
                 roles.",
                self.address()
            ))),
            _ => Err(Failure::local("Both kinds fit. Add -kind=dr or -kind=performance.")),
        }
    }

    /// Sends a request to a path below `sys/replication/<kind>/`, and prints its new warnings.
    fn change(&self, context: &str, kind: Kind, path: &str, body: Value) -> Outcome<Reply> {
        let request = ApiRequest::put(format!("sys/replication/{}/{path}", kind.name()), body);
        // No other work runs during the request, and `check_reply` prints the warnings.
        let reply = self.session.send_quietly(&request, std::future::pending())?;
        self.check_reply(context, reply)
    }

    /// Sends a request from [`follow_request`], and prints its progress and its new warnings.
    fn follow(&self, context: &str, request: &ApiRequest) -> Outcome<Reply> {
        self.check_reply(context, send_reporting(&self.session, self.session.client(), request))
    }

    /// Converts an error response to a failure. Prints the new warnings of any other response.
    fn check_reply(&self, context: &str, reply: client::Result<Reply>) -> Outcome<Reply> {
        let reply = reply.and_then(Reply::check).map_err(|error| self.failure(context, &error))?;

        let secret = Secret::of(&reply);
        for text in secret.iter().flat_map(Secret::warnings).chain(reply.header_warning()) {
            let rest = self.without_shown(text);
            if !rest.trim().is_empty() {
                out::warning(&format!("WARNING! {}", rest.trim()));
            }
        }
        Ok(reply)
    }

    fn failure(&self, context: &str, error: &client::Error) -> Failure {
        let is_denied = error.status() == Some(StatusCode::FORBIDDEN);
        if is_denied && self.before.is_dr_secondary() {
            let advice = "Give the operation token with -dr-token.";
            return Failure::Remote(format!("{context}: {error}\n\n{advice}"));
        }
        Failure::request(context, error)
    }

    /// Removes the warnings that the command has printed already from a text of the server.
    fn without_shown(&self, text: &str) -> String {
        let mut rest = text.to_owned();
        for shown in &self.shown {
            // The header joins several warnings, each with a full stop.
            rest = rest.replace(&format!("{shown}."), "").replace(shown.as_str(), "");
        }
        rest
    }

    /// Reads the status until `is_done` accepts the state of a kind, or the time is over. Shows the
    /// progress in a terminal. Returns the last state, which the caller must check again.
    fn wait(&self, kind: Kind, time: Duration, is_done: impl Fn(&State) -> bool) -> Outcome<State> {
        let is_done = |status: &Replication| is_done(status.of(kind));
        let status = poll(&self.session, time, is_done).map_err(|error| {
            Failure::Remote(format!("The change was made, but its result is unknown. {error}"))
        })?;
        Ok(status.of(kind).clone())
    }
}

/// Returns a request that makes the cluster follow a primary, which may replace the cluster's data.
fn follow_request(args: &Args, kind: Kind, endpoint: &str, mut body: Value) -> ApiRequest {
    for flag in ["allow-unsaved", "reject-losses"] {
        if args.flags.is(flag)
            && let Some(members) = body.as_object_mut()
        {
            members.insert(flag.replace('-', "_"), true.into());
        }
    }

    let path = format!("sys/replication/{}/secondary/{endpoint}", kind.name());
    ApiRequest::put(path, body)
}

/// Sends a request without the usual time limit. Prints what the server reports meanwhile: the
/// progress of saving its data, and how to undo the change.
fn send_reporting(
    session: &Session,
    client: &Client,
    request: &ApiRequest,
) -> client::Result<Reply> {
    let progress = Progress::spinner("Waiting for the server");
    session.send_with(&client.with_reports(progress.printer()), request)
}

/// Opens the session of a command. `-dr-token` replaces the user's token.
pub(in crate::commands) fn session(args: &Args) -> Outcome<Session> {
    let Some(given) = args.flags.text("dr-token") else {
        return Ok(Session::open(args)?.without_wrapping());
    };
    let token = read_token("dr-token", given)?;
    let mut session = Session::without_stored_token(args)?.without_wrapping();
    session.use_token(Some(token));
    Ok(session)
}

/// Returns the token in the value of a flag, which may name a file or standard input.
fn read_token(flag: &str, given: &str) -> Outcome<Token> {
    let text = pairs::read_text(given).map_err(Failure::Local)?;
    let empty = || Failure::Local(format!("-{flag} is empty. Give a token or @FILE."));
    Token::parse(pasted::clean(&text)).ok_or_else(empty)
}

/// Reads the status until `is_done` accepts it, or the time is over. Returns the last status. Errors
/// do not end the wait, because a cluster has no active node while it changes its role.
fn poll(
    session: &Session,
    time: Duration,
    is_done: impl Fn(&Replication) -> bool,
) -> Result<Replication, String> {
    let start = Instant::now();
    let progress = Progress::spinner("Reading the status");

    loop {
        let status = Replication::parse(session.send_once(&ApiRequest::get(state::PATH)));
        if status.as_ref().is_ok_and(&is_done) || start.elapsed() >= time {
            return status;
        }
        if let Ok(status) = &status {
            progress.say(&report::progress(status));
        }
        sleep(POLL_INTERVAL);
    }
}

/// Returns the value of `-kind`.
fn chosen_kind(args: &Args) -> Outcome<Option<Kind>> {
    let Some(name) = args.flags.text("kind").map(pasted::clean) else { return Ok(None) };

    match Kind::ALL.into_iter().find(|kind| name.eq_ignore_ascii_case(kind.name())) {
        Some(kind) => Ok(Some(kind)),
        None => Err(Failure::Local(format!("-kind must be dr or performance, not {name:?}"))),
    }
}

/// Returns the value of `-wait`, or `default`.
pub(super) fn wait_time(args: &Args, default: Duration) -> Outcome<Duration> {
    let Some(text) = args.flags.text("wait") else { return Ok(default) };
    let seconds = durations::parse(text);
    seconds
        .map(Duration::from_secs)
        .ok_or(Failure::local("-wait needs a duration, such as 30s or 0"))
}

/// Prints the consequences of a command, and fails unless the user types `yes` or has given `-yes`.
fn confirm(args: &Args, consequences: &str) -> Outcome {
    if args.prints_requests() {
        return Ok(());
    }

    terminal::warnings::print();
    out::warning(&format!("WARNING! {consequences}"));
    if args.flags.is("yes") {
        return Ok(());
    }

    if !args.is_interactive() {
        return Err(Failure::local(
            "This needs a confirmation. Run the command in a terminal, or add -yes. Nothing was \
             changed.",
        ));
    }
    crate::prompt::confirm()
}

/// Prints the result of a change: a text, or the new state as JSON or YAML.
fn print_result(args: &Args, text: &str, state: &State) {
    show::output(args, text, &Document::Leaf(state.json.clone()));
}
