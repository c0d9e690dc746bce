//! Tests that nothing of an abandoned call arrives after a partition that drops real packets.

use std::time::Duration;

use plugin_api::{ErrorKind, Op, Secret};
use plugin_host::{GrantTls, ProviderKind, SandboxGrant};
use testkit::network::{Partition, SilentService, can_drop_packets, one_write_of_each_kind};

use crate::fixtures::{component, http_grant, seal, spec, storage};

/// Time after which the caller gives up. It is shorter than the kernel's own limit.
const PATIENCE: Duration = Duration::from_secs(1);

/// The component waits for its answer without a time limit, and leaves its socket open.
#[tokio::test(flavor = "multi_thread")]
async fn with_a_grant_for_tcp() {
    if !can_drop_packets() {
        return;
    }
    let service = SilentService::start();
    let address = format!("127.0.0.1:{}", service.port());
    let mut spec = spec(ProviderKind::Storage, &component("gateway.wasm"));
    spec.grants =
        vec![SandboxGrant::Tcp { name: "db".to_owned(), address: address.clone(), tls: None }];
    spec.limits.instances = 1;
    let storage = storage(&spec, &[("address", &address)]).await;

    for write in one_write_of_each_kind() {
        let partition = Partition::start(service.port());
        let error = storage.apply(Op::within(PATIENCE), &[], &[write]).await.unwrap_err();
        assert!(error.kind == ErrorKind::Timeout && error.maybe_applied, "{error:?}");

        partition.end().await;
        assert_eq!(service.received(), "");
    }

    // The instance is free again, and without a partition its request arrives.
    storage.delete(Op::within(PATIENCE), "a").await.unwrap_err();
    assert!(service.received().starts_with("POST /v3/kv/txn"));
}

#[tokio::test(flavor = "multi_thread")]
async fn with_a_grant_for_http() {
    if !can_drop_packets() {
        return;
    }
    let service = SilentService::start();
    let origin = format!("http://127.0.0.1:{}", service.port());
    let mut spec = spec(ProviderKind::Seal, &component("seal-rust-http.wasm"));
    spec.grants = vec![http_grant(&[&origin], GrantTls::default())];
    let seal = seal(&spec, &[("address", &origin), ("token", "t"), ("key_name", "k")]).await;
    let secret = Secret::new(vec![1; 32]);

    let partition = Partition::start(service.port());
    seal.wrap(Op::within(PATIENCE), &secret, b"").await.unwrap_err();
    partition.end().await;
    assert_eq!(service.received(), "");

    seal.wrap(Op::within(PATIENCE), &secret, b"").await.unwrap_err();
    assert!(service.received().starts_with("POST /"));
}
