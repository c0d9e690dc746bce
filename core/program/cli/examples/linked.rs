//! The binary of the tests in `tests/it/tests/linked.rs`.
//!
//! It has the storage backend of `plugins/examples/custom-binary`, and bundled providers under names
//! that the server does not know. The storage backends `buffered` and `stale` have deliberate bugs.

#[path = "linked/buffered.rs"]
mod buffered;
#[expect(dead_code, reason = "one binary serves all tests, so the example's `main` is not called")]
#[path = "../../../../plugins/examples/custom-binary/src/main.rs"]
mod example;
#[path = "linked/stale.rs"]
mod stale;

use std::{env, error::Error, process::ExitCode, sync::Arc};

use server::ProviderKind;
use strongroom::{
    Providers,
    plugin_api::{
        Account, Capabilities, Declaration, Opened, Provider, Result, Settings, Transport,
        async_trait, provider::Existing,
    },
};

struct Renamed(String, Arc<dyn Provider>);

#[async_trait]
impl Provider for Renamed {
    fn name(&self) -> &str {
        &self.0
    }

    fn declaration(&self) -> Declaration {
        self.1.declaration()
    }

    fn account(&self, settings: Settings) -> Result<Option<Account>> {
        self.1.account(settings)
    }

    fn inspect(&self, settings: Settings) -> Result<Option<Capabilities>> {
        self.1.inspect(settings)
    }

    async fn open(&self, settings: Settings) -> Result<Opened> {
        self.1.open(settings).await
    }

    async fn open_existing(&self, settings: Settings) -> Result<Existing> {
        self.1.open_existing(settings).await
    }

    async fn open_clustered(
        &self,
        settings: Settings,
        peers: Arc<dyn Transport>,
    ) -> Result<Opened> {
        self.1.open_clustered(settings, peers).await
    }
}

fn main() -> Result<ExitCode, Box<dyn Error>> {
    let bundled = Providers::new().into_catalog()?;
    let renamed = |kind: ProviderKind, old: &str, new: &str| {
        let provider = bundled.find(kind, old).map_err(|error| error.to_string());
        provider.map(|provider| Renamed(new.to_owned(), Arc::clone(provider)))
    };
    let clustered = env::var("CLUSTERED_NAME").unwrap_or_else(|_| "quorum".to_owned());
    let memory = renamed(ProviderKind::Storage, "inmem", "memory")?;
    let providers = Providers::new()
        .storage(example::Redb)
        .storage(renamed(ProviderKind::Storage, "raft", &clustered)?)
        .storage(buffered::Buffered(memory.1))
        .storage(stale::Stale(Arc::clone(bundled.find(ProviderKind::Storage, "raft")?)))
        .ha_lock(renamed(ProviderKind::Storage, "inmem", "latch")?)
        .seal(renamed(ProviderKind::Seal, "static", "fixed")?);
    Ok(strongroom::main(providers))
}
