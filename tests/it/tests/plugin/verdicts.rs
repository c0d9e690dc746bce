//! Tests that each bundled storage backend and HA lock gets "yes" from a deciding run of
//! `plugin test`. `auto_unseal/verdicts.rs` does the same for the seals.

use std::{
    fs::{self, File},
    time::Duration,
};

use client::InitRequest;
use conformance::Proxy;
use tempfile::TempDir;
use testkit::{
    kubernetes::ApiServer,
    objects::{Cloud, Service},
};

use crate::{
    cluster::{
        combinations::bucket_stanza,
        store::{Store, StoreKind},
    },
    dynamodb::Dynamodb,
    plugin::projects::Projects,
    support::{KillOnDrop, TestServer, Variables, binary, isolated},
};

/// Time between two checks whether the suite has ended or asks for an [`Action`].
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// What the suite asks the test to do with the provider's service.
#[derive(Clone, Copy)]
pub(crate) enum Action {
    Kill,
    Start,
    Rotate,
}

/// A run of `plugin test -cluster` on a bundled provider.
pub(crate) struct DecidingRun<'a> {
    pub(crate) provider: &'a str,
    pub(crate) config: &'a str,
    pub(crate) variables: Variables,
    /// The setting with the address of the service, if the provider has one.
    pub(crate) address_setting: Option<&'a str>,
}

impl Action {
    /// Each action with the first word of its flag.
    const ALL: [(Self, &str); 3] =
        [(Self::Kill, "kill"), (Self::Start, "start"), (Self::Rotate, "rotate")];

    /// Stops or starts the proxy to a stand-in for a cloud service. Such a stand-in would lose its
    /// data in a kill, which says nothing about the provider.
    pub(crate) fn apply_to_link(self, link: &Proxy) {
        match self {
            Self::Kill => link.down(),
            Self::Start => link.pass(),
            Self::Rotate => (),
        }
    }
}

impl<'a> DecidingRun<'a> {
    pub(crate) fn of(provider: &'a str, config: &'a str, address_setting: Option<&'a str>) -> Self {
        Self { provider, config, variables: Variables::new(), address_setting }
    }

