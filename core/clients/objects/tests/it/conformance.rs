//! Runs the conformance suite, and the other checks that each cloud must pass.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use base64::{Engine, engine::general_purpose::STANDARD};
use conformance::{
    Direction, Environment, Exception, Network, Options, Proxy, Report, storage::Factory,
};
use futures_util::future::join_all;
use objects::ObjectProvider;
use plugin_api::{Check, ErrorKind, Op, Provider as _, Result, Storage, Write};
use testkit::objects::{ACCOUNT_KEY, BUCKET, Cloud, EMAIL, SECRET_KEY, Service};
use tokio::{task::JoinSet, time::sleep};

use crate::{
    layout, lease, proxies,
    support::{op, open_with, provider, refusal, text, with},
};

const PARALLEL: usize = 20;
/// The cases of the default run. The others send many thousands of requests.
const SHORT_CASES: &str = "S L01 L02 L03 L04 L05 L06 L08 V01 V02 B17 U D03 F01 F06 F08 Y01 Y04 Y05";

/// All instances come from one provider, so they share the lease.
struct ObjectFactory {
    cloud: Cloud,
    service: Service,
    provider: ObjectProvider,
    /// The cases that the service is known to fail.
    exceptions: Vec<Exception>,
}

impl ObjectFactory {
    fn new(cloud: Cloud) -> Self {
        Self::on(cloud, Service::start(cloud))
    }

    fn on(cloud: Cloud, service: Service) -> Self {
        Self { cloud, service, provider: provider(cloud, &[]), exceptions: Vec::new() }
    }

    fn except(mut self, id: &str, reason: &str) -> Self {
        self.exceptions.push(Exception { id: id.to_owned(), reason: reason.to_owned() });
        self
    }

    fn settings(&self, address: &str) -> BTreeMap<String, String> {
        let parallel = PARALLEL.to_string();
        let more = [("max_parallel", parallel.as_str())];
        with(self.service.settings_at(address, BUCKET), &more)
    }
}

#[async_trait]
impl Environment for ObjectFactory {
    fn secrets(&self) -> Vec<String> {
        [SECRET_KEY, ACCOUNT_KEY, "BEGIN PRIVATE KEY"].map(String::from).into()
    }
}

#[async_trait]
impl Factory for ObjectFactory {
    async fn open(&self) -> Result<Arc<dyn Storage>> {
        self.open_at(&self.service.address()).await
    }

    async fn second(&self) -> Result<Option<Arc<dyn Storage>>> {
        self.open().await.map(Some)
    }

    async fn reopen(&self, old: Arc<dyn Storage>) -> Result<Option<Arc<dyn Storage>>> {
        drop(old);
        self.open().await.map(Some)
    }

    async fn open_with(&self, name: &str, value: &str) -> Option<Result<Arc<dyn Storage>>> {
        Some(
            open_with(&self.provider, with(self.settings(&self.upstream()), &[(name, value)]))
                .await,
        )
    }

    fn own_key_checks(&self) -> bool {
        self.provider.properties().own_key_checks
    }

    fn network(&self) -> Option<&dyn Network<dyn Storage>> {
        Some(self)
    }

    fn environment(&self) -> &dyn Environment {
        self
    }
}

#[async_trait]
impl Network<dyn Storage> for ObjectFactory {
    fn upstream(&self) -> String {
        self.service.address()
    }

    async fn open_at(&self, address: &str) -> Result<Arc<dyn Storage>> {
        open_with(&self.provider, self.settings(address)).await
    }

    async fn open_denied(&self, address: &str, password: &str) -> Option<Result<Arc<dyn Storage>>> {
        let (right, wrong) = match self.cloud {
            Cloud::S3 => (SECRET_KEY, password.to_owned()),
            Cloud::Azure => (ACCOUNT_KEY, STANDARD.encode(password)),
            Cloud::Gcs => (EMAIL, password.to_owned()),
        };
        let mut settings = self.settings(address);
        settings.values_mut().for_each(|value| *value = value.replace(right, &wrong));
        Some(open_with(&self.provider, settings).await)
    }

    /// `max_parallel` limits requests, and the renewal of the lease is one more. A request may get
    /// a free connection while its own one is still being opened, and the HTTP client keeps both.
    fn connections_max(&self) -> Option<usize> {
        Some(2 * (PARALLEL + 1))
    }
}

async fn run(factory: ObjectFactory, cases: &str) -> Report {
    let mut options = Options::from_environment();
    options.exceptions.clone_from(&factory.exceptions);
    if options.only.is_empty() {
        options.only = cases.split_whitespace().map(String::from).collect();
    }
    let report = conformance::storage::run(&factory, &options).await;
    println!("{report}");
    report
}

