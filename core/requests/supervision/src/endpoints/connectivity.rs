//! `sys/ha-status/connectivity` and `sys/ha-status/forget`: test the nodes of the cluster, and
//! remove a node from the list of those that must respond.

use sdk::{Context, Error, Flag, JsonSchema, Reply, Result, Routes, Writes};
use serde::Deserialize;
use sys::{Connectivity, Services, events::log_now};

use crate::cluster::{connectivity::test_connections, known_nodes::forget_node};

#[derive(Deserialize, JsonSchema)]
struct NodeAddress {
    /// Name or cluster address of the node, or an API address that no other node has.
    #[serde(default)]
    address: String,
}

#[derive(Deserialize, JsonSchema)]
struct Test {
    /// Whether all nodes first recheck their plugins, databases and audit devices.
    #[serde(default)]
    fresh: bool,
}

pub(super) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("ha-status/connectivity", "Tests the connections to the nodes of the cluster.")
        .reaches(&["ha-status"])
        .flags(&[Flag::OnDrSecondaries])
        .read(test);
    routes
        .at(
            "ha-status/forget",
            "Removes a decommissioned node from a cluster with a shared storage backend.",
        )
        .reaches(&["ha-status"])
        .flags(&[Flag::OnDrSecondaries])
        .write(forget)
        .writes(Writes::Local);
}

async fn test(sys: &Services, _: Context<'_>, input: Test) -> Result<Reply<Connectivity>> {
    let connectivity = test_connections(&*sys.part()?, &*sys.part()?, input.fresh).await?;
    Ok(Reply::new(&connectivity)?.audited(&["last_echo"], &[]))
}

async fn forget(sys: &Services, cx: Context<'_>, input: NodeAddress) -> Result<Reply> {
    let address = input.address.trim().trim_end_matches('/');
    if address.is_empty() {
        return Err(Error::invalid("the address is missing; send the name of the node"));
    }
    forget_node(&*sys.part()?, address).await?;
    log_now(&cx, &format!("a client has removed {address:?} from the known nodes"));
    Ok(Reply::none())
}
