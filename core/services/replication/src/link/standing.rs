//! The *standing* of this cluster, which says whether it sends data to the clusters that connect.
//! Also builds the description that a primary sends to its secondaries.

use std::sync::atomic::Ordering;

use logical::Result;

use crate::{
    link::{
        Kind, Links,
        messages::Primary,
        records::{Records, Side},
    },
    role::PrimaryState,
};

/// The role of this cluster towards connecting clusters. It differs from the stored mode: a demoted
/// primary has the mode of a secondary, but still sends its remaining commits.
pub(super) enum Standing {
    /// A cluster that sends data.
    Primary(PrimaryState),
    /// A secondary, with the addresses of its primary.
    Secondary(Vec<String>),
}

impl Standing {
    /// Returns the standing of a cluster that has the role of a secondary.
    fn of_secondary(records: &Records) -> Self {
        match records.own.side {
            Side::Demoted => Self::Primary(PrimaryState::Demoted),
            Side::Primary | Side::Secondary => Self::Secondary(records.own.primary_addresses()),
        }
    }
}

impl Links {
    /// Returns the standing for one kind, or `None` if this cluster has no role of this kind.
    pub(super) async fn standing(
        &self,
        kind: Kind,
        records: Option<&Records>,
    ) -> Result<Option<Standing>> {
        let roles = self.host.roles();
        if roles.is_primary(kind) {
            return Ok(Some(Standing::Primary(PrimaryState::Acting)));
        }
        if roles.is_secondary(kind) {
            return Ok(records.map(Standing::of_secondary));
        }

        // A DR secondary has no performance role, but may hold the records of a performance
        // primary. Performance secondaries then get its DR standing, because both primary roles
        // move together.
        let has_data_of_primary = records.is_some_and(|records| records.own.side == Side::Primary);
        if roles.is_dr_secondary() && has_data_of_primary {
            return Ok(self.read(Kind::Dr).await?.as_ref().map(Standing::of_secondary));
        }

        Ok(None)
    }

    /// Returns what this primary tells the secondary `id`.
    pub(super) async fn describe(
        &self,
        records: &Records,
        id: &str,
        state: PrimaryState,
    ) -> Primary {
        let own = &records.own;
        let is_demoted = state == PrimaryState::Demoted;
        let secondary = self.state.of(records.kind).secondary(id);

        Primary {
            has_filter: match records.kind {
                Kind::Dr => None,
                Kind::Performance => self.host.has_filter(id).await,
            },
            profile: Box::new(self.host.profile()),
            proofs_asked: secondary.proofs_asked.load(Ordering::SeqCst),
            may_relay: records.members.get(id).is_some_and(|member| member.relays),
            outage: self.host.outage().map(str::to_owned),
            promotion: self.own_promotion(records.kind, own),
            is_superseded: self.host.is_superseded(),
            id: own.id.clone(),
            set_id: own.set_id.clone(),
            epoch: own.epoch,
            // The secondary keeps its addresses if it gets none.
            addresses: self.own_addresses(own).await.unwrap_or_default(),
            api_address: self.host.identity().api_address,
            is_demoted,
            is_successor: is_demoted && own.successor.as_deref() == Some(id),
        }
    }
}
