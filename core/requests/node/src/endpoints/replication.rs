//! `sys/replication/`. The files below declare the parameters. `roles/commands.rs` checks the role and
//! carries out the commands.

mod primary;
mod secondary;
mod status;

use logical::Call;
use replication::Kind;
use sdk::{Endpoint, Flag, Reply, Result, Routes, Warning, Writes};
use sys::{Services, events::log_on_commit, transaction};

use crate::{
    node::control::NodeControl,
    roles::commands::{Command, ReplicationCommand},
};

/// Flags of an endpoint that changes DR replication.
const DR_COMMAND: &[Flag] = &[Flag::OnDrSecondaries, Flag::ChangesRole];
/// Flags of an endpoint that changes performance replication.
const PERFORMANCE_COMMAND: &[Flag] = &[Flag::BeforeFirstCopy, Flag::ChangesRole];

pub(super) fn routes(routes: &mut Routes<Services>) {
    status::routes(routes);
    primary::routes(routes);
    secondary::routes(routes);
}

/// Returns the kind of replication that the path of a request names.
fn kind(call: &Call<'_>) -> Kind {
    if call.path.starts_with("replication/dr/") { Kind::Dr } else { Kind::Performance }
}

/// Begins a command in the transaction of a request.
async fn begin<'c>(sys: &Services, call: &Call<'c>, kind: Kind) -> Result<Command<'c>> {
    let transaction = transaction(call)?;
    let control = NodeControl::of(sys)?;
    let node = control.node()?;
    let active = control.active()?;
    Command::begin(&node, &active, transaction, kind).await
}

/// Carries out a command for the kind that the path names. `event` describes it in the log.
async fn run(
    sys: &Services,
    call: &Call<'_>,
    command: ReplicationCommand<'_>,
    event: &str,
) -> Result<Reply> {
    begin(sys, call, kind(call)).await?.run(command).await?;
    log_on_commit(call, format!("{} replication: {event}", kind(call).as_str()));
    Ok(Reply::none())
}

/// Warns of what this secondary, or the secondary with this ID, would lack as the primary. A failure
/// of the check is a warning too, because it must not prevent a promotion.
async fn with_differences(
    sys: &Services,
    call: &Call<'_>,
    id: Option<&str>,
    reply: Reply,
) -> Reply {
    let details = match status::describe(sys, kind(call)).await {
        Ok(status) => status.details.unwrap_or_default(),
        Err(error) => {
            return reply.with_warning(Warning::in_body(format!(
                "cannot check the readiness of the new primary: {error}; run \"strongroom operator \
                 replication status\" on it"
            )));
        }
    };

    let obstacles = details.problems.into_iter().filter(|problem| problem.code == "not-ready");
    let mut in_body = Vec::new();
    let mut differences = Vec::new();
    // `id` is `None` on a secondary, whose own problems have no `secondary_id`.
    for problem in obstacles.chain(details.warnings) {
        if problem.secondary_id.as_deref() != id {
            continue;
        }
        let Some(message) = problem.message else { continue };

        // A warning about a mere difference must not give the response a body. The other codes have
        // always done so, and keep that behavior.
        if problem.code == "differs" {
            differences.push(message + ".");
        } else {
            in_body.push(Warning::in_body(message));
        }
    }

    reply.with_warnings(in_body).with_warnings(differences)
}

/// Returns a parameter without the white space that may surround a pasted text, unless it is empty.
fn non_blank(text: &str) -> Option<&str> {
    let trimmed = text.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
    if trimmed.is_empty() { None } else { Some(trimmed) }
}

/// Declares the same command for DR and for performance replication.
fn command_routes(
    routes: &mut Routes<Services>,
    path: &str,
    help: &'static str,
    handler: fn(&mut Endpoint<Services>) -> &mut Endpoint<Services>,
) {
    for (kind, flags) in [("dr", DR_COMMAND), ("performance", PERFORMANCE_COMMAND)] {
        // The leak is bounded, because a process builds its routes only once.
        let pattern = format!("replication/{kind}/{path}").leak();
        handler(routes.at(pattern, help).distinct().flags(flags)).writes(Writes::Local);
    }
}
