//! Finds seals that work only while their own cluster runs (`seal/src/protection/independence.rs`).
//!
//! A node has two roles here. It sends a probe through its own seals, and it answers the probes
//! that arrive at its transit engine.

use std::time::Duration;

use activation::{Active, errors::seal_error};
use logical::{Error, Request, Response, Result};
use seal::{ConfiguredSeal, StopProbe};
use tokio::time::timeout;

use crate::Node;

/// Time after which a seal that does not answer a probe counts as down, and so passes. The active
/// node still waits for an answer before it gives up a stored record.
const PROBE_TIME_MAX: Duration = Duration::from_secs(5);

/// Returns the probe that a request asks to encrypt.
pub(crate) fn find_probe(request: &Request) -> Option<StopProbe> {
    StopProbe::parse(request.data.get("plaintext")?.as_str()?)
        .filter(|_| request.operation.writes())
}

impl Node {
    /// Fails if the seals would leave the cluster sealed after a full stop. `new` replaces the
    /// configured seals. A sealed node accepts any seals.
    pub async fn check_independent_seal(&self, new: Option<&[ConfiguredSeal]>) -> seal::Result<()> {
        let Some(unsealed) = self.facts.state.load().unsealed().cloned() else { return Ok(()) };
        let check = async {
            // An outage of the storage must not prevent a reload.
            let Ok(probe) = StopProbe::of(&unsealed.barrier.begin()).await else { return Ok(()) };
            self.facts.protection.check_independence(new, probe).await
        };
        timeout(PROBE_TIME_MAX, Box::pin(check)).await.unwrap_or(Ok(()))
    }

    /// Fails a request with a probe, if this cluster is the probe's own or needs that one to unseal.
    ///
    /// This follows the pipeline, so only a client that may encrypt can cause calls to a KMS.
    pub(crate) async fn answer_probe(
        &self,
        active: &Active,
        probe: StopProbe,
        response: &Response,
    ) -> Result<()> {
        if !matches!(response.members(), Some(Ok(data)) if data.contains_key("ciphertext")) {
            return Ok(());
        }

        let own = StopProbe::of(&active.begin()).await.map_err(seal_error)?;
        let Some(probe) = probe.passed_on_by(own) else {
            return Err(Error::invalid("the seal's test request has come back to its own cluster"));
        };

        match timeout(PROBE_TIME_MAX, self.facts.protection.check_independence(None, probe)).await {
            Ok(Err(_)) => Err(Error::invalid(
                "the transit server cannot be unsealed while the cluster of this seal is stopped",
            )),
            Ok(Ok(())) | Err(_) => Ok(()),
        }
    }
}
