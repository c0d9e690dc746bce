//! The methods of `ClusteredStorage` and `Transport`, through the channel of a native library.

use std::sync::Arc;

use parking_lot::Mutex;
use plugin_api::{
    Bytes, Candidate, ClusteredStorage, Connection, Fingerprint, MessageReceiver, MessageSender,
    Op, Opened, PeerService, Provider, Result, Secret, Settings, Transport, async_trait,
};
use plugin_host::ProviderKind;

use crate::{
    cluster::ScriptedEntries,
    pair::{Pair, Round, as_logged, assert_same, load_file, report, rounds, storage},
    provider::{CLUSTERED, ScriptedProvider, UNLIMITED},
    script::Script,
    values::Values,
};

/// The server's transport, with scripted answers.
struct ScriptedTransport {
    script: Arc<Script>,
    address: String,
    service: Mutex<Option<Arc<dyn PeerService>>>,
}

/// One half of a scripted connection.
struct Half(Arc<Script>);

impl ScriptedTransport {
    fn new(settings: &Settings) -> Arc<Self> {
        let script = Arc::new(Script::new("transport", settings));
        Arc::new(Self { address: script.values().text(), script, service: Mutex::default() })
    }

    fn connection(&self) -> Connection {
        Connection {
            peer: self.script.values().text(),
            sender: Box::new(Half(self.script.clone())),
            receiver: Box::new(Half(self.script.clone())),
        }
    }

    /// Passes a connection of another node to the storage's service.
    async fn accept(&self) {
        let service = self.service.lock().take().unwrap();
        service.serve(self.connection()).await;
    }
}

#[async_trait]
impl Transport for ScriptedTransport {
    fn address(&self) -> &str {
        &self.address
    }

    fn generate_key(&self) -> Result<Secret<Vec<u8>>> {
        Ok(self.script.answer("generate_key", &[])?.bytes(300).into())
    }

    fn start(&self, key: &Secret<Vec<u8>>, service: Arc<dyn PeerService>) -> Result<Fingerprint> {
        *self.service.lock() = Some(service);
        Ok(self.script.answer("start", &[key.expose()])?.text())
    }

    async fn connect(&self, op: Op, address: &str, peer: &Fingerprint) -> Result<Connection> {
        self.script.call(op, "connect", &[address.as_bytes(), peer.as_bytes()])?;
        Ok(self.connection())
    }
}

#[async_trait]
impl MessageSender for Half {
    async fn send(&mut self, message: Bytes) -> Result<()> {
        self.0.answer("send", &[&message]).map(drop)
    }
}

#[async_trait]
impl MessageReceiver for Half {
    async fn receive(&mut self) -> Result<Option<Bytes>> {
        Ok(self.0.answer("receive", &[])?.maybe(|it| it.bytes(1 << 20).into()))
    }
}

fn cluster(opened: &Opened) -> &dyn ClusteredStorage {
    storage(opened).clustered().unwrap()
}

#[tokio::test]
async fn a_clustered_backend() {
    let plugin = load_file(&testkit::native::scripted_cluster(), ProviderKind::Storage);
    assert_eq!(plugin.provider.declaration(), CLUSTERED);

    for Round { mut settings, values } in rounds() {
        settings.set(UNLIMITED, "true");
        let transports = [ScriptedTransport::new(&settings), ScriptedTransport::new(&settings)];
        let [direct_transport, loaded_transport] = transports.clone();

        let direct = ScriptedProvider.open_clustered(settings.clone(), direct_transport).await;
        let loaded = plugin.provider.open_clustered(settings.clone(), loaded_transport).await;
        let mut pair = Pair { direct: direct.unwrap(), loaded: loaded.unwrap(), values };

        check_immediate_methods(&mut pair).await;
        check_transport(&mut pair, &transports).await;
        check_members(&mut pair).await;
        check_data(&mut pair, &settings).await;
    }
}

async fn check_immediate_methods(pair: &mut Pair) {
    let is_witness = pair.values.flag();
    let description = Bytes::from(pair.values.bytes(1 << 16));

    let [direct, loaded] = [&pair.direct, &pair.loaded].map(|opened| {
        let node = cluster(opened);
        let description = description.clone();
        node.set_witness(is_witness);
        node.set_description(Arc::new(move || description.clone()));

        let renews_in_any_order = opened.ha_lock.as_ref().unwrap().renews_in_any_order();
        let backend = (storage(opened).capabilities(), renews_in_any_order, node.this_node());
        let health = (node.has_split_brain(), node.problem(), node.progress());
        let restarted = node.restart_alone().map_err(as_logged);
        (backend, health, restarted, node.membership(), node.witnesses())
    });

    pair.check_arguments("an immediate method").await;
    assert_same("the immediate methods", &direct, &loaded);
}

async fn check_transport(pair: &mut Pair, [direct, loaded]: &[Arc<ScriptedTransport>; 2]) {
    let got = pair.same("bootstrap", async |it, op| cluster(it).bootstrap(op).await).await;

    // `bootstrap` passes its deadline to `connect`.
    let remaining = loaded.script.report().remaining;
    assert!(remaining <= got.remaining, "connect got {remaining} ns for {got:?}");

    direct.accept().await;
    loaded.accept().await;
    pair.check_arguments("serve").await;
    assert_eq!(direct.script.report().digest, loaded.script.report().digest);
}

async fn check_members(pair: &mut Pair) {
    let nodes = pair.values.list(Values::node);
    pair.same("join", async |it, op| cluster(it).join(op, nodes.clone()).await).await;

    let node = pair.values.node();
    let candidate = pair.values.pick(&[Candidate::Voter, Candidate::NonVoter]);
    pair.same("add", async |it, op| cluster(it).add(op, node.clone(), candidate).await).await;

    let id = pair.values.text();
    pair.same("members", async |it, op| cluster(it).members(op).await).await;
    pair.same("remove", async |it, op| cluster(it).remove(op, &id).await).await;
    pair.same("promote", async |it, op| cluster(it).promote(op, &id).await).await;
    pair.same("demote", async |it, op| cluster(it).demote(op, &id).await).await;
    pair.same("probe", async |it, op| cluster(it).probe(op, &id).await).await;
    pair.same("transfer", async |it, op| cluster(it).transfer_leadership(op).await).await;

    let dry_run = pair.values.flag();
    pair.same("take_over", async |it, op| cluster(it).take_over(op, dry_run).await).await;
}

async fn check_data(pair: &mut Pair, settings: &Settings) {
    pair.same("export", async |it, op| cluster(it).export(op).await?.next().await).await;

    let entries = || Box::new(ScriptedEntries(Arc::new(Script::new("entries", settings))));
    pair.same("import", async |it, op| cluster(it).import(op, entries()).await).await;

    let preview = async |it: &Opened, op| {
        let Some(preview) = cluster(it).preview_take_over(op).await? else { return Ok(None) };
        Ok(Some((preview.capabilities(), report(preview.as_ref()).await.digest)))
    };
    pair.same("preview_take_over", preview).await;
}