async fn check_layout_and_lease(ObjectFactory { cloud, service, .. }: &ObjectFactory) {
    lease::check_exclusion(*cloud, service).await;
    layout::check_fixture(*cloud, service).await;
    layout::check_order(*cloud, service).await;
    proxies::check_replies(*cloud, service).await;
}

/// Checks the concurrent swaps of the case B17, but accepts any error for the losers.
async fn check_one_swap_wins(factory: &ObjectFactory) {
    let storages = join_all([(); 4].map(async |()| factory.open().await.unwrap())).await;
    let mut check = Check::Absent("race".to_owned());

    for round in 0..50 {
        let swaps = storages.iter().enumerate().map(async |(number, storage)| {
            let write = Write::Put("race".to_owned(), format!("{round} by {number}").into());
            storage.apply(op(), std::slice::from_ref(&check), &[write]).await
        });
        let winners: Vec<_> = join_all(swaps).await.into_iter().flatten().flatten().collect();

        let stored = storages[0].get(op(), "race").await.unwrap().unwrap();
        assert_eq!(winners, [stored.version], "round {round}");
        check = Check::VersionIs("race".to_owned(), stored.version);
    }
}

/// Runs all short checks of a cloud with one service, because a service takes long to start.
async fn check(cloud: Cloud, further_cases: &str) {
    let factory = ObjectFactory::new(cloud);
    check_layout_and_lease(&factory).await;
    run(factory, &format!("{SHORT_CASES} {further_cases}")).await.assert_ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn s3_has_one_writer_keeps_its_names_and_passes_the_short_cases() {
    check(Cloud::S3, "").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn azure_has_one_writer_keeps_its_names_and_passes_the_short_cases() {
    check(Cloud::Azure, "").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn gcs_has_one_writer_keeps_its_names_and_passes_the_short_cases() {
    check(Cloud::Gcs, "C01 F03 F10 F23").await;
}

/// The conformance case F08 counts connections, so it cannot check the exact limit.
#[tokio::test(flavor = "multi_thread")]
async fn no_more_than_max_parallel_requests_run_at_once() {
    let service = Service::start(Cloud::Gcs);
    let proxy = Proxy::start(&service.address()).await.unwrap();
    // The long lease is not renewed during the test.
    let more = [("max_parallel", "3"), ("lease_ttl", "60s")];
    let settings = with(service.settings_at(&proxy.address(), BUCKET), &more);
    let storage = open_with(&provider(Cloud::Gcs, &[]), settings).await.unwrap();
    let before = proxy.received(Direction::Up);
    text(&*storage, "k").await;
    let start = proxy.received(Direction::Up);
    let requests = || (proxy.received(Direction::Up) - start) / (start - before);

    proxy.hold();
    let (mut readers, op) = (JoinSet::new(), op());
    for storage in vec![storage.clone(); 10] {
        readers.spawn(async move { storage.get(op, "k").await.unwrap() });
    }
    while requests() < 3 {
        assert!(!op.remaining().is_zero(), "only {} requests have arrived", requests());
        sleep(Duration::from_millis(10)).await;
    }
    let late = storage.get(Op::within(Duration::from_millis(300)), "k").await;
    refusal(late, ErrorKind::Timeout, "the deadline passed before the request");
    assert_eq!(requests(), 3);
    proxy.pass();
    readers.join_all().await;
    assert_eq!(requests(), 10);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn s3_conforms() {
    testkit::manual::assert_row("s3", &run(ObjectFactory::new(Cloud::S3), "").await);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn minio_with_versioning_conforms() {
    let reason = "a segment of a name has at most 255 bytes";
    let factory = ObjectFactory::on(Cloud::S3, Service::minio());
    let factory = factory.except("S08", reason).except("S11", reason);

    check_layout_and_lease(&factory).await;
    run(factory, "").await.assert_ok();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn ceph_conforms() {
    let reason = "the loser of concurrent swaps may get status 500 instead of 412";
    let factory = ObjectFactory::on(Cloud::S3, Service::ceph()).except("B17", reason);

    check_layout_and_lease(&factory).await;
    check_one_swap_wins(&factory).await;
    run(factory, "").await.assert_ok();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn azure_conforms() {
    testkit::manual::assert_row("azure", &run(ObjectFactory::new(Cloud::Azure), "").await);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn gcs_conforms() {
    testkit::manual::assert_row_with_double("gcs", &run(ObjectFactory::new(Cloud::Gcs), "").await);
}
