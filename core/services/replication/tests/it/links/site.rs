//! A cluster with a barrier and a cluster port. Its data is one number.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};

use async_trait::async_trait;
use barrier::{Barrier, Transaction};
use bytes::Bytes;
use cluster::{
    ClusterListener,
    link::{LinkAcceptor, LinkRequest},
};
use crypto::RootKey;
use jiff::Timestamp;
use logical::{Clock, Error, Result, View};
use mount::{TransactionView, view::translate};
use parking_lot::Mutex;
use plugin_api::Storage;
use replication::{
    Kind, Link, Mode, Roles,
    link::{self, Host, Identity, LinkState, LinkStatus, Links, Stopped, TokenRequest},
};
use storage::Inmem;
use tokio::{
    net::TcpListener,
    sync::{Semaphore, watch},
    task::JoinHandle,
    time::{Instant, sleep},
};

/// The part of a cluster that outlasts its activations.
pub(super) struct Data {
    name: String,
    pub(super) barrier: Barrier,
    pub(super) clock: Clock,
    pub(super) number: watch::Sender<u64>,
    pub(super) addresses: Mutex<Vec<String>>,
    pub(super) data_format: AtomicU32,
    /// Number of commits that will take effect, but report an error.
    pub(super) lost_responses: AtomicUsize,
    /// Number of calls of secondaries. The call `wait` needs a permit.
    pub(super) calls: AtomicUsize,
    pub(super) permits: Semaphore,
}

pub(super) struct Site {
    pub(super) data: Arc<Data>,
    pub(super) port: Port,
    pub(super) links: Links,
    roles: Roles,
    worker: Option<JoinHandle<Result<()>>>,
}

pub(super) struct Port {
    pub(super) address: String,
    acceptor: watch::Sender<Option<Arc<dyn LinkAcceptor>>>,
}

/// The node behind a port.
pub(super) enum Answer {
    Active(Arc<LinkState>),
    Standby(Barrier, String),
    Sealed,
}

struct Activation(Arc<Data>, Roles);

impl Port {
    /// Opens a port that closes all connections.
    pub(super) async fn open() -> Self {
        let tcp = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("https://{}", tcp.local_addr().unwrap());
        let (acceptor, links) = watch::channel(None);
        let listener = ClusterListener::new(tcp, watch::channel(None).1, None).with_links(links);
        tokio::spawn(listener.run(|_| {}));
        Self { address, acceptor }
    }

    pub(super) fn answer(&self, answer: Answer) {
        self.acceptor.send_replace(Some(Arc::new(answer)));
    }
}

impl Site {
    pub(super) async fn new(name: &str) -> Self {
        let (port, clock) = (Port::open().await, Clock::manual(Timestamp::now()));
        let storage: Arc<dyn Storage> = Arc::new(Inmem::default());
        let store = barrier::Store::new(storage);
        let data = Arc::new(Data {
            name: name.to_owned(),
            barrier: Barrier::initialize(store, &RootKey::generate(), clock.now()).await.unwrap(),
            clock,
            number: watch::Sender::new(0),
            addresses: Mutex::new(vec![port.address.clone()]),
            data_format: AtomicU32::new(1),
            lost_responses: AtomicUsize::new(0),
            calls: AtomicUsize::new(0),
            permits: Semaphore::new(0),
        });
        let roles = Roles::default();
        let links = Links::new(Arc::new(Activation(Arc::clone(&data), roles)), Arc::default());
        let mut site = Self { data, port, links, roles, worker: None };
        site.restart().await;
        site
    }

    pub(super) async fn primary(name: &str, kind: Kind) -> Self {
        let mut site = Self::new(name).await;
        site.enable(kind).await;
        site
    }

    pub(super) async fn enable(&mut self, kind: Kind) {
        self.change(async |links, view| links.enable_primary(view, kind, None).await)
            .await
            .unwrap();
        self.take_role(kind, Mode::Primary).await;
    }

