//! `sys/replication/`: the endpoints, and their interface to the node.
//!
//! The files below declare the parameters. The node checks the role and carries out the commands
//! (`roles/commands.rs` in the crate `node`).

pub(crate) mod handover;
mod primary;
mod secondary;
pub(crate) mod status;
pub(crate) mod surface;

use async_trait::async_trait;
use barrier::Transaction;
use logical::{Call, Memo, View};
use replication::{
    Kind,
    link::{IssuedToken, TokenRequest},
};
use sdk::{Endpoint, Error, Flag, Reply, Result, Routes, Warning, Writes};

use crate::{ReplicationStatus, Services, events::log_on_commit, rotate::transaction};

/// Flags of an endpoint that changes DR replication.
const DR_COMMAND: &[Flag] = &[Flag::OnDrSecondaries, Flag::ChangesRole];
/// Flags of an endpoint that changes performance replication.
const PERFORMANCE_COMMAND: &[Flag] = &[Flag::BeforeFirstCopy, Flag::ChangesRole];

/// Operations of the node on its replication. Their changes take effect with the commit of the given
/// transaction.
#[async_trait]
pub trait Replication: Send + Sync {
    /// Returns the status of one kind of replication.
    async fn status(&self, kind: Kind) -> Result<ReplicationStatus>;

    /// Carries out a command, if the role of the cluster permits it.
    async fn run(
        &self,
        transaction: &Transaction,
        kind: Kind,
        command: ReplicationCommand<'_>,
    ) -> Result<()>;

    /// Saves a safety snapshot, and then carries out a command. Returns the warning about the
    /// snapshot, unless the client has received it already.
    async fn follow(
        &self,
        transaction: &Transaction,
        kind: Kind,
        command: FollowCommand<'_>,
        rejects_losses: bool,
        memo: &Memo,
    ) -> Result<Option<String>>;

    /// Creates the activation token of a new secondary.
    async fn issue_token(
        &self,
        transaction: &Transaction,
        kind: Kind,
        request: TokenRequest<'_>,
    ) -> Result<IssuedToken>;

    /// Creates a key pair for the encryption of an activation token, and returns the public key.
    async fn generate_public_key(&self, transaction: &Transaction, kind: Kind) -> Result<String>;

    /// Adds a shared key for batch tokens, if this cluster has such keys and is no secondary.
    async fn rotate_batch_key(&self, root: &dyn View) -> Result<()>;

    /// Reports whether the cluster is a DR secondary.
    fn is_dr_secondary(&self) -> Result<bool>;
}

/// A change of the role or the links of a cluster.
#[derive(Clone, Copy)]
pub enum ReplicationCommand<'a> {
    /// Makes the cluster a primary, which gives this address to its secondaries.
    EnablePrimary(Option<&'a str>),
    /// Makes a primary a secondary. The secondary with this ID then promotes itself.
    Demote(Option<&'a str>),
    /// Demotes a DR primary in favour of the secondary with this ID, and relays requests to it.
    Move(&'a str),
    /// Runs the checks of [`Move`](Self::Move), and changes nothing.
    CheckMove(&'a str),
    /// Lets the secondary with this ID compare all its entries with those of this primary.
    Compare(&'a str),
    /// Ends the replication of a primary.
    DisablePrimary,
    /// Ends the link to the secondary with this ID.
    Revoke(&'a str),
    /// Makes a secondary a primary.
    Promote {
        /// Address that the new primary gives to its secondaries.
        primary_cluster_addr: Option<&'a str>,
        /// Whether the secondary is promoted although it is known to lack data.
        force: bool,
    },
    /// Ends the replication of a secondary, which keeps its data.
    DisableSecondary,
    /// Makes a secondary connect again.
    Recover,
}

/// A command that lets a primary replace the data of this cluster.
#[derive(Clone, Copy)]
pub enum FollowCommand<'a> {
    /// Makes the cluster a secondary, with this activation token.
    Enable(&'a str),
    /// Makes a secondary follow the primary of this activation token.
    UpdateToken(&'a str),
    /// Makes a secondary look for its primary at these addresses, or at the known ones.
    UpdateAddresses(&'a [String]),
    /// Makes a secondary request a full copy.
    Reindex,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    status::routes(routes);
    primary::routes(routes);
    secondary::routes(routes);
}

/// Returns the kind of replication that the path of a request names.
fn kind(call: &Call<'_>) -> Kind {
    if call.path.starts_with("replication/dr/") { Kind::Dr } else { Kind::Performance }
}

fn control(sys: &Services) -> Result<&dyn Replication> {
    sys.control.replication().ok_or_else(Error::unsupported_path)
}

/// Carries out a command for the kind that the path names. `event` describes it in the log.
async fn run(
    sys: &Services,
    call: &Call<'_>,
    command: ReplicationCommand<'_>,
    event: &str,
) -> Result<Reply> {
    control(sys)?.run(transaction(call)?, kind(call), command).await?;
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
    let details = match async { control(sys)?.status(kind(call)).await }.await {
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