    /// Runs the suite, and checks that each verdict is "yes". `act` controls the service. Returns
    /// the output.
    pub(crate) async fn assert_fit(self, mut act: impl AsyncFnMut(Action)) -> String {
        let folder = TempDir::new().unwrap();
        let path = |name: &str| folder.path().join(name);
        fs::write(path("test.hcl"), self.config).unwrap();
        let output = File::create(path("output")).unwrap();

        let mut command = isolated(binary());
        command.args(["plugin", "test", "-config=test.hcl", "-cluster"]).args(self.flags());
        command.arg(self.provider).envs(self.variables).current_dir(folder.path());
        command.stdout(output.try_clone().unwrap()).stderr(output);
        let mut suite = KillOnDrop(command.spawn().unwrap());

        while suite.0.try_wait().unwrap().is_none() {
            if let Some((action, word)) = Action::ALL.into_iter().find(|it| path(it.1).exists()) {
                act(action).await;
                fs::remove_file(path(word)).unwrap();
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }

        let output = fs::read_to_string(path("output")).unwrap();
        println!("{output}");
        let mut verdicts = output.lines().filter(|line| line.starts_with("Fit for "));
        assert!(verdicts.all(|line| line.ends_with(": yes")));
        assert!(output.contains("Fit for a cluster: yes") && suite.0.wait().unwrap().success());
        output
    }

    /// Returns the flags for the service. Each command creates a file, and waits until the test has
    /// done the action and deleted the file.
    fn flags(&self) -> Vec<String> {
        let Some(setting) = self.address_setting else { return vec!["-no-service".into()] };
        let commands = Action::ALL.map(|(_, word)| {
            format!("-{word}-command=touch {word}; while [ -e {word} ]; do sleep 0.02; done")
        });
        commands.into_iter().chain([format!("-address-setting={setting}")]).collect()
    }
}

async fn check_store(store: &mut Store, provider: &str, config: &str, setting: &str) -> String {
    let act = async |action: Action| match action {
        Action::Kill => store.crash(),
        Action::Start => store.start_again().await,
        Action::Rotate => (),
    };
    DecidingRun::of(provider, config, Some(setting)).assert_fit(act).await
}

async fn check_server(kind: StoreKind, provider: &str, setting: &str) {
    let mut store = Store::start(kind).await;
    let config = store.stanza("storage");
    check_store(&mut store, provider, &config, setting).await;
}

/// Checks a storage backend whose `config` names the stand-in for a cloud service at `address`.
async fn check_cloud(provider: &str, config: &str, address: &str) {
    let link = Proxy::start(address).await.unwrap();
    let config = config.replace(address, &link.address());
    let run = DecidingRun::of(provider, &config, Some("endpoint"));
    run.assert_fit(async |action: Action| action.apply_to_link(&link)).await;
}

async fn check_bucket(cloud: Cloud) {
    let service = Service::start(cloud);
    let config = bucket_stanza("storage", cloud, &service);
    check_cloud(cloud.provider(), &config, &service.address()).await;
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn file_is_fit_after_the_command_that_a_short_run_prints() {
    let projects = Projects::new();
    fs::write(projects.path("my test.hcl"), "storage \"file\" { path = \"data\" }\n").unwrap();

    let line = "CONFORMANCE_ONLY=S01 strongroom plugin test -config='my test.hcl' -no-service file";
    let short = projects.shell(".", line).exits(0).prints(&["Fit for one node: not yet known"]);
    let deciding = short.out.lines().find_map(|line| line.strip_prefix("  To decide, run: "));

    let tested = projects.shell(".", deciding.unwrap()).exits(0);
    println!("{}", tested.out);
    tested.prints(&["Fit for one node: yes", "Fit for a cluster: no, because only one process"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn raft_is_fit_and_leaves_the_configured_directory_alone() {
    let data = TempDir::new().unwrap();
    let config = format!("storage \"raft\" {{ path = {:?} }}\n", data.path());
    let variables = vec![("VAULT_RAFT_PATH", data.path().display().to_string())];

    let run = DecidingRun { variables, ..DecidingRun::of("raft", &config, None) };
    assert!(run.assert_fit(async |_| ()).await.contains("N04 pass"));
    assert_eq!(fs::read_dir(data.path()).unwrap().count(), 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn etcd_is_fit_and_keeps_no_data_of_the_run() {
    let mut store = Store::start(StoreKind::Etcd).await;
    // Without `sync = false`, the nodes would bypass their proxies.
    let stanza = store.stanza("storage").replace("ha_enabled", "sync = false\n ha_enabled");
    let output = check_store(&mut store, "etcd", &stanza, "address").await;
    assert!(output.contains("N01 all nodes are killed") && output.contains("are linearizable"));

    // A server can be initialized in the storage, and the command then refuses it.
    let server = TestServer::with_config(&format!("{stanza}disable_clustering = true\n")).await;
    server.client(None).init(&InitRequest::shamir(1, 1)).await.unwrap();
    let projects = Projects::new();
    fs::write(projects.path("c.hcl"), &stanza).unwrap();
    projects.plugin("test -config=c.hcl -cluster etcd").exits(1).prints(&["already contains"]);

    // The default run spares storage that has data.
    let spared =
        ["class quick", "one node: not yet known, because the run was quick, and lacks R01"];
    projects.plugin("test -config=c.hcl etcd").exits(0).prints(&spared);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn consul_is_fit() {
    check_server(StoreKind::Consul, "consul", "address").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn postgresql_is_fit() {
    check_server(StoreKind::Postgresql, "postgresql", "connection_url").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn mysql_is_fit() {
    check_server(StoreKind::Mysql, "mysql", "address").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn dynamodb_is_fit() {
    let service = Dynamodb::start();
    check_cloud("dynamodb", &service.stanza(), &service.address()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn s3_is_fit() {
    check_bucket(Cloud::S3).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn azure_is_fit() {
    check_bucket(Cloud::Azure).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn gcs_is_fit() {
    check_bucket(Cloud::Gcs).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn the_kubernetes_lock_is_fit() {
    let (mut api, store) = (ApiServer::start(), Store::start(StoreKind::Etcd).await);
    api.create_namespace("secrets");
    let account = api.service_account("secrets", "strongroom", &[]);
    let binding = serde_json::json!({
        "metadata": {"name": "strongroom"},
        "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"kind": "ServiceAccount", "name": "strongroom", "namespace": "secrets"}],
    });
    api.call("POST", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", &binding);
    let user = "system:serviceaccount:secrets:strongroom";
    api.await_right(user, ("coordination.k8s.io", "leases", "get"));

    let storage = store.stanza("storage").replace("ha_enabled = true", "");
    let config =
        format!("{storage}ha_storage \"kubernetes\" {{ address = \"127.0.0.1:{}\" }}", api.port());
    let mut run = DecidingRun::of("kubernetes", &config, Some("address"));
    run.variables = account.variables();

    let act = async |action: Action| match action {
        Action::Kill => api.stop(),
        Action::Start => api.restart(),
        Action::Rotate => (),
    };
    run.assert_fit(act).await;
}
