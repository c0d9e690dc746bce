//! Tests that another cluster's snapshot changes no database until an operator says that it may.

use std::{fs::File, sync::Arc};

use activation::{cluster_record::CLUSTER, hold::Restored};
use logical::{Code, Operation, Reason, Request, Result};
use replication::Kind;
use serde_json::json;
use supervision::health;

use super::{Database, create_user};
use crate::tests::{server::TestRequest, site::Site, snapshots::CompleteUpload};

const RELEASE: &str = "strongroom operator hold release";

/// Restores an archive, and returns the warnings. `ending` selects the endpoint, and each of the
/// `parameters` is true.
async fn restore(
    site: &Site,
    archive: &Arc<File>,
    ending: &str,
    parameters: &[&str],
) -> Result<String> {
    let path = format!("sys/storage/raft/snapshot{ending}");
    let data = parameters.iter().map(|name| (*name, true)).collect();
    let request = site.request(&TestRequest::new(Operation::Update, &path).with(data));
    let upload = Arc::new(CompleteUpload(Arc::clone(archive)));

    let response = site.node.handle(Request { upload: Some(upload), ..request }).await?;
    Ok(format!("{:?}", response.warnings))
}

/// Restarts a cluster with the unseal key and the root token of `owner`.
async fn restart_as(site: &mut Site, owner: &Site) {
    (site.server.key, site.server.root) = (owner.key.clone(), owner.root.clone());
    site.restart().await;
}

fn marker(site: &Site) -> Option<Restored> {
    site.active().hold().reasons().restored
}

/// Checks that both endpoints reject an archive for lack of a choice.
async fn assert_needs_choice(site: &Site, archive: &Arc<File>) {
    let before = site.active();
    for (ending, parameters) in [("", &[][..]), ("-force", &["require_choice"])] {
        let error = restore(site, archive, ending, parameters).await.unwrap_err();
        assert_eq!((error.code, error.reason), (Code::InvalidRequest, Reason::ForeignSnapshot));
        assert!(error.public.contains("as_original=true"), "{error}");
    }
    assert!(Arc::ptr_eq(&before, &site.active()));
}

#[tokio::test]
async fn a_shared_kms_key_does_not_make_a_snapshot_the_own_one() {
    let west = Site::start_with("west", true, None).await;
    Database::mount(&west).await;
    let archive = west.save_snapshot().await;
    let mut lab = Site::start_with("lab", true, None).await;

    assert_needs_choice(&lab, &archive).await;
    restore(&lab, &archive, "-copy", &["as_original"]).await.unwrap_err();

    restore(&lab, &archive, "", &["as_original"]).await.unwrap();
    restart_as(&mut lab, &west).await;
    lab.send(create_user()).await.unwrap();
    assert!(health::public_faults(&lab.node.facts).is_empty());

    // The cluster has replaced the original, so these snapshots are its own.
    restore(&lab, &archive, "", &[]).await.unwrap();
    assert_eq!(marker(&lab), None);
}

#[tokio::test]
async fn a_forced_restore_without_a_choice_starts_on_hold() {
    let west = Site::start("west").await;
    let database = Database::mount(&west).await;
    let mut lab = Site::start("lab").await;

    let warnings = restore(&lab, &west.save_snapshot().await, "-force", &[]).await.unwrap();
    assert!(warnings.contains(RELEASE), "{warnings}");
    restart_as(&mut lab, &west).await;

    let calls = database.calls();
    let refused = lab.send(create_user()).await.unwrap_err();
    assert!(refused.public.contains(RELEASE), "{refused}");
    assert_eq!(database.calls(), calls);
    assert!(health::outages(&lab.node.facts).is_empty());
    assert!(health::public_faults(&lab.node.facts).iter().any(|it| it.public.contains(RELEASE)));
    assert_eq!(lab.get("sys/verify", "").await.unwrap()["damaged"], json!([]));

    // The copy has the keys and the ID of its original, whose next snapshot is still foreign.
    let later = west.save_snapshot().await;
    assert_needs_choice(&lab, &later).await;
    restore(&lab, &later, "-force", &[]).await.unwrap();
    assert_eq!(marker(&lab), Some(Restored::Undeclared));

    restore(&lab, &later, "-force", &["as_original"]).await.unwrap();
    lab.send(create_user()).await.unwrap();
}

#[tokio::test]
async fn a_released_copy_tells_its_own_snapshots_from_those_of_its_original() {
    let (west, mut lab) = (Site::start("west").await, Site::start("lab").await);
    let of_west = west.save_snapshot().await;
    restore(&lab, &of_west, "-copy", &[]).await.unwrap();
    restart_as(&mut lab, &west).await;

    // The operator of a test copy has made the choice.
    restore(&lab, &of_west, "", &[]).await.unwrap();
    assert_eq!(marker(&lab), Some(Restored::TestCopy));

    lab.write("sys/hold/release", json!({})).await;
    let of_lab = lab.save_snapshot().await;
    restore(&lab, &of_lab, "", &[]).await.unwrap();
    assert_eq!(marker(&lab), None);

    assert_needs_choice(&west, &of_lab).await;
    assert_needs_choice(&lab, &of_west).await;
    restore(&lab, &of_west, "-force", &[]).await.unwrap();
    assert_eq!(marker(&lab), Some(Restored::Undeclared));
}

/// Returns the safety snapshot that the warnings of a restore name.
fn safety_snapshot(warnings: &str) -> Arc<File> {
    let mut words = warnings.split(['"', '\\', ' ']);
    let path = words.find(|word| word.contains("before-restore-")).expect(warnings);
    Arc::new(File::open(path).unwrap())
}

#[tokio::test]
async fn an_undo_needs_no_choice_and_adds_no_hold() {
    let (west, other) = (Site::start("west").await, Site::start("other").await);
    let foreign = other.save_snapshot().await;
    west.write("sys/mounts/kv", json!({"type": "kv"})).await;
    let mut south = Site::with_safety_folder("south").await;
    south.join(Kind::Performance, &west).await;

    for (ending, parameters) in [("-force", &[][..]), ("-force", &["as_original"]), ("-copy", &[])]
    {
        let own = (south.key.clone(), south.root.clone());
        let earlier = south.save_snapshot().await;
        let saved = safety_snapshot(&restore(&south, &foreign, ending, parameters).await.unwrap());
        restart_as(&mut south, &other).await;

        // Only the safety snapshot is an undo. A test copy asks no question.
        if ending == "-force" {
            restore(&south, &earlier, "-force", &["require_choice"]).await.unwrap_err();
        }

        restore(&south, &saved, "-force", &["require_choice"]).await.unwrap();
        (south.server.key, south.server.root) = own;
        south.restart().await;
        assert_eq!(marker(&south), None, "{ending} {parameters:?}");
    }
}

#[tokio::test]
async fn an_undo_needs_no_choice_after_a_restore_that_has_lost_a_key() {
    let west = Site::with_safety_folder("west").await;
    west.write("sys/mounts/kv", json!({"type": "kv"})).await;
    let earlier = west.save_snapshot().await;

    // A new role or data format rewrites the record like this, with the newest key.
    west.write("sys/rotate", json!({})).await;
    let record = west.active().barrier.get(CLUSTER).await.unwrap().unwrap();
    west.active().barrier.put(CLUSTER, record).await.unwrap();

    let saved = safety_snapshot(&restore(&west, &earlier, "", &[]).await.unwrap());
    restore(&west, &saved, "", &[]).await.unwrap();
    assert_eq!(marker(&west), None);
}
