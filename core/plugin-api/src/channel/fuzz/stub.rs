//! A stub for all objects that the fuzzed channel serves. Its answers are constant, because the
//! fuzzer tests only the channel.

use std::{future::pending, sync::Arc};

use async_trait::async_trait;
use tokio::task;

use crate::{
    Bytes, Candidate, Capabilities, Check, ClusteredStorage, Connection, Describe, Entry,
    EntryStream, Fingerprint, Member, Membership, MessageReceiver, MessageSender, NodeIdentity, Op,
    Opened, Page, PeerService, Progress, Provider, Result, Secret, Settings, Storage, Transport,
    Version, Write,
    channel::{Instances, RemoteBackend},
};

/// Implements each interface without state. Some methods never end, so that only a cancel ends them.
pub(super) struct Stub;

pub(super) fn node() -> NodeIdentity {
    NodeIdentity { id: "a".into(), address: "a:1".into(), fingerprint: "ab".into() }
}

/// Sends each message of a connection back.
pub(super) async fn echo(mut connection: Connection) -> Result<()> {
    while let Some(message) = connection.receiver.receive().await? {
        connection.sender.send(message).await?;
    }
    Ok(())
}

pub(super) async fn read_all(mut entries: Box<dyn EntryStream>) -> Result<()> {
    while !entries.next().await?.is_empty() {}
    Ok(())
}

fn opened() -> Opened {
    Opened { storage: Some(Arc::new(Stub)), ..Opened::default() }
}

fn connection() -> Connection {
    Connection { peer: node().fingerprint, sender: Box::new(Stub), receiver: Box::new(Stub) }
}

#[async_trait]
impl Provider for Stub {
    fn name(&self) -> &str {
        "stub"
    }

    async fn open(&self, _: Settings) -> Result<Opened> {
        Ok(opened())
    }
}

#[async_trait]
impl Instances for Stub {
    async fn open_object(&self, _: RemoteBackend) -> Result<Opened> {
        Ok(opened())
    }
}

#[async_trait]
impl Storage for Stub {
    fn capabilities(&self) -> Capabilities {
        Capabilities::basic()
    }

    async fn get(&self, _: Op, _: &str) -> Result<Option<Entry>> {
        Ok(None)
    }

    async fn list(&self, _: Op, _: &str, _: &str, _: usize) -> Result<Page> {
        Ok(Page::default())
    }

    async fn apply(&self, _: Op, _: &[Check], _: &[Write]) -> Result<Vec<Version>> {
        Ok(Vec::new())
    }

    fn clustered(&self) -> Option<&dyn ClusteredStorage> {
        Some(self)
    }
}

#[async_trait]
impl ClusteredStorage for Stub {
    fn this_node(&self) -> NodeIdentity {
        node()
    }

    fn membership(&self) -> Membership {
        Membership::Member
    }

    async fn bootstrap(&self, _: Op) -> Result<()> {
        pending().await
    }

    async fn join(&self, _: Op, _: Vec<NodeIdentity>) -> Result<()> {
        Ok(())
    }

    async fn add(&self, _: Op, _: NodeIdentity, _: Candidate) -> Result<()> {
        Ok(())
    }

    async fn members(&self, _: Op) -> Result<Vec<Member>> {
        Ok(Vec::new())
    }

    async fn remove(&self, _: Op, _: &str) -> Result<()> {
        Ok(())
    }

    async fn promote(&self, _: Op, _: &str) -> Result<()> {
        Ok(())
    }

    async fn demote(&self, _: Op, _: &str) -> Result<()> {
        Ok(())
    }

    async fn transfer_leadership(&self, _: Op) -> Result<()> {
        Ok(())
    }

    async fn preview_take_over(&self, _: Op) -> Result<Option<Arc<dyn Storage>>> {
        Ok(opened().storage)
    }

    fn progress(&self) -> Progress {
        Progress::default()
    }

    async fn export(&self, _: Op) -> Result<Box<dyn EntryStream>> {
        Ok(Box::new(Self))
    }

    async fn import(&self, _: Op, entries: Box<dyn EntryStream>) -> Result<()> {
        read_all(entries).await
    }

    fn set_description(&self, describe: Describe) {
        describe();
    }
}

#[async_trait]
impl EntryStream for Stub {
    async fn next(&mut self) -> Result<Vec<(String, Bytes)>> {
        Ok(vec![("key".into(), "value".into())])
    }
}

#[async_trait]
impl Transport for Stub {
    fn address(&self) -> &str {
        "a:1"
    }

    fn generate_key(&self) -> Result<Secret<Vec<u8>>> {
        Ok(Secret::new(vec![1]))
    }

    fn start(&self, _: &Secret<Vec<u8>>, service: Arc<dyn PeerService>) -> Result<Fingerprint> {
        task::spawn(async move { service.serve(connection()).await });
        Ok(node().fingerprint)
    }

    async fn connect(&self, _: Op, _: &str, _: &Fingerprint) -> Result<Connection> {
        Ok(connection())
    }
}

#[async_trait]
impl PeerService for Stub {
    async fn serve(&self, connection: Connection) {
        drop(echo(connection).await);
    }
}

#[async_trait]
impl MessageSender for Stub {
    /// An empty message finds the connection busy.
    async fn send(&mut self, message: Bytes) -> Result<()> {
        if message.is_empty() {
            task::yield_now().await;
        }
        Ok(())
    }
}

#[async_trait]
impl MessageReceiver for Stub {
    async fn receive(&mut self) -> Result<Option<Bytes>> {
        pending().await
    }
}
