//! Tests that a native plugin keeps its abandoned writes from arriving, with two socket options.

use std::{sync::Arc, time::Duration};

use plugin_api::{Op, Storage, Write};
use plugin_host::ProviderKind;
use testkit::network::{Partition, SilentService, can_drop_packets, one_write_of_each_kind};

use crate::fixtures::{spec, storage};

async fn sender(service: &SilentService, define: &str) -> Option<Arc<dyn Storage>> {
    let source = "core/store/plugin-host/tests/native/sender.c";
    let port = format!("-DPORT={}", service.port());
    let path = testkit::native::c(source, &["-Wno-unused-parameter", &port, define])?;

    let storage = storage(&spec(ProviderKind::Storage, &path), &[]).await;
    std::fs::remove_file(path).unwrap();
    Some(storage)
}

/// Abandons a write during a partition. Returns what the service has received after its end.
async fn after_partition(storage: &dyn Storage, service: &SilentService, write: Write) -> String {
    let partition = Partition::start(service.port());
    let abandoned = storage.apply(Op::within(Duration::from_secs(1)), &[], &[write]).await;
    assert!(abandoned.unwrap_err().maybe_applied);

    partition.end().await;
    service.received()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_abandoned_write_arrives_only_after_an_ordinary_close() {
    if !can_drop_packets() {
        return;
    }
    let service = SilentService::start();

    let Some(resetting) = sender(&service, "-DRESETS=1").await else { return };
    for write in one_write_of_each_kind() {
        assert_eq!(after_partition(&*resetting, &service, write).await, "");
    }

    let Some(ordinary) = sender(&service, "-DRESETS=0").await else { return };
    let write = Write::Delete("late".to_owned());
    assert_eq!(after_partition(&*ordinary, &service, write).await, "late");
}
