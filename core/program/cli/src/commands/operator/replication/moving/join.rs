//! The first steps of a move: checks before any change, and the link between the clusters.

use std::{thread::sleep, time::Duration};

use client::{ApiRequest, Reply};
use serde_json::{Value, json};
use terminal::{
    Args, Failure, Outcome, out,
    show::{self, text::printable},
};

use super::{
    super::{
        follow_request, send_reporting,
        state::{Kind, Mode, Replication},
    },
    note,
    pair::{Pair, Side, Stage},
};
use crate::{commands::operator::verify, progress::Progress, session::Session};

/// The fields of `sys/storage/limits`, which are parameters of `sys/verify` too.
const LIMITS: [&str; 3] = ["max_key_bytes", "max_value_bytes", "max_entry_bytes"];
/// Types of the mounts that each cluster has.
const BUILT_IN: [&str; 4] = ["cubbyhole", "identity", "system", "token"];
/// Time in which the join of an interrupted run ends, once it has used its activation token.
const JOIN_TIME: Duration = Duration::from_secs(3);

/// The limits of a storage, as parameters of `sys/verify`.
pub(super) type Limits = Vec<(&'static str, String)>;

/// Checks that the old cluster has a release that can move, and warns of a hold.
pub(super) fn check_old_cluster(pair: &Pair) -> Outcome {
    let context = "Error reading the old cluster. Check its release, and the policy of the token";
    // This request only tests the release. An older one lacks the endpoint, would ignore the
    // limits, and would fail only at the switch.
    pair.old.session.request(context, &ApiRequest::get("sys/storage/limits"))?;

    // A hold only gets a warning, because some holds end by themselves.
    let hold = pair.old.session.request(context, &ApiRequest::get("sys/hold"))?;
    let hold = show::data(&hold);
    let mut reasons = hold.get("reasons").and_then(Value::as_array).cloned().unwrap_or_default();
    // The undo window is the last reason, and stops no move.
    if hold.contains_key("undo_window_end") {
        reasons.pop();
    }

    if let Some(reason) = reasons.first().and_then(Value::as_str) {
        let reason = printable(reason);
        out::warning(&format!("WARNING! A hold of the old cluster can stop the move: {reason}."));
    }
    Ok(())
}

/// Checks that the new cluster has no data, and returns the limits of its storage.
pub(super) fn check_new_cluster(args: &Args, pair: &Pair) -> Outcome<Limits> {
    if !args.flags.has("to-token") {
        return Err(Failure::local("Give the root token of the new cluster with -to-token."));
    }

    let session = &pair.new.session;
    let context = "Error reading the new cluster with -to-token";
    if let Some(first) = user_data(session, context)?.first() {
        return Err(Failure::Remote(format!(
            "The cluster at {} has {}, and a move would delete all its data. Check the address of \
             -to. If it is right, remove all mounts, namespaces and entities there. Nothing was changed.",
            pair.new.address(),
            printable(first)
        )));
    }

    let reply = session.find(context, &ApiRequest::get("sys/storage/limits"))?;
    if let Some(problem) = reply.as_ref().and_then(|it| it.data()?.get("problem")?.as_str()) {
        return Err(Failure::Remote(format!(
            "The new cluster cannot take the data: {}. Nothing was changed.",
            printable(problem)
        )));
    }

    let limit = |name| Some((name, reply.as_ref()?.data()?.get(name)?.as_u64()?.to_string()));
    let limits: Option<Limits> = LIMITS.into_iter().map(limit).collect();
    limits.ok_or(Failure::remote("The new cluster does not name its limits. Upgrade it."))
}

/// Describes what a join would delete: the mounts, namespaces and entities of a cluster, except for
/// the built-in mounts.
fn user_data(session: &Session, context: &str) -> Outcome<Vec<String>> {
    let mut content = Vec::new();
    for (path, prefix) in [("sys/mounts", ""), ("sys/auth", "auth/")] {
        for (name, mount) in show::data(&session.request(context, &ApiRequest::get(path))?) {
            if !mount.get("type").and_then(Value::as_str).is_some_and(|it| BUILT_IN.contains(&it)) {
                content.push(format!("the mount {prefix}{name}"));
            }
        }
    }

    for (path, word) in [("sys/namespaces", "namespace"), ("identity/entity/name", "entity")] {
        let listed = session.find(context, &ApiRequest::list(path))?;
        let names = listed.as_ref().and_then(|reply| reply.data()?.get("keys")?.as_array());
        content.extend(names.into_iter().flatten().map(|name| format!("the {word} {name}")));
    }
    Ok(content)
}

/// Checks that each entry of the old cluster is intact, and fits into the new storage.
pub(super) fn check_limits(pair: &Pair, limits: &Limits) -> Outcome {
    let old = &pair.old.session;
    let progress = Progress::spinner("checking the limits");
    let report = verify::read_report(old, limits, |text| progress.report(text))?;
    drop(progress);
    verify::warn(&report);
    if !report.damaged.is_empty() {
        return Err(Failure::Remote(format!(
            "{}\n\nThese entries cannot move. Raise the limits of the new storage, or delete or \
             replace the entries. Nothing was changed.",
            verify::damage_table(&report)
        )));
    }
    note("Limits", &format!("all {} entries fit into the new storage", report.entries));
    Ok(())
}

/// Returns the stage of the move, after a join in progress has had time to end.
pub(super) fn settled_stage(pair: &Pair) -> Outcome<Stage> {
    let status = pair.old.status().map_err(Failure::Remote)?;
    if has_used_token(&status, &pair.new.secondary_id()) {
        sleep(JOIN_TIME);
    }

    pair.stage()
}

/// Reports whether the DR secondary `id` has used its activation token.
fn has_used_token(primary: &Replication, id: &str) -> bool {
    primary.of(Kind::Dr).secondary(id).is_some_and(|peer| !peer.pending)
}

/// Makes the new cluster a DR secondary of the old one. Returns its ID.
pub(super) fn join(args: &Args, pair: &Pair) -> Outcome<String> {
    let old = &pair.old;
    let id = pair.new.secondary_id();
    let status = old.status().map_err(Failure::Remote)?;

    // An interrupted run may have enabled replication, or used an activation token. If its join has
    // not succeeded, its link is removed before a new token is created.
    if status.of(Kind::Dr).mode == Mode::Disabled {
        change(old, "Error enabling replication", "primary/enable", json!({}))?;
    } else if has_used_token(&status, &id) {
        if let Stage::Joined(id) = settled_stage(pair)? {
            return Ok(id);
        }
        let context = "Error removing the link of an interrupted run";
        change(old, context, "primary/revoke-secondary", json!({ "id": id }))?;
    }

    let context = "Error adding the new cluster";
    let reply = change(old, context, "primary/secondary-token", json!({ "id": id }))?;
    let token = reply.member("wrap_info").and_then(|info| info.get("token"));
    let token = token.ok_or_else(|| Failure::remote("The response has no activation token"))?;

    let request = follow_request(args, Kind::Dr, "enable", json!({ "token": token }));
    // An activation token works only once, so the request is not retried.
    let once = pair.new.session.client().with_wrap_ttl("").without_retries();
    let reply = send_reporting(&pair.new.session, &once, &request);
    reply.and_then(Reply::check).map_err(|error| Failure::request("Error joining", &error))?;

    note("Link", &format!("the new cluster is the DR secondary {id:?}"));
    Ok(id)
}

/// Sends a request to a path below `sys/replication/dr/` once. If its response is lost, the
/// cluster may have changed its role, and would refuse a repetition.
pub(super) fn change(side: &Side, context: &str, path: &str, body: Value) -> Outcome<Reply> {
    let reply =
        side.session.send_once(&ApiRequest::put(format!("sys/replication/dr/{path}"), body));
    reply.and_then(Reply::check).map_err(|error| Failure::request(context, &error))
}
