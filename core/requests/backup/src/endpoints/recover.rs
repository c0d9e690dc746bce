//! `sys/storage/raft/snapshot-recover`: recovers one mount, KV path or policy from a snapshot.
//!
//! [`sys::recover`] has the steps, because they depend on the KV secrets engine.

use sdk::{Context, Flag, PathAuth, Reply, Result, Routes, Writes};
use sys::{
    Services,
    recover::{Input, Output},
};

use crate::recover::Host;

pub(super) fn routes(routes: &mut Routes<Services>) {
    let help = "Recovers a secrets mount, a KV path or a policy from the snapshot in the body. The \
                parameters are in the query.";
    // A performance secondary cannot forward an upload, so it always runs the handler itself.
    routes
        .at("storage/raft/snapshot-recover", help)
        .reaches(&["storage/raft/snapshot"])
        .flags(&[Flag::InNamespaces, Flag::OnDrSecondaries, Flag::Archive])
        .auth(PathAuth::Sudo)
        .write(recover)
        .writes(Writes::Local);
}

async fn recover(sys: &Services, cx: Context<'_>, input: Input) -> Result<Reply<Output>> {
    sys::recover::run(sys, cx, input, Host::find).await
}
