//! The worker of a promoted cluster: it tells the former primary of the new epoch.
//!
//! Both clusters then warn until one is demoted. The former primary keeps serving only if it answers
//! the first greeting (`promotions.rs`).

use std::{sync::atomic::Ordering::SeqCst, time::Duration};

use tokio::time::{Instant, sleep};

use crate::link::{
    Kind, Links,
    records::Records,
    search::{Demands, Search},
};

const PERIOD: Duration = Duration::from_secs(5);
/// Time for which a cluster that was just promoted repeats its greeting to a silent former primary.
pub const PROMOTION_ASKING_MAX: Duration = Duration::from_secs(1);

impl Links {
    /// Greets the former primary whenever it is not connected as a secondary. Returns once there is
    /// no former primary.
    pub(super) async fn announce(&self, kind: Kind) {
        let is_just_promoted = &self.state.of(kind).is_just_promoted;
        loop {
            // Other log lines report a storage that fails.
            if let Ok(records) = self.read(kind).await {
                let records = records.filter(|it| it.members.contains_key(&it.own.primary_id));
                if let Some(records) = &records {
                    self.check_former_primary(records).await;
                }

                is_just_promoted.store(false, SeqCst);
                if records.is_none() {
                    return;
                }
            }
            sleep(PERIOD).await;
        }
    }

    /// Raises or clears the warning that the former primary still accepts writes.
    async fn check_former_primary(&self, Records { kind, own, .. }: &Records) {
        let state = self.state.of(*kind);
        if state.is_connected(&own.primary_id) {
            state.clear_rival(&own.primary_id);
            return;
        }

        // The greeting carries the new epoch, so the former primary raises its own warning.
        let mut search = Search::new(self.greeting_of_primary(*kind, own), Demands::default());
        search.add(&own.primary_addresses(), &own.secret);

        let began = Instant::now();
        let mut result = search.next().await;
        while result.is_err()
            && state.is_just_promoted.load(SeqCst)
            && began.elapsed() < PROMOTION_ASKING_MAX
        {
            result = search.next().await;
        }

        match result {
            Ok(found) if !found.primary.is_demoted => {
                let warning = format!(
                    "the cluster {} at {} is a primary too, and the changes of two primaries are \
                     never merged; demote one of them, unless this is a drill",
                    found.primary.id, found.address
                );
                state.warn_of_rival(*kind, &own.primary_id, warning);
            }
            _ => state.clear_rival(&own.primary_id),
        }
    }
}
