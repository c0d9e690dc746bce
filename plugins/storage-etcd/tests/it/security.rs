//! Tests of the etcd storage with TLS, client certificates, users and passwords.

use std::{fs, path::Path, sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use conformance::{Class, Environment, Network, Options, storage};
use etcd_client::{
    Certificate, Client, ConnectOptions, Identity, Permission, PermissionType, TlsOptions,
};
use plugin_api::{ErrorKind, Result, Storage};
use rcgen::{CertificateParams, DistinguishedName, Issuer, KeyPair};
use testkit::log;

use crate::cluster::{Cluster, op, open};

pub(crate) const PASSWORD: &str = "canary-password-5d1c";

/// An etcd member that requires a client certificate, a user and a password.
struct SecuredCluster {
    cluster: Cluster,
    ca: String,
    cert: String,
    key: String,
}

/// Writes a certificate authority and a certificate for 127.0.0.1 to files.
fn write_certificates(folder: &Path) {
    let (ca_key, key) = (KeyPair::generate().unwrap(), KeyPair::generate().unwrap());
    let mut ca = CertificateParams::new(Vec::new()).unwrap();
    ca.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    fs::write(folder.join("ca.pem"), ca.self_signed(&ca_key).unwrap().pem()).unwrap();
    let issuer = Issuer::new(ca, ca_key);
    let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    // etcd would use a common name as the name of the user.
    params.distinguished_name = DistinguishedName::new();
    fs::write(folder.join("cert.pem"), params.signed_by(&key, &issuer).unwrap().pem()).unwrap();
    fs::write(folder.join("key.pem"), key.serialize_pem()).unwrap();
}

/// Creates an etcd user that may use only the keys of the provider.
pub(crate) async fn enable_users(cluster: &Cluster, options: ConnectOptions) {
    let mut client = Client::connect([cluster.address(0)], Some(options)).await.unwrap();
    for user in ["root", "vault"] {
        client.user_add(user, PASSWORD, None).await.unwrap();
        client.role_add(user).await.unwrap();
        client.user_grant_role(user, user).await.unwrap();
    }
    let keys = Permission::new(PermissionType::Readwrite, "/vault/").with_prefix();
    client.role_grant_permission("vault", keys).await.unwrap();
    client.auth_enable().await.unwrap();
}

impl SecuredCluster {
    async fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        write_certificates(folder.path());
        let file = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
        let (ca, cert, key) = (file("ca.pem"), file("cert.pem"), file("key.pem"));
        let options = ["--cert-file", &cert, "--key-file", &key, "--trusted-ca-file", &ca];
        let options = [&options[..], &["--client-cert-auth"]].concat();
        let cluster = Cluster::spawn(folder, 1, &options);
        let secured = Self { ca, cert, key, cluster };
        secured.cluster.ready(secured.options()).await;
        enable_users(&secured.cluster, secured.options()).await;
        secured
    }

    fn options(&self) -> ConnectOptions {
        let read = |path: &str| fs::read(path).unwrap();
        let tls = TlsOptions::new()
            .ca_certificate(Certificate::from_pem(read(&self.ca)))
            .identity(Identity::from_pem(read(&self.cert), read(&self.key)));
        ConnectOptions::new().with_tls(tls)
    }

    async fn open_as(&self, address: &str, more: &[(&str, &str)]) -> Result<Arc<dyn Storage>> {
        let files = [
            ("address", address),
            ("sync", "false"),
            ("tls_ca_file", &self.ca),
            ("tls_cert_file", &self.cert),
            ("tls_key_file", &self.key),
        ];
        Ok(open(&[&files[..], more].concat()).await?.storage.unwrap())
    }
}

#[async_trait]
impl storage::Factory for SecuredCluster {
    async fn open(&self) -> Result<Arc<dyn Storage>> {
        self.open_at(&self.cluster.host(0)).await
    }

    async fn second(&self) -> Result<Option<Arc<dyn Storage>>> {
        self.open().await.map(Some)
    }

    fn network(&self) -> Option<&dyn Network<dyn Storage>> {
        Some(self)
    }

    fn environment(&self) -> &dyn Environment {
        self
    }
}

#[async_trait]
impl Network<dyn Storage> for SecuredCluster {
    fn upstream(&self) -> String {
        self.cluster.host(0)
    }

    async fn open_at(&self, address: &str) -> Result<Arc<dyn Storage>> {
        self.open_as(address, &[("username", "vault"), ("password", PASSWORD)]).await
    }

    async fn open_denied(&self, address: &str, password: &str) -> Option<Result<Arc<dyn Storage>>> {
        Some(self.open_as(address, &[("username", "vault"), ("password", password)]).await)
    }

