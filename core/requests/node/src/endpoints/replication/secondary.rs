//! `sys/replication/dr/secondary/` and `sys/replication/performance/secondary/`, `reindex` and
//! `recover`. The generation of operation tokens is in `sys/src/root_token.rs`.

use logical::IfUnsaved;
use replication::{DR_SECONDARY_FOLDER, Kind};
use sdk::{
    Context, Error, JsonSchema, Nothing, PathAuth, Reply, Result, Routes, Sensitive, Writes,
};
use serde::{Deserialize, Serialize};
use sys::{Services, events::log_on_commit};

use super::{DR_COMMAND, begin, command_routes, kind, non_blank, run, with_differences};
use crate::roles::commands::{FollowCommand, IfIncomplete, ReplicationCommand};

/// The node takes this parameter out of the request, and uses it as the request's token.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct Authorization {
    /// DR operation token. It replaces the token in the header.
    #[serde(rename = "dr_operation_token")]
    _token: Sensitive,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct Enable {
    /// Activation token from the primary.
    token: Sensitive,
    /// Whether the request continues if the present data cannot be saved first.
    allow_unsaved: bool,
    /// Whether the request fails without a saved copy, even with `allow_unsaved`.
    reject_losses: bool,
    /// Accepted, but has no effect: the secondary connects only to the cluster port.
    #[serde(rename = "primary_api_addr")]
    _primary_api_addr: String,
    /// Accepted, but has no effect: the token authenticates the primary.
    #[serde(rename = "ca_file")]
    _ca_file: String,
    /// Accepted, but has no effect: the token authenticates the primary.
    #[serde(rename = "ca_path")]
    _ca_path: String,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct Update {
    #[serde(flatten)]
    activation: Enable,
    /// Cluster addresses of the primary, instead of a token.
    update_primary_addrs: Vec<String>,
    #[serde(flatten)]
    _authorization: Authorization,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct Reindex {
    /// Whether the request continues if the present data cannot be saved first.
    allow_unsaved: bool,
    /// Whether the request fails without a saved copy, even with `allow_unsaved`.
    reject_losses: bool,
    #[serde(flatten)]
    _authorization: Authorization,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct Promote {
    /// Address at which secondaries reach the cluster port, such as that of a TCP load balancer.
    primary_cluster_addr: String,
    /// Whether to promote the secondary even if it is known to be missing data.
    force: bool,
    #[serde(flatten)]
    _authorization: Authorization,
}

#[derive(JsonSchema, Serialize)]
struct PublicKey {
    /// Public key to pass to "secondary-token".
    secondary_public_key: String,
}

pub(super) fn routes(routes: &mut Routes<Services>) {
    let help = "Makes this cluster a secondary. Its data is replaced by the primary's.";
    command_routes(routes, "secondary/enable", help, |it| it.auth(PathAuth::Sudo).write(enable));

    let help = "Generates a public key that the primary uses to encrypt an activation token.";
    command_routes(routes, "secondary/generate-public-key", help, |it| {
        it.write(generate_public_key)
    });

    let help = "Points this secondary to another primary, discarding commits that primary lacks.";
    command_routes(routes, "secondary/update-primary", help, |it| it.write(update_primary));

    let help = "Promotes this secondary to primary.";
    command_routes(routes, "secondary/promote", help, |it| it.write(promote));

    let help = "Disables replication on this secondary, which keeps its data.";
    command_routes(routes, "secondary/disable", help, |it| it.write(disable));

    for path in ["replication/reindex", "replication/dr/secondary/reindex"] {
        let help = "Compares this secondary's data with the primary's and repairs differences.";
        routes
            .at(path, help)
            .distinct()
            .flags(DR_COMMAND)
            .auth(PathAuth::Sudo)
            .write(reindex)
            .writes(Writes::Local);
    }
    for path in ["replication/recover", "replication/dr/secondary/recover"] {
        let help = "Reconnects this secondary to its primary immediately.";
        routes
            .at(path, help)
            .distinct()
            .flags(DR_COMMAND)
            .auth(PathAuth::Sudo)
            .write(recover)
            .writes(Writes::Local);
    }
    routes
        .at("replication/dr/secondary/operation-token/delete", "Deletes the DR operation token.")
        .flags(DR_COMMAND)
        .write(delete_token)
        .writes(Writes::Local)
        .using_reserve();
}

async fn enable(sys: &Services, cx: Context<'_>, input: Enable) -> Result<Reply> {
    let token = non_blank(input.token.expose()).ok_or_else(|| {
        Error::invalid("'token' is missing; create one on the primary, at primary/secondary-token")
    })?;
    let event = "this cluster is a secondary now, and the data of the primary replaces its data";
    follow(sys, cx, FollowCommand::Enable(token), &input, event).await
}

/// Lets this cluster follow a primary. `event` describes the command in the log.
async fn follow(
    sys: &Services,
    cx: Context<'_>,
    command: FollowCommand<'_>,
    input: &Enable,
    event: &str,
) -> Result<Reply> {
    let kind = kind(&cx);
    let if_unsaved = IfUnsaved::from_parameters(input.allow_unsaved, input.reject_losses);
    let undo = begin(sys, &cx, kind).await?.follow(command, if_unsaved, cx.memo).await?;
    log_on_commit(&cx, format!("{} replication: {event}", kind.as_str()));
    Ok(Reply::none().with_warnings(undo))
}

async fn generate_public_key(
    sys: &Services,
    cx: Context<'_>,
    _: Authorization,
) -> Result<Reply<PublicKey>> {
    let key = begin(sys, &cx, kind(&cx)).await?.generate_public_key().await?;
    Reply::new(&PublicKey { secondary_public_key: key })
}

async fn update_primary(sys: &Services, cx: Context<'_>, input: Update) -> Result<Reply> {
    let addresses = &input.update_primary_addrs;
    let command = match non_blank(input.activation.token.expose()) {
        None => FollowCommand::UpdateAddresses(addresses),
        Some(token) if addresses.is_empty() => FollowCommand::UpdateToken(token),
        Some(_) => {
            return Err(Error::invalid(
                "'token' contains the addresses of the primary; leave out 'update_primary_addrs'",
            ));
        }
    };
    follow(sys, cx, command, &input.activation, "the primary of this secondary was updated").await
}

async fn promote(sys: &Services, cx: Context<'_>, input: Promote) -> Result<Reply> {
    let primary_cluster_addr = non_blank(&input.primary_cluster_addr);
    let if_incomplete = if input.force { IfIncomplete::Promote } else { IfIncomplete::Reject };
    let command = ReplicationCommand::Promote { primary_cluster_addr, if_incomplete };
    let reply = run(sys, &cx, command, "this cluster was promoted, and is a primary now").await?;
    Ok(with_differences(sys, &cx, None, reply).await)
}

async fn disable(sys: &Services, cx: Context<'_>, _: Authorization) -> Result<Reply> {
    let event = "disabled on this secondary, which keeps its data";
    run(sys, &cx, ReplicationCommand::DisableSecondary, event).await
}

async fn reindex(sys: &Services, cx: Context<'_>, input: Reindex) -> Result<Reply> {
    let kind = if sys.control.is_dr_secondary()? { Kind::Dr } else { kind(&cx) };

    let command = FollowCommand::Reindex;
    let if_unsaved = IfUnsaved::from_parameters(input.allow_unsaved, input.reject_losses);
    let undo = begin(sys, &cx, kind).await?.follow(command, if_unsaved, cx.memo).await?;
    log_on_commit(&cx, format!("{} replication: a full copy was requested", kind.as_str()));
    Ok(Reply::none().with_warnings(undo))
}

async fn recover(sys: &Services, cx: Context<'_>, _: Authorization) -> Result<Reply> {
    for kind in [Kind::Dr, Kind::Performance] {
        begin(sys, &cx, kind).await?.run(ReplicationCommand::Recover).await?;
    }
    log_on_commit(&cx, "replication: a new connection to the primary was requested");
    Ok(Reply::none())
}

async fn delete_token(sys: &Services, cx: Context<'_>, _: Nothing) -> Result<Reply> {
    sys::check_dr_secondary(sys)?;
    let Some(caller) = cx.caller.filter(|caller| !caller.token_id.is_empty()) else {
        return Err(Error::invalid("a batch token cannot be deleted; it ends with its TTL"));
    };

    let own = cx.view.in_namespace(DR_SECONDARY_FOLDER)?;
    sys.tokens.revoke(&*own, &caller.token_id, cx.now).await?;
    log_on_commit(&cx, "an operation token was deleted");
    Ok(Reply::none())
}
