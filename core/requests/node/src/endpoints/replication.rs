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
    let (node, active) = NodeControl::of(sys)?.active()?;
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
    let all = obstacles.chain(details.warnings).filter(|it| it.secondary_id.as_deref() == id);
    // Only the codes that have always done so give the response a body.
    let (differences, others): (Vec<_>, Vec<_>) = all.partition(|it| it.code == "differs");
    reply
        .with_warnings(others.into_iter().filter_map(|it| it.message).map(Warning::in_body))
        .with_warnings(differences.into_iter().filter_map(|it| it.message).map(|text| text + "."))
}

/// Returns a parameter without the white space that may surround a pasted text, unless it is empty.
fn given(text: &str) -> Option<&str> {
    Some(text.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}'))
        .filter(|text| !text.is_empty())
}

/// Declares the same command for DR and for performance replication.
fn command_routes(
    routes: &mut Routes<Services>,
    path: &str,
    help: &'static str,
    handler: fn(&mut Endpoint<Services>) -> &mut Endpoint<Services>,
) {
    for (kind, flags) in [("dr", DR_COMMAND), ("performance", PERFORMANCE_COMMAND)] {
        // A process builds its routes only once.
        let pattern = format!("replication/{kind}/{path}").leak();
        handler(routes.at(pattern, help).distinct().flags(flags)).writes(Writes::Local);
    }
}
