//! Checks that each provider reaches its service after the answer "no such name".

use std::{collections::BTreeMap, fs, path::Path, sync::Arc, time::Duration};

use objects::{Bucket, Cloud, object_store::ObjectStoreExt};
use plugin_api::{EnvironmentLookup, Op, Opened, Result, Settings};
use plugin_host::ProviderKind;
use testkit::{
    network::{HostName, is_isolated},
    objects::service_account_json,
};
use tokio::net::TcpListener;

use crate::providers::{Providers, providers_in};

const KINDS: [ProviderKind; 3] = [ProviderKind::Storage, ProviderKind::HaLock, ProviderKind::Seal];
const NAME: &str = "service.test";
const AWS: &str = "endpoint=http://{host} region=us-east-1 AWS_EC2_METADATA_DISABLED=true";
const AWS_KEY: &str = "access_key=a secret_key=b";
const AWS_POD: &str = "AWS_WEB_IDENTITY_TOKEN_FILE=~/google.json AWS_ROLE_ARN=role AWS_ENDPOINT_URL_STS=http://{host}";
const TRANSIT: &str = "address=https://{host} mount_path=t key_name=k token=t disable_renewal=true";

/// Providers with their settings and, in upper case, their variables. `~` is a temporary directory.
const CASES: &[(&str, &[&str])] = &[
    ("awskms", &["kms_key_id=k", AWS, AWS_KEY]),
    ("azure", &["endpoint=http://{host} accountName=account container=box accountKey=a2V5"]),
    (
        "azurekeyvault",
        &["vault_name=a key_name=k tenant_id=t client_id=a client_secret=s HTTPS_PROXY={host}"],
    ),
    ("consul", &["address=http://{host}"]),
    ("dynamodb", &[AWS, AWS_KEY]),
    ("dynamodb", &[AWS, AWS_POD]),
    ("etcd", &["address=http://{host}"]),
    (
        "gcpckms",
        &[
            "endpoint=https://{host} project=p region=r key_ring=r crypto_key=k credentials=~/google.json",
        ],
    ),
    ("gcs", &["endpoint=https://{host} bucket=box credentials_file=~/google.json"]),
    ("kubernetes", &["namespace=a kubeconfig=~/kubeconfig"]),
    ("mysql", &["address={host} username=app password=p plaintext_connection_allowed=true"]),
    ("postgresql", &["connection_url=postgres://app@{host}/app?sslmode=disable"]),
    ("s3", &["bucket=box s3_force_path_style=true", AWS, AWS_KEY]),
    ("s3", &["bucket=box s3_force_path_style=true", AWS, AWS_POD]),
    ("tang", &["url=http://{host} thumbprint=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"]),
    ("transit", &[TRANSIT]),
    ("transit", &[TRANSIT, "tls_server_name=other.test"]),
    ("transit", &[TRANSIT, "tls_server_name=other.test HTTPS_PROXY={host}"]),
];

fn write_files(directory: &Path, host: &str) {
    let kubeconfig = format!(
        "current-context: a\ncontexts: [{{name: a, context: {{cluster: a, user: a}}}}]\n\
         clusters: [{{name: a, cluster: {{server: 'https://{host}'}}}}]\n\
         users: [{{name: a, user: {{token: t}}}}]\n"
    );
    fs::write(directory.join("kubeconfig"), kubeconfig).unwrap();
    fs::write(directory.join("google.json"), service_account_json()).unwrap();
}

/// Opens a provider, and calls it once. The label `snapshots` stands for a bucket of snapshots.
async fn call(label: &str, words: &str) -> Result<()> {
    let pairs = words.split_whitespace().map(|word| word.split_once('=').unwrap());
    let (variables, settings): (BTreeMap<_, _>, _) = pairs
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .partition(|(name, _)| name.starts_with(char::is_uppercase));
    let environment: EnvironmentLookup = Arc::new(move |name| variables.get(name).cloned());
    let mut settings = Settings::new(settings);

    if label == "snapshots" {
        let bucket = Bucket::open(Cloud::S3, &mut settings, environment).await?;
        let found = bucket.store().head(&"a".into()).await;
        return found.map(drop).map_err(|error| bucket.error("read", error));
    }

    let catalog = crate::Catalog::new(providers_in(&environment));
    let provider = KINDS.into_iter().find_map(|kind| catalog.find(kind, label).ok()).unwrap();
    let op = Op::within(Duration::from_secs(20));
    match provider.open(settings).await? {
        Opened { storage: Some(storage), .. } => storage.get(op, "a").await.map(drop),
        Opened { seal: Some(seal), .. } => seal.status(op).await.map(drop),
        opened => opened.ha_lock.unwrap().release(op, "a", "me").await,
    }
}

/// Succeeds as soon as a provider connects to its service, which never answers.
async fn connect(label: &str, words: &[&str]) -> Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let host = format!("{NAME}:{}", listener.local_addr().unwrap().port());
    let directory = tempfile::tempdir().unwrap();
    write_files(directory.path(), &host);

    let words = words.join(" ").replace("{host}", &host);
    let words = words.replace('~', directory.path().to_str().unwrap());
    tokio::select! {
        _ = listener.accept() => Ok(()),
        result = Box::pin(call(label, &words)) => Err(result.unwrap_err()),
    }
}

#[tokio::test]
async fn only_providers_keep_the_addresses_of_a_missing_name() {
    if !is_isolated() {
        return;
    }
    let bucket = ["bucket=box s3_force_path_style=true", AWS, AWS_KEY];
    let name = HostName::publish(NAME);
    connect("snapshots", &bucket).await.unwrap();

    drop(name);
    connect("snapshots", &bucket).await.unwrap_err();

    let mut failures = Vec::new();
    for (label, words) in CASES {
        if let Err(error) = connect(label, words).await {
            failures.push(format!("{label} {words:?}: {error}"));
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
fn each_provider_has_a_case() {
    // The crate `transport` tests the connections of `raft`. The others open none.
    let exempt = ["raft", "file", "inmem", "pkcs11", "static"];
    let catalog = Providers::new().into_catalog().unwrap();
    for label in KINDS.into_iter().flat_map(|kind| catalog.labels(kind)) {
        let mut known = CASES.iter().map(|(name, _)| name).chain(&exempt);
        assert!(known.any(|name| *name == label), "add {label} to CASES");
    }
}
