//! Rotates the credential, certificate and CA files of each provider while it is open.

mod cases;
mod double;
mod services;
mod volume;

use std::{collections::BTreeMap, fs, sync::Arc, thread, time::Duration};

use objects::{Bucket, Cloud, object_store::ObjectStoreExt};
use plugin_api::{EnvironmentLookup, Op, Opened, Settings};
use plugin_host::ProviderKind;
use testkit::{authority::Authority, poll};

use self::{cases::CASES, services::Service, volume::Volume};
use crate::providers::{Providers, providers_in};

const KINDS: [ProviderKind; 3] = [ProviderKind::Storage, ProviderKind::HaLock, ProviderKind::Seal];

/// An open provider, or the client that an object storage shares with automatic snapshots.
enum Client {
    Provider(Opened),
    Bucket(Bucket),
}

impl Client {
    /// Opens a provider with the words of a case.
    async fn open(name: &str, words: &str) -> Self {
        let pairs = words.split_whitespace().map(|word| word.split_once('=').unwrap());
        let (variables, settings): (BTreeMap<_, _>, _) = pairs
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .partition(|(name, _)| name.starts_with(char::is_uppercase));
        let environment: EnvironmentLookup = Arc::new(move |name| variables.get(name).cloned());
        let mut settings = Settings::new(settings);
        if let Some(cloud) =
            [Cloud::S3, Cloud::Azure, Cloud::Gcs].iter().find(|it| it.name() == name)
        {
            return Self::Bucket(Bucket::open(*cloud, &mut settings, environment).await.unwrap());
        }
        let catalog = crate::Catalog::new(providers_in(&environment));
        let provider = KINDS.into_iter().find_map(|kind| catalog.find(kind, name).ok()).unwrap();
        Self::Provider(provider.open(settings).await.unwrap())
    }

    async fn call(&self) -> Result<(), String> {
        let op = Op::within(Duration::from_secs(60));
        let result = match self {
            Self::Provider(Opened { storage: Some(it), .. }) => it.get(op, "a").await.map(drop),
            Self::Provider(Opened { seal: Some(it), .. }) => it.status(op).await.map(drop),
            Self::Provider(it) => it.ha_lock.as_ref().unwrap().release(op, "a", "me").await,
            Self::Bucket(it) => {
                it.store().head(&"a".into()).await.map(drop).map_err(|why| it.error("read", why))
            }
        };
        result.map_err(|error| error.message)
    }
}

#[tokio::main(flavor = "current_thread")]
async fn rotate(name: &str, words: &str, pki: &Authority) {
    let service = Service::start(name, pki, words);
    let address = service.address();
    let volume = Volume::new(pki, &address);
    volume.swap(0);
    service.accept_only(pki, 0);
    let words = words
        .replace("{port}", address.rsplit(':').next().unwrap())
        .replace("{url}", &format!("https://{address}"))
        .replace('~', volume.path("").to_str().unwrap());
    let client = Client::open(name, &words).await;
    let works = async || service.accepts(client.call()).await;
    works().await.expect("first files");

    fs::write(volume.path("client.crt"), pki.pem(&["client1"])).unwrap();
    works().await.expect("certificate before its key");
    // Half of a plain token looks like a token.
    volume.rewrite(1, |text| if text.contains('\n') { text.len() / 2 } else { 0 });
    works().await.expect("half-written files");
    volume.rewrite(1, |_| 0);
    works().await.expect("empty files");
    fs::rename(volume.path("..0"), volume.path("away")).unwrap();
    works().await.expect("missing files");
    fs::rename(volume.path("away"), volume.path("..0")).unwrap();

    volume.rewrite(1, str::len);
    service.accept_only(pki, 1);
    poll::retry_async(&works).await;
    volume.swap(2);
    service.accept_only(pki, 2);
    poll::retry_async(&works).await;
}

#[test]
fn each_provider_follows_its_files() {
    let pki = &volume::certificates();
    thread::scope(|scope| {
        for (index, (name, words)) in CASES.iter().enumerate() {
            let thread = thread::Builder::new().name(format!("case {index} ({name})"));
            let run = move || rotate(name, &words.join(" "), pki);
            thread.stack_size(16 << 20).spawn_scoped(scope, run).unwrap();
        }
    });
}

#[test]
fn each_provider_has_a_case() {
    // `pkcs11` tests its PIN file with SoftHSM. The others have no credentials.
    let exempt = ["pkcs11", "file", "inmem", "raft", "static", "tang"];
    let catalog = Providers::new().into_catalog().unwrap();
    for label in KINDS.into_iter().flat_map(|kind| catalog.labels(kind)) {
        let mut known = CASES.iter().map(|(name, _)| name).chain(&exempt);
        assert!(known.any(|name| *name == label), "add {label} to CASES");
    }
}