    /// Adds a secondary, and waits until it is connected.
    pub(super) async fn add(&self, name: &str, kind: Kind) -> Self {
        let mut site = Self::new(name).await;
        site.join(kind, &self.token(kind, name).await).await.unwrap();
        self.wait(kind, |it| it.secondaries.iter().any(|it| it.id == name && it.is_connected))
            .await;
        site
    }

    /// Ends the activation, and closes its connections.
    pub(super) async fn stop(&mut self) {
        self.port.answer(Answer::Sealed);
        if let Some(worker) = self.worker.take() {
            worker.abort();
            let _ = worker.await;
        }
    }

    pub(super) async fn restart(&mut self) {
        self.stop().await;
        let state = Arc::new(LinkState::default());
        state.require_format(self.data.data_format.load(SeqCst));
        self.links = Links::new(Arc::new(Activation(self.data.clone(), self.roles)), state.clone());
        let links = self.links.clone();
        self.worker = Some(tokio::spawn(async move { links.run().await }));
        self.port.answer(Answer::Active(state));
    }

    pub(super) async fn take_role(&mut self, kind: Kind, mode: Mode) {
        match kind {
            Kind::Dr => self.roles.dr = mode,
            Kind::Performance => self.roles.performance = mode,
        }
        self.restart().await;
    }

    /// Runs a change as an endpoint does.
    pub(super) async fn change<T>(
        &self,
        change: impl AsyncFn(&Links, &dyn View) -> Result<T>,
    ) -> Result<T> {
        loop {
            let transaction = self.data.barrier.begin();
            let result = change(&self.links, &TransactionView(&transaction)).await?;
            match transaction.commit().await.map_err(translate) {
                Err(error) if error.is_conflict() => {}
                committed => return committed.map(|()| result),
            }
        }
    }

    pub(super) async fn issue(&self, kind: Kind, request: TokenRequest<'_>) -> Result<String> {
        let issued = self.change(async |links, view| links.issue_token(view, kind, request).await);
        Ok(issued.await?.token.expose().clone())
    }

    pub(super) async fn token(&self, kind: Kind, id: &str) -> String {
        self.issue(kind, TokenRequest { id, ttl: None, public_key: None, relays: false })
            .await
            .unwrap()
    }

    pub(super) async fn join(&mut self, kind: Kind, token: &str) -> Result<()> {
        self.change(async |links, view| {
            links.become_secondary(view, links.register(kind, token, false).await?).await
        })
        .await?;
        self.take_role(kind, Mode::Secondary).await;
        Ok(())
    }

    pub(super) async fn promote(&mut self, kind: Kind) {
        self.stop().await;
        self.change(async |links, view| links.promote(view, kind, None).await).await.unwrap();
        self.take_role(kind, Mode::Primary).await;
    }

    pub(super) async fn demote(&mut self, kind: Kind, successor: Option<&str>) {
        self.change(async |links, view| links.demote(view, kind, successor).await).await.unwrap();
        self.take_role(kind, Mode::Secondary).await;
    }

    pub(super) async fn point_to(&self, kind: Kind, addresses: &[&String]) {
        let addresses: Vec<_> = addresses.iter().copied().cloned().collect();
        let change = async |links: &Links, view: &dyn View| {
            links.update_addresses(view, kind, &addresses).await
        };
        self.change(change).await.unwrap();
    }

    /// Copies the local records to a DR secondary, as replication does.
    pub(super) async fn replicate_to(&self, secondary: &mut Self) {
        for key in ["dr/members", "performance/members", "performance/link"] {
            let key = format!("core/replication/local/{key}");
            if let Some(value) = self.data.barrier.get(&key).await.unwrap() {
                secondary.data.barrier.put(&key, value).await.unwrap();
            }
        }
        secondary.roles.performance = self.roles.performance;
    }

    pub(super) async fn status(&self, kind: Kind) -> LinkStatus {
        self.links.status(kind).await.unwrap().unwrap()
    }

