//! Follows the members that etcd reports, for the setting `sync`.
//!
//! Requests can go to the configured addresses, and to the voting members of the latest report.

use std::{sync::Arc, time::Duration};

use etcd_client::MemberListResponse;
use parking_lot::MutexGuard;
use plugin_api::Op;
use tokio::time::sleep;

use super::{Cluster, Member, Members};
use crate::error::Failure;

/// Pause between two requests for the list of members.
const SYNC_PAUSE: Duration = Duration::from_secs(5);
/// Maximum number of reported URLs that are used. etcd recommends at most seven members.
const URLS_MAX: usize = 64;

impl Cluster {
    /// Asks for the members regularly, until the storage and the HA lock are dropped.
    pub(super) fn follow_members(&self) {
        let shared = Arc::downgrade(&self.shared);
        let members = self.members.clone();
        let hedges = self.hedges.clone();

        tokio::spawn(async move {
            loop {
                sleep(SYNC_PAUSE).await;
                let Some(shared) = shared.upgrade() else { return };
                let cluster = Self { shared, members: members.clone(), hedges: hedges.clone() };
                cluster.ask_for_members().await;
            }
        });
    }

    async fn ask_for_members(&self) {
        let result = self.first_success(|member| self.ask_one_for_members(member)).await;
        let Err(failures) = result else { return };

        for failure in failures {
            tracing::debug!("etcd does not report the members of its cluster: {}", failure.error);
        }
    }

    async fn ask_one_for_members(&self, member: Arc<Member>) -> Result<(), Failure> {
        let client = self.client(&member).await?;

        let op = Op::within(self.shared.config.request_timeout);
        let mut cluster = client.cluster_client();
        let reported = self.send(op, &member, &client, cluster.member_list()).await?;

        self.record_members(&member.url, &reported);
        Ok(())
    }

    /// Records the members that the member at `url` has reported, for all connections of the provider.
    pub(super) fn record_members(&self, url: &str, reported: &MemberListResponse) {
        let scheme = url.split_inclusive("://").next().unwrap_or_default();
        let voters = reported.members().iter().filter(|member| !member.is_learner());
        let urls = voters.flat_map(|member| member.client_urls());
        // A URL with another scheme would turn off TLS.
        let urls = urls.filter(|url| url.starts_with(scheme)).take(URLS_MAX);
        let urls: Arc<[String]> = urls.cloned().collect();

        if !urls.is_empty() {
            *self.shared.reported.lock() = urls;
        }
    }

    /// Applies the latest report to the list of members, and returns the locked list.
    pub(super) fn current_members(&self) -> MutexGuard<'_, Members> {
        let mut members = self.members.lock();
        let reported = self.shared.reported.lock().clone();
        if Arc::ptr_eq(&members.reported, &reported) {
            return members;
        }

        let configured = &self.shared.config.endpoints;
        members.ordered.retain(|it| configured.contains(&it.url) || reported.contains(&it.url));
        for url in reported.iter() {
            if members.ordered.iter().all(|member| member.url != *url) {
                members.ordered.push(Arc::new(Member::new(url)));
            }
        }

        members.reported = reported;
        members
    }
}
