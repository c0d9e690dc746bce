//! Finds out whether a secondary could replace its primary, by exchanging profiles and proofs.
//!
//! A *proof* is a test before a planned switch, in which the secondary repeats its probes and loads
//! its data. The secondary sends a [`Report`] with each heartbeat. Only a secondary can start a
//! call, so the primary asks for a proof in its response to a heartbeat.

use std::{convert::Infallible, sync::atomic::Ordering::SeqCst, time::Duration};

use serde::{Deserialize, Serialize};
use tokio::{sync::watch, time::timeout};

use crate::link::{Kind, Links, Profile, addresses::printable, state::Topic};

/// Time for which a primary waits for the proof of its successor.
const PROOF_MAX: Duration = Duration::from_secs(40);

/// What a secondary says about its ability to take over.
#[derive(Clone, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(default)]
pub(super) struct Report {
    pub(super) profile: Profile,
    /// Number of the last request for a proof that the secondary has carried out.
    proven: u64,
    /// Why that proof has failed, or `None` if it has succeeded.
    refusal: Option<String>,
    /// Always true. A primary of 0.6.0 refuses comparisons and moves without this field.
    supports_move: bool,
}

impl Report {
    /// Returns a copy with short and printable texts, because they are shown.
    pub(super) fn cleaned(&self) -> Self {
        Self {
            profile: self.profile.bounded(),
            proven: self.proven,
            refusal: self.refusal.as_deref().map(printable),
            supports_move: self.supports_move,
        }
    }
}

impl Links {
    /// Asks a connected secondary for a proof, and waits for the result. The error completes a
    /// sentence that begins with the secondary.
    pub async fn demand_proof(&self, kind: Kind, id: &str) -> Result<(), String> {
        let secondary = self.state.of(kind).secondary(id);
        let mut reports = secondary.report.subscribe();

        let number = secondary.proofs_asked.fetch_add(1, SeqCst) + 1;
        let proven = reports.wait_for(|it| it.as_ref().is_some_and(|it| it.proven >= number));
        let Ok(Ok(report)) = timeout(PROOF_MAX, proven).await else {
            return Err(format!(
                "has not loaded its data on trial within {PROOF_MAX:?}; check its log, or demote \
                 this cluster without a successor and then promote the secondary"
            ));
        };

        match report.as_ref().and_then(|it| it.refusal.as_ref()) {
            Some(cause) => Err(format!("could not serve, so nothing was changed: {cause}")),
            None => Ok(()),
        }
    }

    /// Adds the current profile of this secondary to its report.
    pub(super) fn complete_report(&self, kind: Kind, report: &mut Report) {
        let profile = self.host.profile();
        let state = self.state.of(kind);
        if let Some(cause) = &self.obstacle(kind, &profile)
            && state.should_log(Topic::Readiness, cause)
        {
            tracing::warn!(%kind, "this secondary could not serve as a primary: {cause}");
        }

        report.supports_move = true;
        report.profile = profile;
    }

    /// Describes the first failure of this secondary that prevents a planned switch.
    fn obstacle(&self, kind: Kind, own: &Profile) -> Option<String> {
        let primary = self.state.of(kind).primary_profile.lock().clone().unwrap_or_default();
        let first = own.failures_beyond(&primary).find(|it| it.kind.prevents_switch());
        first.map(|failure| failure.sentence("the secondary"))
    }

    /// Keeps the profile from the primary's response to a heartbeat. Repeats the probes of this
    /// secondary after the first profile, and whenever the primary has asked for that.
    pub(super) fn note_primary(&self, kind: Kind, profile: Profile) {
        let asked = profile.asked;
        let before = self.state.of(kind).primary_profile.lock().replace(profile);
        if before.is_none_or(|before| before.asked != asked) {
            self.host.probe_again();
        }
    }

    /// Runs a proof whenever the number in `asked` rises, and writes the result to `report`. Never
    /// returns.
    pub(super) async fn give_proofs(
        &self,
        kind: Kind,
        asked: &watch::Sender<u64>,
        report: &watch::Sender<Report>,
    ) -> Infallible {
        let mut asked = asked.subscribe();
        loop {
            let number = *asked.borrow_and_update();
            let proven = report.borrow().proven;

            if number > proven {
                let failure = self.host.prove().await.err().map(|error| error.with_cause());
                let refusal = failure.or_else(|| self.obstacle(kind, &self.host.profile()));
                report.send_modify(|report| {
                    report.proven = number;
                    report.refusal = refusal;
                });
            }

            // The caller keeps the sender, so this cannot fail.
            let _ = asked.changed().await;
        }
    }
}
