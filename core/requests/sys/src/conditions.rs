//! The kinds of findings of a running cluster, each with its code, its severity and its remedy.
//!
//! A [`Finding`] is one result of a check, and a [`Fault`] is its kind. A *condition* is a finding
//! of a kind that each node watches all the time ([`Fault::ALL`]).

use std::fmt::Display;

use crate::{Finding, Severity, one_line};

/// A kind of finding.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Fault {
    /// Name of the kind in responses and metrics.
    pub code: &'static str,
    /// How the kind affects clients.
    pub severity: Severity,
    /// Default remedy, for findings that have no more exact one.
    pub remedy: &'static str,
    /// Cause and remedy for clients without a token. Empty if the kind has no fixed cause. All
    /// outages have this text.
    pub public: &'static str,
}

/// Declares a [`Fault`] constant for each entry, and a list of these constants. An entry has a
/// name, a severity, a code, optionally a fixed cause in parentheses, and a remedy after the arrow.
macro_rules! faults {
    (
        $(#[$about:meta])* $list:ident;
        $($name:ident = $severity:ident $code:literal $(($cause:literal))? => $remedy:literal;)*
    ) => {
        impl Fault {
            $(
                #[doc = concat!("The code `", $code, "`.")]
                pub const $name: Self = Self {
                    code: $code,
                    severity: Severity::$severity,
                    remedy: $remedy,
                    public: concat!($($cause, "; ", $remedy)?),
                };
            )*
            $(#[$about])*
            pub const $list: &[Self] = &[$(Self::$name),*];
        }
    };
}

faults! {
    /// The conditions that a node watches. Each has a gauge, and a row in
    /// `docs/reference/operate/health.md`.
    ALL;

    NO_ACTIVE_NODE = Outage "no-active-node" ("this standby reaches no active node")
        => "run \"strongroom operator connectivity\"";
    NO_MAJORITY = Outage "no-majority" ("this node reaches no majority of its cluster")
        => "run \"strongroom operator connectivity\"";
    ACTIVE_NODE = Outage "active-node" ("the active node refuses requests")
        => "run \"strongroom status\" on it";
    STORAGE_UNREACHABLE = Outage "storage-unreachable" ("the storage does not answer the active node")
        => "repair the storage or the connection to it, as the log of that node says";
    STATE_NOT_LOADED = Outage "state-not-loaded"
        ("the active node restores a snapshot or cannot load its state")
        => "if this lasts, read its log";
    AUDIT = Outage "audit" ("the active node cannot write the audit log")
        => "repair the device that its log names, and send SIGHUP";
    DAMAGED_RATE_LIMIT = Outage "damaged-rate-limit" ("a rate-limit quota is damaged")
        => "run \"strongroom operator verify\", and write the quota again";
    SECONDARY_INCOMPLETE = Outage "secondary-incomplete"
        ("this performance secondary is copying the data of its primary")
        => "\"strongroom operator replication status\" shows the progress";
    SUPERSEDED = Outage "superseded"
        ("a secondary was promoted while this primary was away, so this cluster serves no clients")
        => "run \"strongroom operator replication demote\", or \"strongroom operator hold release\" \
            if this cluster must stay the primary";
    RELAY = Outage "relay" ("this cluster has moved, and cannot reach its new nodes")
        => "send the requests to them, or run \"strongroom operator replication status\" here";
    NEW_CLUSTER = Outage "new-cluster" ("this cluster has moved, and its new nodes refuse requests")
        => "run \"strongroom status\" on them";
    STORAGE_COPY = Outage "storage-copy"
        ("this node uses a copy of the storage, and the original cluster is running")
        => "correct the storage stanza, or give the copy its own HA lock and start it with -hold";
    LOCK_HELD_BY_STRANGER = Outage "lock-held-by-stranger"
        ("the HA lock is held by a process that is not active on the storage of this node")
        => "stop any server that uses this lock with another storage, or read in the logs of the \
            other nodes why the holder does not become active";
    LOCK_LEFT_ALONE = Outage "lock-left-alone"
        ("this node leaves its HA lock alone, because a holder of it was active on another storage")
        => "correct the storage stanza or give each cluster its own HA lock, and restart this node";
    OLD_RELEASE = Outage "old-release"
        ("the last active node has release 0.5.0 or older, which is too old for this node")
        => "stop the old nodes, and upgrade them";
    CANNOT_TAKE_OVER = Outage "cannot-take-over"
        ("this standby cannot get the HA lock, so it cannot replace the active node")
        => "join or bootstrap its Raft lock and wait for its vote, or correct what its log names";

    STORAGE = Problem "storage" => "check the service of the storage, and the connection to it";
    SPLIT_BRAIN = Problem "split-brain"
        ("the node knows a second cluster with a copy of the data, which its log names")
        => "choose one cluster, repeat the writes of the other there, then stop the other and \
            delete its data";
    SECOND_CLUSTER = Problem "second-cluster"
        ("retry_join leads to a node of another cluster, so clients may see different data")
        => "if a node has initialized itself by mistake, stop it, delete its data, and let it join; \
            otherwise correct retry_join";
    STORAGE_ROLLBACK = Problem "storage-rollback"
        ("the storage has returned to an earlier state, so writes are lost and revoked tokens may \
          be valid again")
        => "repeat the lost changes, then run \"strongroom write -force \
            sys/storage/rollback/acknowledge\"";
    SEAL = Problem "seal"
        ("the seal does not work, so a restarted node may stay sealed, and the log names the cause")
        => "do not restart any node; repair the access to the key, or, if the key is lost or \
            replaced, run \"strongroom operator seals rewrap\"";
    RESTART = Problem "restart" => "correct this before you restart it";
    CERTIFICATE = Problem "certificate" => "replace the certificate, and send SIGHUP";
    RENEWAL_REFUSED = Problem "renewal-refused"
        ("the cluster does not renew the certificate of the node, for example after a restore")
        => "create a credential with \"strongroom operator peer create -node-id=ID\", and run \
            \"strongroom operator setup -join=JOIN_TOKEN\" on the node";
    AUDIT_DEVICE = Problem "audit-device" => "repair it, and send SIGHUP";
    DAMAGE = Problem "damage" => "run \"strongroom operator verify\"";
    MEMBER = Problem "member" ("the member does not respond, store writes or serve")
        => "run \"strongroom operator connectivity\"";
    BACKUP = Problem "backup" => "check the destination, its free space and its credentials";
    REPLICATION = Problem "replication" => "run \"strongroom operator replication status\"";
    STANDBY_NOT_READY = Problem "standby-not-ready" => "repair this on the standby, or stop it";
    SECONDARY_NOT_READY = Problem "secondary-not-ready" => "repair this before a switchover";

    DISK_SPACE = Warning "disk-space" => "free or add space";
    CERTIFICATE_EXPIRY = Warning "certificate-expiry" => "renew it, and send SIGHUP";
    CERTIFICATE_MISMATCH = Warning "certificate-mismatch"
        => "replace the certificate, and send SIGHUP";
    ISSUER_EXPIRY = Warning "issuer-expiry" => "rotate the issuer";
    RENEWAL_LATE = Warning "renewal-late" ("the node cannot ask its cluster for a new certificate")
        => "correct what its log names";
    RELOAD = Warning "reload"
        ("the node has refused a part of its new configuration, so a restart may fail")
        => "correct what its log names, and send SIGHUP";
    RESTART_UNTESTED = Warning "restart-untested" => "check its service before you restart the node";
    SEAL_MIGRATION = Warning "seal-migration"
        ("after a restart, this node stays sealed until the key holders run \"strongroom operator \
          unseal -migrate\"")
        => "if you plan no seal migration, undo the change of the seal stanzas";
    SEAL_KEY = Warning "seal-key" => "give all nodes the current key";
    PEER_UNSEAL = Warning "unseal-from-peers" => "enter the unseal keys after a restart";
    PLUGIN = Warning "plugin" => "repair the plugin, and run \"strongroom plugin reload\"";
    STANDBY_READS = Warning "standby-reads" => "correct what the log of the standby names";
    BACKUP_OVERDUE = Warning "backup-overdue"
        => "check the destination, its free space and its credentials";
    IRREVOCABLE_LEASES = Warning "irrevocable-leases"
        => "repair the system that has issued them, and revoke them again";
    NAMESPACE_DELETION = Warning "namespace-deletion"
        => "repair what the log names, or give up with \"strongroom namespace delete -force NAME\" \
            in the parent namespace";
    HOLD = Warning "hold" => "wait, or run \"strongroom operator hold release\"";
    REPLICATION_LINK = Warning "replication-link"
        => "check that both clusters are unsealed, and that the secondary reaches the primary's \
            cluster port";
    STANDBY_DIFFERS = Warning "standby-differs" => "correct this before a failover";
    OTHER_LOCK = Warning "other-lock" ("this standby has another HA lock than the active node")
        => "give all nodes the same HA lock";
    SECONDARY_DIFFERS = Warning "secondary-differs" => "correct this before a switchover";
    SECONDARY_DUTIES = Warning "secondary-duties" => "configure the secondary like its primary";
}

faults! {
    /// The problems that only the test of the connections finds. Each has a row in
    /// `docs/reference/clusters/readiness.md`.
    OF_CONNECTIVITY;

    CONNECTION = Problem "connection"
        => "check that it runs, and that no firewall blocks its cluster port";
    NO_HEARTBEAT = Problem "no-heartbeat" ("the node sends no heartbeats to the active node")
        => "send this command to it with -address; if that report has another active node, the two \
            nodes use different copies of the storage, so compare their storage stanzas";
    LAG = Problem "lag" ("the node has not stored the latest writes")
        => "check its log, and the space and speed of its disk";
    CLOCK = Problem "clock"
        => "synchronize the clocks of all nodes, because tokens, leases and certificates expire by \
            them";
    SEALED = Problem "sealed" ("the node cannot become active until it is unsealed")
        => "run \"strongroom operator unseal\" on it, or restart it if it has auto-unseal";
    NOT_JOINED = Problem "not-joined" => "read in its log why it cannot join";
    NO_VOTE = Problem "no-vote" ("the node has no vote yet")
        => "autopilot promotes it when it has all data and has been healthy for \
            server_stabilization_time";
    SETTINGS = Problem "settings" => "give all nodes the same settings";
    NO_HA_LOCK = Problem "no-ha-lock" ("this server is alone, because its storage has no HA lock")
        => "set ha_enabled in the storage stanza, or add an ha_storage stanza";
}

impl Fault {
    /// Returns the kind in [`ALL`](Self::ALL) that has this code. Returns `None` for any other
    /// code, such as one that only a newer version knows.
    pub fn of(code: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|fault| fault.code == code)
    }

    /// Returns the text for clients without a token, if the kind has one.
    pub fn warning(self) -> Option<&'static str> {
        Some(self.public).filter(|text| !text.is_empty())
    }

    /// Returns a finding whose cause and remedy are the fixed text in `public`.
    pub fn finding(self) -> Finding {
        self.because(self.public)
    }

    /// Returns a finding of this kind. A more exact remedy may follow the cause, after a semicolon.
    pub fn because(self, cause: impl Display) -> Finding {
        self.about("", cause)
    }

    /// Works like [`because`](Self::because), and adds a subject.
    pub fn about(self, subject: impl AsRef<str>, cause: impl Display) -> Finding {
        let finding = Finding::new(self.severity, cause).or_remedy(self.remedy);
        Finding { code: self.code.to_owned(), subject: one_line(subject.as_ref()), ..finding }
    }
}

#[cfg(test)]
mod tests {
    use super::{Fault, Severity};

    #[test]
    fn the_manual_has_each_condition_with_its_severity() {
        let manual = include_str!("../../../../docs/reference/operate/health.md");
        let (_, conditions) = manual.split_once("\n## Conditions").unwrap();

        for Fault { code, severity, public, .. } in Fault::ALL {
            let section =
                conditions.split("\n### ").find(|it| it.contains(&format!("| `{code}` |")));
            let title = section.unwrap_or_default().to_lowercase();
            assert!(title.starts_with(severity.as_str()), "{code}");
            assert!(!public.is_empty() || *severity != Severity::Outage, "{code}");
        }
    }

    #[test]
    fn the_manual_has_each_problem_of_the_connections() {
        let manual = include_str!("../../../../docs/reference/clusters/readiness.md");
        for Fault { code, .. } in Fault::OF_CONNECTIVITY {
            assert!(manual.contains(&format!("| `{code}` |")), "{code}");
        }
    }
}
