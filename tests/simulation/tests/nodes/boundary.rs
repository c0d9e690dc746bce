//! The form of the storage and the HA lock: linked into the node, or behind the boundary of a native
//! plugin. Both sides of that boundary are the real code of the C ABI and its channel.

use std::sync::Arc;

use conformance::Random;
use plugin_api::{Opened, Provider, Result, Settings, async_trait};
use simulation::{Machine, note};

/// How all nodes of a schedule call their storage and their HA lock.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Form {
    Bundled,
    Loaded,
}

/// A provider whose instance exists already.
struct Connected(Opened);

impl Form {
    pub(crate) fn choose(random: &mut Random) -> Self {
        if random.percent(50) { Self::Bundled } else { Self::Loaded }
    }

    pub(crate) fn note(self) {
        note(format_args!("the providers are {self:?}"));
    }

    /// Returns a provider in this form. It runs on the machine of the caller.
    pub(crate) fn of(self, provider: impl Provider + 'static) -> Arc<dyn Provider> {
        match self {
            Self::Bundled => Arc::new(provider),
            Self::Loaded => {
                plugin_host::through_abi(Box::new(provider), || Machine::current().0).unwrap()
            }
        }
    }

    /// Returns the client of a simulated service in this form.
    pub(crate) async fn open(self, client: Opened) -> Opened {
        self.of(Connected(client)).open(Settings::default()).await.unwrap()
    }
}

#[async_trait]
impl Provider for Connected {
    fn name(&self) -> &str {
        "simulated"
    }

    async fn open(&self, _: Settings) -> Result<Opened> {
        Ok(self.0.clone())
    }
}