    pub(super) async fn wait(
        &self,
        kind: Kind,
        is_done: impl Fn(&LinkStatus) -> bool,
    ) -> LinkStatus {
        let deadline = Instant::now() + Duration::from_secs(120);
        loop {
            let status = self.status(kind).await;
            if is_done(&status) {
                return status;
            }
            assert!(Instant::now() < deadline, "{status:#?}");
            sleep(Duration::from_millis(5)).await;
        }
    }

    pub(super) async fn wait_for_problem(&self, kind: Kind, text: &str) -> LinkStatus {
        self.wait(kind, |it| it.problem.as_ref().is_some_and(|it| it.contains(text))).await
    }

    /// Sets the number, and waits until the secondaries have it.
    pub(super) async fn write(&self, number: u64, kind: Kind, secondaries: &[&Self]) {
        self.data.number.send_replace(number);
        for secondary in secondaries {
            secondary.wait(kind, |_| secondary.number() == number).await;
        }
    }

    pub(super) fn number(&self) -> u64 {
        *self.data.number.borrow()
    }
}

#[async_trait]
impl LinkAcceptor for Answer {
    async fn accept(&self, request: LinkRequest) {
        match self {
            Self::Active(state) => state.accept(request),
            Self::Standby(barrier, active) => {
                link::answer_as_standby(request, barrier, Some(active.clone())).await;
            }
            Self::Sealed => link::answer_when_sealed(request).await,
        }
    }
}

#[async_trait]
impl Host for Activation {
    fn identity(&self) -> Identity {
        let data_format = self.0.data_format.load(SeqCst);
        let (cluster_id, cluster_name) = (self.0.name.clone(), self.0.name.clone());
        let release = format!("{data_format}.0.0");
        Identity { cluster_id, cluster_name, api_address: String::new(), release, data_format }
    }

    fn roles(&self) -> Roles {
        self.1
    }

    fn now(&self) -> Timestamp {
        self.0.clock.now()
    }

    fn begin(&self) -> Transaction {
        self.0.barrier.begin()
    }

    async fn commit(&self, transaction: Transaction) -> Result<()> {
        transaction.commit().await.map_err(translate)?;
        match self.0.lost_responses.fetch_update(SeqCst, SeqCst, |left| left.checked_sub(1)) {
            Ok(_) => Err(Error::unconfirmed("the outcome is unknown", "a test")),
            Err(_) => Ok(()),
        }
    }

    async fn addresses(&self) -> Result<Vec<String>> {
        Ok(self.0.addresses.lock().clone())
    }

    async fn send(&self, _: Kind, _: &str, mut link: Link) -> Stopped {
        let mut numbers = self.0.number.subscribe();
        loop {
            let number = numbers.borrow_and_update().to_string();
            if link.sender.send(number.into()).await.is_err() {
                return closed();
            }
            tokio::select! {
                _ = numbers.changed() => {}
                _ = link.receiver.receive() => return closed(),
            }
        }
    }

    async fn recover(&self, _: Kind) -> Result<(), Stopped> {
        Ok(())
    }

    async fn receive(&self, _: Kind, mut link: Link) -> Stopped {
        while let Ok(Some(message)) = link.receiver.receive().await {
            self.0.number.send_replace(str::from_utf8(&message).unwrap().parse().unwrap());
        }
        drop(link);
        closed()
    }

    async fn delivered(&self, _: Kind, _: &str) {}

    async fn answer(&self, id: &str, request: Bytes) -> Bytes {
        self.0.calls.fetch_add(1, SeqCst);
        if request == "wait" {
            self.0.permits.acquire().await.unwrap().forget();
        }
        [id.as_bytes(), b" ", &request].concat().into()
    }
}

fn closed() -> Stopped {
    Stopped { problem: "the link is closed".to_owned(), needs_operator: false }
}

/// Checks that the result is an error for the status 400 that contains this text.
#[track_caller]
pub(super) fn assert_refused<T>(result: Result<T>, text: &str) {
    let Err(error) = result else { panic!("not refused: {text}") };
    assert!(
        error.code == logical::Code::InvalidRequest && error.public.contains(text),
        "{error:?}"
    );
}
