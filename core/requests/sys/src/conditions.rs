//! The conditions that keep a node or a cluster from being healthy. All reports derive from them.

use sdk::JsonSchema;
use serde::{Deserialize, Serialize};

/// Maximum length of the message of a condition. It may quote another system.
const MESSAGE_CHARS_MAX: usize = 1000;

/// How a condition affects clients, from the least to the most.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
#[serde(rename_all = "lowercase", from = "String")]
pub enum Severity {
    /// An operator should act, but the cluster works as intended.
    #[default]
    Warning,
    /// A part of the work fails, or the cluster would not survive what it should.
    Problem,
    /// The node refuses nearly all clients.
    Outage,
}

/// A kind of condition.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Fault {
    /// Name of the kind in responses and metrics.
    pub code: &'static str,
    /// How the kind affects clients.
    pub severity: Severity,
    /// Cause and remedy for clients without a token. Each outage has this text.
    pub public: &'static str,
}

/// An active health condition. Nodes of different versions exchange it.
#[derive(Clone, Debug, Default, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
#[serde(default)]
pub struct Condition {
    /// Condition code, such as "disk-space".
    pub code: String,
    /// "warning", "problem" or "outage".
    #[schemars(with = "String")]
    pub severity: Severity,
    /// What the condition is about, such as "Schedule daily". May be empty.
    pub subject: String,
    /// The problem and how to fix it, separated by a semicolon.
    pub message: String,
}

impl Severity {
    /// Returns the name of the severity in responses and metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Warning => "warning",
            Self::Problem => "problem",
            Self::Outage => "outage",
        }
    }
}

/// A severity that only a newer version knows counts as a problem.
impl From<String> for Severity {
    fn from(name: String) -> Self {
        let known = [Self::Warning, Self::Outage].into_iter().find(|it| it.as_str() == name);
        known.unwrap_or(Self::Problem)
    }
}

/// Declares the kinds of conditions, and the list of all of them.
/// `docs/reference/operate/health.md` explains each one.
macro_rules! faults {
    ($($name:ident = $severity:ident $code:literal $($public:literal)?;)*) => {
        impl Fault {
            $(
                #[doc = concat!("The condition `", $code, "`.")]
                pub const $name: Self = Self {
                    code: $code,
                    severity: Severity::$severity,
                    public: concat!($($public)?),
                };
            )*
            /// All kinds of conditions.
            pub const ALL: &[Self] = &[$(Self::$name),*];
        }
    };
}

