//! Gives a finished node a new enrollment: after the loss of its disk, a restore or a move.

use client::NodeSealStatus;
use server::peer::{self, Credential, Enrollment, Standing};
use terminal::{Failure, Outcome};

use super::{
    Wizard, configuration, files,
    join::{self, CREDENTIAL_TIMEOUT, Invitation, Proof},
    local_node::LocalNode,
    plan::{OWN_AUTHORITY, Plan, Role},
    record::Record,
    service::Service,
    sharing::{self, Source},
    wording::sentence,
};

/// The state of a finished node that cannot go on with its present enrollment.
pub(super) struct Rejoin {
    /// What the cluster thinks of the node's present enrollment.
    standing: Standing,
    /// The status of the server, if it responds.
    status: Option<NodeSealStatus>,
    is_voter: bool,
}

impl Rejoin {
    /// Returns the node's state if it must enroll again with this credential. Changes nothing.
    ///
    /// Returns `None` if the enrollment still works, or if the credential is for another cluster.
    /// `has_moved` is whether the node has a new address.
    pub(super) fn needed(
        wizard: &Wizard,
        record: &Record,
        credential: &Credential,
        has_moved: bool,
    ) -> Outcome<Option<Self>> {
        let plan = &record.plan;
        let enrollment = wizard.layout.enrollment()?;
        let (standing, url) = match &enrollment {
            Some(enrollment) => {
                let enrollment = with_addresses_of(credential, enrollment);
                wizard.runtime.block_on(peer::standing(&wizard.layout.peer_folder(), &enrollment))
            }
            None => (Standing::Refused, None),
        };

        let node = LocalNode::new(wizard, plan)?;
        let found = Self { standing, status: node.status(), is_voter: node.is_voter() };

        let known = enrollment.as_ref().map(|it| &it.cluster_id).or(record.cluster_id.as_ref());
        // The first branch is for a credential of the node's own cluster. The other two decide
        // whether a credential with another cluster ID is for this cluster after a restore.
        let is_needed = if known.is_some_and(|id| id == credential.cluster_id()) {
            // A restore can bring back the address from before a move.
            has_moved
                || url.is_some_and(|url| url != plan.url())
                || standing == Standing::Refused
                || found.has_empty_storage(wizard, plan)
                || found.waits_for_data(plan)
                || node.is_removed()
        } else if let Some(status) = found.status.as_ref().filter(|it| !it.cluster_id.is_empty()) {
            // A restore has given the cluster the ID of its snapshot.
            status.cluster_id == credential.cluster_id()
        } else {
            // A sealed node does not know that ID, so the addresses decide.
            let mut addresses = enrollment.iter().flat_map(|it| &it.addresses);
            matches!(standing, Standing::Refused | Standing::Unknown)
                && addresses.any(|address| credential.addresses().contains(address))
        };
        Ok(is_needed.then_some(found))
    }

    /// Reports whether the node has lost the files of its clustered storage or HA lock.
    fn has_empty_storage(&self, wizard: &Wizard, plan: &Plan) -> bool {
        let storage = plan.node_storage();
        let folder = wizard.layout.storage_folder(storage);
        let lacks_files = storage.is_local() && !files::has_content(&folder);
        let is_uninitialized = self.status.as_ref().is_some_and(|status| !status.initialized);

        storage.is_clustered() && (lacks_files || is_uninitialized)
    }

    /// Reports whether the node runs, but has not received the cluster's data. Without the data, it
    /// does not know the threshold `t` of the unseal keys.
    fn waits_for_data(&self, plan: &Plan) -> bool {
        plan.storage.is_clustered()
            && plan.role != Role::Witness
            && self.status.as_ref().is_some_and(|status| status.t == 0)
    }

    /// Enrolls the node again, and waits until it is a member.
    pub(super) fn run(&self, wizard: &Wizard, record: Record, credential: Credential) -> Outcome {
        let layout = &wizard.layout;
        let plan = &record.plan;
        let id = &plan.node.id;
        let is_empty = self.has_empty_storage(wizard, plan);

        // A member that has lost the data must be removed first. The cluster replaces a member of
        // an HA lock by itself, because such a member has no data.
        if is_empty && plan.storage.is_clustered() && self.standing == Standing::Member {
            return Err(Failure::Remote(format!(
                "The cluster still counts on the lost data of this node; run \"strongroom operator \
                 raft remove-peer {id}\", and then this command again."
            )));
        }

        let invitation =
            Invitation { proof: Proof::Credential(credential), limit: CREDENTIAL_TIMEOUT };
        let shared = invitation.preview(wizard, plan.role).map(|preview| preview.settings);
        let shared = shared.map_err(|error| Failure::Remote(sentence(&error.to_string())))?;
        if plan.tls.is_own() && shared.tls.kind != OWN_AUTHORITY {
            return Err(Failure::remote(
                "The data of the cluster has no certificate authority; give this node a certificate \
                 of your own, or set up a new first node with -first -restore=FILE.",
            ));
        }
        sharing::check(wizard, plan, &invitation, Source::Configuration)?;

        let old_authority = files::read(&layout.ca_file())?;
        join::enroll(wizard, plan, &invitation)?;
        configuration::install(layout, plan)?;
        if old_authority.is_some() && old_authority != files::read(&layout.ca_file())? {
            wizard.dialog.warn(&format!(
                "The node now has a certificate of another authority; clients must trust {}.",
                layout.ca_file().display()
            ));
        }

        // The server reads only at its start which cluster it has to join.
        let service = Service::new(layout);
        let waits_for_lock = plan.clustered_lock().is_some() && !self.is_voter;
        let must_restart = is_empty || waits_for_lock || self.waits_for_data(plan);
        if must_restart && service.is_running() {
            service.stop()?;
        } else {
            service.reload()?;
        }
        join::finish(wizard, record)
    }
}

/// Returns an enrollment with the addresses in a credential of the same cluster. Until its next
/// check-in, a first node knows only its own address.
fn with_addresses_of(credential: &Credential, enrollment: &Enrollment) -> Enrollment {
    let mut extended = enrollment.clone();
    if enrollment.cluster_id == credential.cluster_id() {
        let is_new = |address: &&String| !enrollment.addresses.contains(address);
        extended.addresses.extend(credential.addresses().iter().filter(is_new).cloned());
    }
    extended
}
