//! Helpers that open storages.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use objects::{Bucket, ObjectProvider};
use plugin_api::{Error, ErrorKind, Op, Provider, Result, Settings, Storage};
use testkit::objects::{BUCKET, Cloud, Service};

pub(crate) type Pairs<'a> = &'a [(&'a str, &'a str)];

pub(crate) fn op() -> Op {
    Op::within(Duration::from_secs(100))
}

fn api(cloud: Cloud) -> objects::Cloud {
    match cloud {
        Cloud::S3 => objects::Cloud::S3,
        Cloud::Azure => objects::Cloud::Azure,
        Cloud::Gcs => objects::Cloud::Gcs,
    }
}

/// Returns the client of a bucket, without a storage on top. It sees no environment variables.
pub(crate) async fn bucket(cloud: Cloud, settings: BTreeMap<String, String>) -> Bucket {
    Bucket::open(api(cloud), &mut Settings::new(settings), Arc::new(|_: &str| None)).await.unwrap()
}

/// Returns a provider that sees only these environment variables. It counts as one server.
pub(crate) fn provider(cloud: Cloud, variables: Pairs<'_>) -> ObjectProvider {
    let variables = with(BTreeMap::new(), variables);
    ObjectProvider::new(api(cloud), Arc::new(move |name: &str| variables.get(name).cloned()))
}

pub(crate) fn with(mut all: BTreeMap<String, String>, more: Pairs<'_>) -> BTreeMap<String, String> {
    all.extend(more.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())));
    all
}

pub(crate) async fn open_with(
    provider: &ObjectProvider,
    settings: BTreeMap<String, String>,
) -> Result<Arc<dyn Storage>> {
    Ok(provider.open(Settings::new(settings)).await?.storage.unwrap())
}

/// Opens the storage as a new server, with further settings.
pub(crate) async fn open(
    cloud: Cloud,
    service: &Service,
    more: Pairs<'_>,
) -> Result<Arc<dyn Storage>> {
    open_with(&provider(cloud, &[]), with(service.settings(BUCKET), more)).await
}

pub(crate) async fn put(storage: &dyn Storage, key: &str, value: &str) -> Result<()> {
    storage.put(op(), key, Bytes::from(value.to_owned())).await.map(drop)
}

pub(crate) async fn text(storage: &dyn Storage, key: &str) -> Option<String> {
    let entry = storage.get(op(), key).await.unwrap();
    entry.map(|it| String::from_utf8(it.value.to_vec()).unwrap())
}

/// Returns the error of a result, which must have this kind and contain this text.
#[track_caller]
pub(crate) fn refusal<T>(result: Result<T>, kind: ErrorKind, text: &str) -> Error {
    let Err(error) = result else { panic!("no error with {text:?}") };
    assert!(error.kind == kind && error.message.contains(text), "{text:?}: {error:?}");
    error
}