faults! {
    NO_ACTIVE_NODE = Outage "no-active-node"
        "this standby reaches no active node; run \"strongroom operator connectivity\"";
    NO_MAJORITY = Outage "no-majority"
        "this node reaches no majority of its cluster; run \"strongroom operator connectivity\"";
    ACTIVE_NODE = Outage "active-node"
        "the active node refuses requests; run \"strongroom status\" on it";
    STORAGE_UNREACHABLE = Outage "storage-unreachable"
        "the storage does not answer the active node; its log names the cause";
    STATE_NOT_LOADED = Outage "state-not-loaded"
        "the active node restores a snapshot or cannot load its state; if this lasts, read its log";
    AUDIT = Outage "audit"
        "the active node cannot write the audit log; repair the device that its log names, and \
         send SIGHUP";
    DAMAGED_RATE_LIMIT = Outage "damaged-rate-limit"
        "a rate-limit quota is damaged; run \"strongroom operator verify\", and write the quota again";
    SECONDARY_INCOMPLETE = Outage "secondary-incomplete"
        "this performance secondary is copying the data of its primary; \"strongroom operator \
         replication status\" shows the progress";
    RELAY = Outage "relay"
        "this cluster has moved, and cannot reach its new nodes; send the requests to them, or run \
         \"strongroom operator replication status\" here";
    NEW_CLUSTER = Outage "new-cluster"
        "this cluster has moved, and its new nodes refuse requests; run \"strongroom status\" on them";
    STORAGE = Problem "storage";
    SPLIT_BRAIN = Problem "split-brain";
    SECOND_CLUSTER = Problem "second-cluster"
        "retry_join leads to a node of another cluster, so clients may see different data; if a \
         node has initialized itself by mistake, stop it, delete its data, and let it join; \
         otherwise correct retry_join";
    STORAGE_ROLLBACK = Problem "storage-rollback"
        "the storage has returned to an earlier state, so writes are lost and revoked tokens may be \
         valid again; repeat the lost changes, then run \"strongroom write -force \
         sys/storage/rollback/acknowledge\"";
    SEAL = Problem "seal"
        "the seal does not work, so it cannot unseal this node again, and the log names the cause; \
         do not restart any node; repair the access to the key, or, if the key is lost or replaced, \
         run \"strongroom operator seals rewrap\"";
    RESTART = Problem "restart";
    CERTIFICATE = Problem "certificate";
    RENEWAL_REFUSED = Problem "renewal-refused";
    AUDIT_DEVICE = Problem "audit-device";
    DAMAGE = Problem "damage";
    MEMBER = Problem "member";
    BACKUP = Problem "backup";
    REPLICATION = Problem "replication";
    STANDBY_NOT_READY = Problem "standby-not-ready";
    SECONDARY_NOT_READY = Problem "secondary-not-ready";
    DISK_SPACE = Warning "disk-space";
    CERTIFICATE_EXPIRY = Warning "certificate-expiry";
    CERTIFICATE_MISMATCH = Warning "certificate-mismatch";
    ISSUER_EXPIRY = Warning "issuer-expiry";
    RENEWAL_LATE = Warning "renewal-late";
    RELOAD = Warning "reload";
    RESTART_UNTESTED = Warning "restart-untested";
    SEAL_MIGRATION = Warning "seal-migration";
    SEAL_KEY = Warning "seal-key";
    PLUGIN = Warning "plugin";
    STANDBY_READS = Warning "standby-reads";
    BACKUP_OVERDUE = Warning "backup-overdue";
    IRREVOCABLE_LEASES = Warning "irrevocable-leases";
    HOLD = Warning "hold";
    REPLICATION_LINK = Warning "replication-link";
    STANDBY_DIFFERS = Warning "standby-differs";
    SECONDARY_DIFFERS = Warning "secondary-differs";
    SECONDARY_DUTIES = Warning "secondary-duties";
}

impl Fault {
    /// Returns the kind with this code, unless only a newer version knows it.
    pub fn of(code: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|fault| fault.code == code)
    }

    /// Returns the text for clients without a token, if the kind has one.
    pub fn warning(self) -> Option<&'static str> {
        Some(self.public).filter(|text| !text.is_empty())
    }

    /// Returns a condition of this kind.
    pub fn because(self, message: impl AsRef<str>) -> Condition {
        self.about("", message)
    }

    /// Returns a condition of this kind with a subject.
    pub fn about(self, subject: impl Into<String>, message: impl AsRef<str>) -> Condition {
        let message = message.as_ref().chars().take(MESSAGE_CHARS_MAX).collect();
        let (code, severity, subject) = (self.code.to_owned(), self.severity, subject.into());
        Condition { code, severity, subject, message }
    }
}

impl Condition {
    /// Reports whether the condition is of this kind.
    pub fn is(&self, fault: Fault) -> bool {
        self.code == fault.code
    }

    /// Reports whether the node cannot do the work of the active node.
    pub fn disables_node(&self) -> bool {
        self.severity == Severity::Outage || self.is(Fault::STORAGE)
    }

    /// Returns the subject and the message as one text.
    pub fn sentence(&self) -> String {
        match self.subject.as_str() {
            "" => self.message.clone(),
            subject => format!("{subject}: {}", self.message),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Condition, Fault, Severity};

    #[test]
    fn the_manual_has_each_condition_with_its_severity() {
        let manual = include_str!("../../../../docs/reference/operate/health.md");
        for Fault { code, severity, public } in Fault::ALL {
            let section = manual.split("\n### ").find(|it| it.contains(&format!("| `{code}` |")));
            let title = section.unwrap_or_default().to_lowercase();
            assert!(title.starts_with(severity.as_str()), "{code}");
            assert!(!public.is_empty() || *severity != Severity::Outage, "{code}");
        }
    }

    #[test]
    fn a_condition_of_a_newer_version_is_kept() {
        let text = r#"{"code": "new", "severity": "fatal", "message": "m", "more": 1}"#;
        let condition: Condition = serde_json::from_str(text).unwrap();
        assert_eq!((condition.severity, condition.sentence().as_str()), (Severity::Problem, "m"));
    }
}
