//! Changes the members of a clustered backend through the API, as an operator does.

use std::{collections::BTreeMap, time::Instant};

use serde_json::{Value, json};
use tokio::time::sleep;

use super::nodes::{NODES, Nodes, POLL_INTERVAL, WAIT_MAX, member_id};
use crate::error::{Error, Result};

/// Number of attempts to make a node active. A busy machine can cause a further election.
const HANDOVERS_MAX: usize = 3;

/// The IDs of the members, each with whether it votes.
type Members = BTreeMap<String, bool>;

impl Nodes {
    /// Waits until all nodes are voters.
    pub(super) async fn until_all_vote(&mut self) -> Result<()> {
        // Autopilot promotes a new member after this time. A short time speeds up the test.
        let autopilot = json!({"server_stabilization_time": "1s"});
        self.write("sys/storage/raft/autopilot/configuration", &autopilot).await?;

        self.until_members(&all_voters()).await
    }

    /// Takes the vote from a standby.
    pub(super) async fn demote(&mut self, number: usize) -> Result<()> {
        let mut wanted = all_voters();
        wanted.insert(member_id(number), false);

        self.change("demote", number, &wanted).await
    }

    /// Gives the vote back to the only member without one.
    pub(super) async fn promote(&mut self, number: usize) -> Result<()> {
        self.change("promote", number, &all_voters()).await
    }

    /// Removes a standby from the cluster, and lets it join again without data.
    pub(super) async fn replace(&mut self, number: usize) -> Result<()> {
        let mut wanted = all_voters();
        wanted.remove(&member_id(number));
        self.change("remove-peer", number, &wanted).await?;

        self.node(number)?.wipe()?;
        self.node(number)?.start()?;
        self.until_serving().await?;

        self.until_members(&all_voters()).await
    }

    /// Makes a node active. Only then do its replies surely come from its own copy of the data.
    pub(super) async fn activate(&mut self, number: usize) -> Result<()> {
        for _ in 0..HANDOVERS_MAX {
            let active = self.active().await?;
            if active == number {
                return Ok(());
            }

            // The third node loses its vote for the step-down, so that only the wanted node can
            // take over.
            let third = (0..NODES).find(|it| ![active, number].contains(it)).unwrap_or_default();
            self.demote(third).await?;
            self.write("sys/step-down", &json!({})).await?;
            if self.successor(active, WAIT_MAX).await?.is_none() {
                break;
            }
            self.promote(third).await?;
        }
        Err(Error::new(format!("node {number} does not become active after a step-down")))
    }

    /// Sends a command about a member, and waits for its effect.
    async fn change(&mut self, command: &str, number: usize, wanted: &Members) -> Result<()> {
        let member = json!({"server_id": member_id(number)});
        self.write(&format!("sys/storage/raft/{command}"), &member).await?;

        self.until_members(wanted).await
    }

    async fn write(&mut self, path: &str, body: &Value) -> Result<()> {
        let what = format!("write {path}");
        self.request(&what, async |client| client.write(path, body).await.map(drop)).await
    }

    /// Waits until the cluster reports exactly these members and votes.
    async fn until_members(&mut self, wanted: &Members) -> Result<()> {
        let start = Instant::now();
        loop {
            let members = self.members().await?;
            if members == *wanted {
                return Ok(());
            }

            if start.elapsed() > WAIT_MAX {
                return Err(Error::new(format!(
                    "the members and their votes are {members:?}, want {wanted:?}"
                )));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn members(&mut self) -> Result<Members> {
        let path = "sys/storage/raft/configuration";
        let reply =
            self.request("list the members", async |client| client.read(path).await).await?;

        let servers =
            reply.as_ref().and_then(|it| it.data()?.pointer("/config/servers")?.as_array());
        let member = |server: &Value| {
            Some((server.get("node_id")?.as_str()?.to_owned(), server.get("voter")?.as_bool()?))
        };
        Ok(servers.into_iter().flatten().filter_map(member).collect())
    }
}

fn all_voters() -> Members {
    (0..NODES).map(|number| (member_id(number), true)).collect()
}
