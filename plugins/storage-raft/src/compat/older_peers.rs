//! Fallbacks for members that run an older release.
//!
//! The fields of the messages that such members ignore or omit are described in
//! [`message`](crate::message).

use std::time::Duration;

use plugin_api::{ErrorKind, Result};

use crate::{
    message::{FollowerReport, ProbeReply, ReplyBody},
    settings::TIMEOUT_MIN,
    types::{NodeId, NodeInfo},
};

/// Returns the duration of the promise that a follower has given with a reply. During its
/// [promise](crate::promise), a follower votes for no other node.
///
/// An older release sends no `longer_promise_millis`, or no report at all. Without a report, the
/// follower still keeps the shortest possible promise.
pub(crate) fn promise_in(report: Option<FollowerReport>) -> Duration {
    let Some(report) = report else { return TIMEOUT_MIN };
    Duration::from_millis(report.promise_millis.max(report.longer_promise_millis))
}

/// Moves the leader to the front of the members to which a node announces its role.
///
/// A follower of an older release confirms a role without recording it, which would end the
/// announcement before the leader gets it.
pub(crate) fn put_leader_first(members: &mut [(&NodeId, &NodeInfo)], leader: Option<&NodeId>) {
    members.sort_by_key(|(id, _)| Some(*id) != leader);
}

/// Returns the content of the reply to a probe. Fails only after a timeout.
///
/// An older release does not know the request and closes the connection. So every other failure
/// becomes an empty reply.
pub(crate) fn probe_reply_in(reply: Result<ReplyBody>) -> Result<ProbeReply> {
    match reply {
        Ok(ReplyBody::Probed(reply)) => Ok(reply),
        Err(error) if error.kind == ErrorKind::Timeout => Err(error),
        Ok(_) | Err(_) => Ok(ProbeReply::default()),
    }
}
