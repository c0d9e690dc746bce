//! `sys/replication/status`, which says that the cluster has no replication.
//!
//! `vault debug` ends its whole recording if this path fails.

use sdk::{Context, JsonSchema, Nothing, PathAuth, Reply, Result, Routes};
use serde::Serialize;

use crate::Services;

#[derive(JsonSchema, Serialize)]
struct Status {
    /// Always `disabled`.
    mode: &'static str,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("replication/status", "Shows whether the cluster replicates to other clusters.")
        .auth(PathAuth::None)
        .read(status);
}

async fn status(_: &Services, _: Context<'_>, _: Nothing) -> Result<Reply<Status>> {
    Reply::new(&Status { mode: "disabled" })
}
