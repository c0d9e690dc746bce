//! Tests of what a cluster's write gate needs from a bucket: no late writes, and puts with checks.

use std::time::Duration;

use plugin_api::{Check, ErrorKind, Op, Write};
use serde_json::json;
use testkit::{
    network::{Partition, can_drop_packets},
    objects::{BUCKET, Cloud, Service},
};

use crate::support::{op, open, put, refusal, text};

#[tokio::test(flavor = "multi_thread")]
async fn an_abandoned_write_does_not_arrive_after_a_partition() {
    if !can_drop_packets() {
        return;
    }
    let service = Service::start(Cloud::Gcs);
    let port = service.address().rsplit_once(':').unwrap().1.parse().unwrap();
    let storage = open(Cloud::Gcs, &service, &[("ha_enabled", "true")]).await.unwrap();

    // A token that is created and revoked would come back with a late create.
    put(&*storage, "replaced", "kept").await.unwrap();
    put(&*storage, "deleted", "kept").await.unwrap();
    for write in [
        Write::Put("replaced".to_owned(), "late".into()),
        Write::Put("created".to_owned(), "late".into()),
        Write::Delete("deleted".to_owned()),
    ] {
        let partition = Partition::start(port);
        let abandoned = storage.apply(Op::within(Duration::from_secs(1)), &[], &[write]).await;
        assert!(abandoned.unwrap_err().maybe_applied);
        partition.end().await;
    }

    assert_eq!(service.get(BUCKET, "replaced").unwrap(), b"kept");
    assert_eq!(service.get(BUCKET, "created"), None);
    assert_eq!(service.get(BUCKET, "deleted").unwrap(), b"kept");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_put_with_a_check_needs_no_read_and_is_repeated() {
    let service = Service::start(Cloud::Gcs);
    let storage = open(Cloud::Gcs, &service, &[("ha_enabled", "true")]).await.unwrap();
    let swap = async |check: Check, value: String| {
        storage.apply(op(), &[check], &[Write::Put("k".to_owned(), value.into())]).await
    };

    let refuse = json!({"method": "GET", "name": "k", "status": 403, "code": "AccessDenied"});
    service.set_faults(&json!({"refuse": refuse}));
    let first = swap(Check::Absent("k".to_owned()), "1".to_owned()).await.unwrap()[0];
    let mut version =
        swap(Check::VersionIs("k".to_owned(), first), "2".to_owned()).await.unwrap()[0];

    // The second failure takes effect, so that the check of the repetition fails.
    for fail in [json!([[500, false]]), json!([[503, true]])] {
        service.set_faults(&json!({"fail": fail}));
        version =
            swap(Check::VersionIs("k".to_owned(), version), fail.to_string()).await.unwrap()[0];
        assert_eq!(text(&*storage, "k").await, Some(fail.to_string()));
    }

    let outdated = swap(Check::VersionIs("k".to_owned(), first), "3".to_owned()).await;
    assert!(!refusal(outdated, ErrorKind::Conflict, "").maybe_applied);
}
