//! Describes the state of a node for an operator who looks for a fault.

use supervision::{cluster::leader, health};

use crate::Node;

impl Node {
    /// Returns lines that describe the node, its seals, its audit devices and its cluster. They
    /// contain no secrets and come from memory, so this also works while the storage hangs.
    pub fn diagnostics(&self) -> Vec<String> {
        let status = self.seal_status();
        let (state, storage, seal) = (self.health_state(), status.storage_kind, status.kind);
        let state = format!("{state:?}").to_lowercase();
        let mut lines = vec![format!("node: {state}, storage {storage}, seal {seal}")];
        for seal in self.seal_backends() {
            let failing = seal.unhealthy_since.map(|time| format!("fails since {time}"));
            lines.push(format!("seal {:?}: {}", seal.name, failing.as_deref().unwrap_or("works")));
        }
        if let Some(active) = self.facts.state.load().active() {
            let devices: Vec<_> = active.audit.list().into_iter().map(|it| it.path).collect();
            lines.push(format!("audit devices: {devices:?}"));
            lines.push(format!("leases: {}", active.namespaces.lease_count()));
            for standby in leader::cluster_nodes(&self.facts) {
                let Some(time) = standby.last_echo else { continue };
                lines.push(format!("standby {}: last heartbeat at {time}", standby.name));
            }
        }
        if let Some(progress) = self.storage_progress() {
            let (term, committed, applied) = (progress.term, progress.committed, progress.applied);
            lines.push(format!("storage: term {term}, committed {committed}, applied {applied}"));
        }
        for member in self.facts.members.load().iter() {
            let role = match (member.leader, member.voter) {
                (true, _) => "leader",
                (false, true) => "voter",
                (false, false) => "non-voter",
            };
            let contact = member.last_contact.filter(|time| !time.is_zero());
            let contact = contact.map(|time| format!(", last contact {time:.1?} ago"));
            let (id, address) = (&member.node.id, &member.node.address);
            lines
                .push(format!("member {id:?}: {role} at {address}{}", contact.unwrap_or_default()));
        }
        lines.extend(self.missing_majority());
        let conditions = health::conditions(&self.facts).into_iter();
        lines.extend(conditions.map(|it| format!("condition {}: {}", it.code, it.sentence())));
        lines
    }
}