    async fn open_misnamed(&self, address: &str) -> Option<Result<Arc<dyn Storage>>> {
        Some(self.open_at(&address.replace("127.0.0.1", "localhost")).await)
    }
}

impl Environment for SecuredCluster {
    fn secrets(&self) -> Vec<String> {
        vec![PASSWORD.to_owned(), fs::read_to_string(&self.key).unwrap()]
    }

    fn logs(&self) -> Option<String> {
        Some(log::recorded())
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_secured_cluster_conforms() {
    let mut options = Options::of(Class::Quick);
    // Single keys, listings, versions, errors of the network and their texts.
    options.only = ["S", "L01", "V", "B03", "F", "Y05"].map(str::to_owned).into();
    let report = storage::run(&SecuredCluster::start().await, &options).await;
    println!("{report}");
    report.assert_ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_are_renewed() {
    let secured = SecuredCluster::start().await;
    let storage = storage::Factory::open(&secured).await.unwrap();
    storage.put(op(), "k", Bytes::from("1")).await.unwrap();
    // etcd keeps its tokens in memory.
    secured.cluster.kill(0);
    secured.cluster.run(0);
    secured.cluster.ready(secured.options().with_user("root", PASSWORD)).await;
    storage.put(op(), "k", Bytes::from("2")).await.unwrap();

    // Tokens of version 3.4 also end with each change of a user or role.
    let options = secured.options().with_user("root", PASSWORD);
    let mut root = Client::connect([secured.cluster.address(0)], Some(options)).await.unwrap();
    root.role_add("other").await.unwrap();
    storage.put(op(), "k", Bytes::from("3")).await.unwrap();
    assert_eq!(storage.get(op(), "k").await.unwrap().unwrap().value, "3");
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_rights_are_explained() {
    let secured = SecuredCluster::start().await;
    let address = secured.cluster.address(0);
    let user = [("username", "vault"), ("password", PASSWORD)];
    let elsewhere = [&user[..], &[("path", "/elsewhere")]].concat();
    let error = match secured.open_as(&address, &elsewhere).await {
        // If etcd hides its status, opening the storage already reads a key.
        Err(error) => error,
        Ok(storage) => storage.put(op(), "k", Bytes::from("v")).await.unwrap_err(),
    };
    assert!(error.kind == ErrorKind::PermissionDenied && !error.maybe_applied, "{error:?}");
    let missing = open(&[("address", &address), ("tls_ca_file", "/no/such/file")]).await;
    let error = missing.err().unwrap();
    assert!(error.kind == ErrorKind::ConfigInvalid && error.message.contains("/no/such/file"));
}

#[tokio::test]
async fn a_missing_user_is_explained() {
    let cluster = Cluster::start(1, &[]).await;
    enable_users(&cluster, ConnectOptions::new()).await;
    let error = match open(&[("address", &cluster.address(0))]).await {
        Err(error) => error,
        // etcd 3.4 checks the user only when data is read.
        Ok(opened) => opened.storage.unwrap().get(op(), "k").await.unwrap_err(),
    };
    assert!(error.kind == ErrorKind::Unauthenticated, "{error:?}");
    assert!(error.message.contains("\"username\""), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_tokens_are_renewed() {
    const TTL: Duration = Duration::from_secs(1);
    let folder = tempfile::tempdir().unwrap();
    let key = folder.path().join("token.key");
    fs::write(&key, "a key for tests").unwrap();
    let tokens = format!("jwt,sign-method=HS256,ttl=1s,priv-key={}", key.display());
    let cluster = Cluster::spawn(folder, 1, &["--auth-token", &tokens]);
    cluster.ready(ConnectOptions::new()).await;
    enable_users(&cluster, ConnectOptions::new()).await;
    let (address, path) = (cluster.address(0), ("path", "/vault"));
    let settings = [("address", address.as_str()), path, ("username", "vault")];
    let settings = [&settings[..], &[("password", PASSWORD), ("ha_enabled", "true")]].concat();
    let opened = open(&settings).await.unwrap();
    let (storage, lock) = (opened.storage.unwrap(), opened.ha_lock.unwrap());
    assert!(lock.acquire(op(), "core/lock", "one", TTL * 20).await.unwrap().is_some());
    for value in ["1", "2"] {
        tokio::time::sleep(TTL * 2).await;
        storage.put(op(), "k", Bytes::from(value)).await.unwrap();
        assert_eq!(storage.get(op(), "k").await.unwrap().unwrap().value, value);
        assert!(lock.renew(op(), "core/lock", "one", TTL * 20).await.unwrap().is_some());
    }
}
