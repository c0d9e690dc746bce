//! Tests of the rule that one seal must work while the cluster is stopped.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::SeqCst},
};

use async_trait::async_trait;
use base64::{Engine, engine::general_purpose::STANDARD};
use crypto::Secret;
use plugin_api::{Blob, ErrorKind, Op, Seal, SealStatus};
use seal::{AutoSeal, ConfiguredSeal, Error, KeyChange, Protection, SealName, StopProbe, WrapMode};
use testkit::flaky::Kind;

use crate::{
    kms::Kms,
    opened::{OpenStore, configured},
    support::{recovery, secret, split},
};

/// A KMS inside the cluster. It refuses probes as the server does.
struct Inside {
    kms: Arc<Kms>,
    refusals_left: AtomicUsize,
}

impl Inside {
    fn new(kms: &Arc<Kms>) -> Arc<Self> {
        Arc::new(Self { kms: kms.clone(), refusals_left: AtomicUsize::new(usize::MAX) })
    }
}

#[async_trait]
impl Seal for Inside {
    async fn status(&self, op: Op) -> plugin_api::Result<SealStatus> {
        self.kms.status(op).await
    }

    async fn wrap(&self, op: Op, value: &Secret<Vec<u8>>, aad: &[u8]) -> plugin_api::Result<Blob> {
        if StopProbe::parse(&STANDARD.encode(value.expose())).is_some()
            && self.refusals_left.fetch_update(SeqCst, SeqCst, |left| left.checked_sub(1)).is_ok()
        {
            return Err(plugin_api::Error::new(ErrorKind::InvalidArgument, "refused"));
        }
        self.kms.wrap(op, value, aad).await
    }

    async fn unwrap(&self, op: Op, blob: &Blob, aad: &[u8]) -> plugin_api::Result<Secret<Vec<u8>>> {
        self.kms.unwrap(op, blob, aad).await
    }
}

fn inside(name: &str, kms: &Arc<Kms>) -> ConfiguredSeal {
    configured(name, &Inside::new(kms))
}

async fn start(seals: Vec<ConfiguredSeal>) -> OpenStore {
    let (store, _) =
        OpenStore::initialize(Kind::Checked, Protection::new(seals), &recovery(1, 1)).await;
    assert_eq!(store.settle(None).await, Ok(Vec::new()));
    store
}

fn needs_cluster(seal: &str) -> seal::Result<()> {
    Err(Error::NeedsCluster(seal.to_owned(), "refused".to_owned()))
}

#[tokio::test]
async fn a_seal_that_is_down_or_has_lost_its_key_does_not_count() {
    let [first, own, other] = [Kms::new(), Kms::new(), Kms::new()];
    let remaining = vec![inside("own", &own), configured("other", &other)];
    let store = start([vec![configured("first", &first)], remaining.clone()].concat()).await;
    store.protection.configure(remaining);

    for set_broken in [Kms::set_down, Kms::set_disabled] {
        set_broken(&other, true);
        store.settle(None).await.unwrap();
        assert_eq!(store.names(), ["first", "own", "other"]);
        set_broken(&other, false);
    }

    store.settle(None).await.unwrap();
    assert_eq!(store.names(), ["own", "other"]);
}

#[tokio::test]
async fn a_configuration_fails_only_on_evidence() {
    let [first, own] = [Kms::new(), Kms::new()];
    let store = start(vec![configured("first", &first)]).await;
    let probe = StopProbe::of(&store.barrier.begin()).await.unwrap();
    let check = async |seals: &[ConfiguredSeal]| {
        store.protection.check_independence(Some(seals), probe).await
    };

    assert_eq!(check(&[inside("own", &own)]).await, needs_cluster("kms"));
    let disabled = ConfiguredSeal { is_disabled: true, ..configured("first", &first) };
    assert_eq!(check(&[disabled, inside("own", &own)]).await, needs_cluster("kms"));

    // A single failure may have been the end of an outage.
    let recovering = Inside::new(&first);
    recovering.refusals_left.store(1, SeqCst);
    assert_eq!(check(&[configured("first", &recovering)]).await, Ok(()));

    first.set_down(true);
    assert_eq!(check(&[configured("first", &first)]).await, Ok(()));
    assert_eq!(check(&[inside("own", &own), configured("first", &first)]).await, Ok(()));
}

#[tokio::test]
async fn a_record_is_not_replaced_through_a_stanza_that_leads_to_the_cluster() {
    let kms = Kms::new();
    let direct = |seal: Arc<dyn Seal>| {
        vec![ConfiguredSeal::auto(AutoSeal::new("kms", seal, WrapMode::Direct))]
    };
    let store = start(direct(kms.clone())).await;
    let before = store.protection.digest();

    store.protection.configure(direct(Inside::new(&kms)));
    kms.rotate();
    let name = SealName::new("kms").unwrap();
    assert_eq!(store.settle(None).await, Ok(vec![name.clone()]));
    assert_eq!(store.change(KeyChange::RootKey).await, needs_cluster("kms"));

    let transaction = store.barrier.begin();
    let rewrap = store.protection.rewrap(&name, store.storage(), &store.barrier, &transaction);
    assert_eq!(rewrap.await.map(drop), needs_cluster("kms"));
    assert_eq!(store.protection.digest(), before);

    // Emergency keys open the store after a stop, so they lift the rule.
    let (transaction, numbers) = (store.barrier.begin(), split(1, 1));
    let name = SealName::new("emergency").unwrap();
    store.protection.add_shamir(store.storage(), &transaction, name, &numbers).await.unwrap();
    transaction.commit().await.unwrap();
    assert_eq!(store.settle(None).await, Ok(Vec::new()));
    assert_eq!(store.change(KeyChange::RootKey).await, Ok(()));
}

#[tokio::test]
async fn the_main_shamir_seal_is_not_deleted() {
    let (store, _) =
        OpenStore::initialize(Kind::Checked, Protection::shamir(), &secret(1, 1)).await;
    store.protection.configure(vec![ConfiguredSeal::shamir(), inside("own", &Kms::new())]);
    store.settle(None).await.unwrap();
    assert_eq!(store.names(), ["shamir", "own"]);

    let (transaction, name) = (store.barrier.begin(), SealName::new("shamir").unwrap());
    let removed = store.protection.remove_shamir(store.storage(), &transaction, &name).await;
    assert_eq!(removed, needs_cluster("kms"));
}

/// Servers of different releases exchange probes, so their format is fixed.
#[test]
fn a_probe_ends_at_its_cluster_or_after_four_hops() {
    let text = |hops: u8, cluster: u8| {
        STANDARD.encode([b"strongroom stop".as_slice(), &[hops], &[cluster; 16]].concat())
    };
    let probe = |hops, cluster| StopProbe::parse(&text(hops, cluster)).unwrap();

    assert_eq!(probe(3, 1).passed_on_by(probe(0, 2)), Some(probe(4, 1)));
    for ended in [probe(0, 2), probe(1, 2), probe(4, 1)] {
        assert_eq!(ended.passed_on_by(probe(0, 2)), None);
    }

    let as_long = b"strongroom stopped at 12 o'clock";
    let longer = b"strongroom stop, and 18 more byte";
    for other in [&b""[..], b"strongroom stop", &[7; 32], as_long, longer] {
        assert_eq!(StopProbe::parse(&STANDARD.encode(other)), None);
    }
}
