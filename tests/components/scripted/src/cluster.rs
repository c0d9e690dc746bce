//! The scripted clustered storage, and the scripted objects that it exchanges with the server.

use std::{fmt::Debug, sync::Arc};

use plugin_api::{
    Bytes, Candidate, ClusteredStorage, Connection, Describe, EntryStream, Member, Membership,
    NodeIdentity, Op, PeerService, Probe, Progress, Result, Storage, Transport, async_trait,
};

use crate::{provider::Scripted, script::Script, values::Values};

/// The cluster of a scripted storage. `bootstrap` calls each method of the transport.
pub(crate) struct ScriptedCluster {
    script: Arc<Script>,
    node: NodeIdentity,
    transport: Arc<dyn Transport>,
}

/// An endless stream of entries.
pub(crate) struct ScriptedEntries(pub(crate) Arc<Script>);

/// A service that sends each message back.
struct Echo(Arc<Script>);

/// Adds a small value to the digest.
fn record_value(script: &Script, value: &impl Debug) {
    script.record("value", &[format!("{value:?}").as_bytes()]);
}

/// Adds the next batch of a stream, or its error, to the digest.
async fn record_batch(script: &Script, entries: &mut dyn EntryStream) {
    match entries.next().await {
        Ok(batch) => batch.iter().for_each(|(key, value)| script.record(key, &[value])),
        Err(error) => record_value(script, &error),
    }
}

impl ScriptedCluster {
    pub(crate) fn new(script: Arc<Script>, transport: Arc<dyn Transport>) -> Self {
        Self { node: script.values().node(), script, transport }
    }

    fn call(&self, op: Op, method: &str, arguments: impl Debug) -> Result<Values> {
        self.script.call(op, method, &[format!("{arguments:?}").as_bytes()])
    }

    async fn use_transport(&self, op: Op) {
        let script = &self.script;
        let transport = &self.transport;
        record_value(script, &transport.address());
        record_value(script, &transport.generate_key().map(|key| key.expose().clone()));

        let mut values = script.values();
        let service = Arc::new(Echo(script.clone()));
        record_value(script, &transport.start(&values.bytes(300).into(), service.clone()));

        match transport.connect(op, &values.text(), &values.text()).await {
            Ok(connection) => service.serve(connection).await,
            Err(error) => record_value(script, &error),
        }
    }
}

#[async_trait]
impl ClusteredStorage for ScriptedCluster {
    fn this_node(&self) -> NodeIdentity {
        self.node.clone()
    }

    fn membership(&self) -> Membership {
        self.script.values().pick(&[Membership::None, Membership::Member, Membership::Removed])
    }

    async fn bootstrap(&self, op: Op) -> Result<()> {
        let answer = self.call(op, "bootstrap", ());
        self.use_transport(op).await;
        answer.map(drop)
    }

    async fn join(&self, op: Op, members: Vec<NodeIdentity>) -> Result<()> {
        self.call(op, "join", members).map(drop)
    }

    async fn add(&self, op: Op, node: NodeIdentity, candidate: Candidate) -> Result<()> {
        self.call(op, "add", (node, candidate)).map(drop)
    }

    async fn members(&self, op: Op) -> Result<Vec<Member>> {
        Ok(self.call(op, "members", ())?.list(|values| Member {
            node: values.node(),
            leader: values.flag(),
            voter: values.flag(),
            candidate: values.pick(&[Candidate::Voter, Candidate::NonVoter]),
            last_contact: values.maybe(Values::duration),
            last_index: values.maybe(Values::number),
        }))
    }

    async fn remove(&self, op: Op, id: &str) -> Result<()> {
        self.call(op, "remove", id).map(drop)
    }

    async fn promote(&self, op: Op, id: &str) -> Result<()> {
        self.call(op, "promote", id).map(drop)
    }

    async fn demote(&self, op: Op, id: &str) -> Result<()> {
        self.call(op, "demote", id).map(drop)
    }

    async fn transfer_leadership(&self, op: Op) -> Result<()> {
        self.call(op, "transfer_leadership", ()).map(drop)
    }

    async fn preview_take_over(&self, op: Op) -> Result<Option<Arc<dyn Storage>>> {
        let mut values = self.call(op, "preview_take_over", ())?;

        // The preview has a script of its own, because the host closes it in the background.
        let script = Script::new("preview", &Default::default());
        record_value(&script, &values.number());
        Ok(values.maybe(|_| Arc::new(Scripted::new(Arc::new(script))) as Arc<dyn Storage>))
    }

    async fn take_over(&self, op: Op, dry_run: bool) -> Result<Option<NodeIdentity>> {
        Ok(self.call(op, "take_over", dry_run)?.maybe(Values::node))
    }

    fn restart_alone(&self) -> Result<()> {
        self.script.answer("restart_alone", &[]).map(drop)
    }

    fn has_split_brain(&self) -> bool {
        self.script.values().flag()
    }

    fn problem(&self) -> Option<String> {
        self.script.values().maybe(Values::line)
    }

    fn progress(&self) -> Progress {
        let mut values = self.script.values();
        Progress { term: values.number(), committed: values.number(), applied: values.number() }
    }

    async fn export(&self, op: Op) -> Result<Box<dyn EntryStream>> {
        self.call(op, "export", ())?;
        Ok(Box::new(ScriptedEntries(self.script.clone())))
    }

    async fn import(&self, op: Op, mut entries: Box<dyn EntryStream>) -> Result<()> {
        let answer = self.call(op, "import", ());
        record_batch(&self.script, entries.as_mut()).await;
        answer.map(drop)
    }

    fn set_witness(&self, is_witness: bool) {
        record_value(&self.script, &is_witness);
    }

    fn witnesses(&self) -> Vec<String> {
        self.script.values().list(Values::text)
    }

    fn set_description(&self, describe: Describe) {
        self.script.record("description", &[&describe()]);
    }

    async fn probe(&self, op: Op, id: &str) -> Result<Probe> {
        let mut values = self.call(op, "probe", id)?;
        Ok(Probe {
            round_trip: values.duration(),
            description: values.maybe(|it| it.bytes(1 << 16).into()),
            unreachable: values.list(|it| (it.text(), it.text())),
        })
    }
}

#[async_trait]
impl EntryStream for ScriptedEntries {
    async fn next(&mut self) -> Result<Vec<(String, Bytes)>> {
        Ok(self.0.answer("next", &[])?.list(|it| (it.key(), it.bytes(1 << 20).into())))
    }
}

#[async_trait]
impl PeerService for Echo {
    async fn serve(&self, mut connection: Connection) {
        record_value(&self.0, &connection.peer);

        let received = connection.receiver.receive().await;
        record_value(&self.0, &received.as_ref().map(Option::is_some));

        let message = received.ok().flatten().unwrap_or_default();
        record_value(&self.0, &connection.sender.send(message).await);
    }
}
