//! The result of every check: of health, readiness, a restart, connectivity and `operator diagnose`.

use std::fmt::Display;

use sdk::JsonSchema;
use serde::{Deserialize, Serialize, Serializer};

use crate::Fault;

/// Maximum length of a text in a finding. It may quote another system.
const TEXT_CHARS_MAX: usize = 2000;
/// Stands between the cause and the remedy, as in all errors of the server.
const SEPARATOR: &str = "; ";

/// How a finding affects clients, from the least to the most.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
#[serde(rename_all = "lowercase", from = "String")]
pub enum Severity {
    /// The check did not run.
    Skipped,
    /// Nothing needs a repair.
    Note,
    /// An operator should act, but the cluster works as intended.
    #[default]
    Warning,
    /// A part of the work fails, or the cluster would not survive what it should.
    Problem,
    /// The node refuses nearly all clients.
    Outage,
}

/// What a check has found. Its texts are single lines without secrets.
#[derive(Clone, Debug, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
#[serde(from = "Fields", into = "Fields")]
pub struct Finding {
    /// Name of the kind, which is usually a [`Fault`].
    pub code: String,
    /// How the finding affects clients.
    pub severity: Severity,
    /// Names of the nodes that have the finding. Empty for the reporting node, or its whole cluster.
    pub nodes: Vec<String>,
    /// What the finding is about. May be empty.
    pub subject: String,
    /// What is wrong.
    pub cause: String,
    /// What the operator can do. Empty in a note.
    pub remedy: String,
}

/// What a check has found.
// This is the JSON form. A heartbeat has only `message` instead of its two parts.
#[derive(Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
struct Fields {
    /// Condition code, such as "disk-space".
    code: String,
    /// "note", "warning", "problem" or "outage".
    #[schemars(with = "String")]
    severity: Severity,
    /// Names of the nodes that have the finding. Only "findings" has this field.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    nodes: Vec<String>,
    /// What the finding is about, such as "Schedule daily". May be empty.
    subject: String,
    /// The cause and the remedy, separated by a semicolon.
    message: String,
    /// What is wrong.
    cause: String,
    /// How to fix it.
    remedy: String,
}

/// The JSON form in a heartbeat. It has each text once, because heartbeats have a size limit.
#[derive(Serialize)]
struct HeartbeatFields<'a> {
    code: &'a str,
    severity: Severity,
    subject: &'a str,
    message: String,
}

// === impl Severity ===

impl Severity {
    /// Returns the name of the severity in responses and metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Skipped => "skipped",
            Self::Note => "note",
            Self::Warning => "warning",
            Self::Problem => "problem",
            Self::Outage => "outage",
        }
    }
}

/// A severity that only a newer version knows counts as a problem.
impl From<String> for Severity {
    fn from(name: String) -> Self {
        let known = [Self::Note, Self::Warning, Self::Outage];
        known.into_iter().find(|it| it.as_str() == name).unwrap_or(Self::Problem)
    }
}

// === impl Finding ===

impl Finding {
    /// Creates a finding without a code. What follows the first semicolon of `message` is the remedy.
    pub fn new(severity: Severity, message: impl Display) -> Self {
        let message = one_line(&message.to_string());
        let (cause, remedy) = match message.split_once(SEPARATOR) {
            Some(parts) if severity >= Severity::Warning => parts,
            _ => (message.as_str(), ""),
        };

        Self {
            code: String::new(),
            severity,
            nodes: Vec::new(),
            subject: String::new(),
            cause: cause.to_owned(),
            remedy: remedy.to_owned(),
        }
    }

    /// Creates a finding that needs no repair.
    pub fn note(message: impl Display) -> Self {
        Self { code: "note".to_owned(), ..Self::new(Severity::Note, message) }
    }

    /// Sets the remedy, unless the finding has a more exact one.
    #[must_use]
    pub fn or_remedy(mut self, remedy: &str) -> Self {
        if self.remedy.is_empty() {
            remedy.clone_into(&mut self.remedy);
        }
        self
    }

    /// Names the node that has the finding. An unknown name is empty.
    #[must_use]
    pub fn on(self, node: &str) -> Self {
        let nodes = if node.is_empty() { Vec::new() } else { vec![one_line(node)] };
        Self { nodes, ..self }
    }

    /// Reports whether the finding is of this kind.
    pub fn is(&self, fault: Fault) -> bool {
        self.code == fault.code
    }

    /// Reports whether the finding is worse than a warning.
    pub fn is_failure(&self) -> bool {
        self.severity > Severity::Warning
    }

    /// Reports whether the node cannot do the work of the active node.
    pub fn disables_node(&self) -> bool {
        self.severity == Severity::Outage || self.is(Fault::STORAGE)
    }

    /// Returns the cause and the remedy as one text.
    pub fn message(&self) -> String {
        match self.remedy.as_str() {
            "" => self.cause.clone(),
            remedy => format!("{}{SEPARATOR}{remedy}", self.cause),
        }
    }

    /// Returns the nodes, the subject and the message as one text.
    pub fn sentence(&self) -> String {
        let mut parts = vec![self.nodes.join(", "), self.subject.clone(), self.message()];
        parts.retain(|part| !part.is_empty());
        parts.join(": ")
    }
}

impl From<Fields> for Finding {
    fn from(Fields { code, severity, nodes, subject, message, .. }: Fields) -> Self {
        let remedy = Fault::of(&code).map_or("", |fault| fault.remedy);
        Self { code, nodes, subject, ..Self::new(severity, message) }.or_remedy(remedy)
    }
}

impl From<Finding> for Fields {
    fn from(finding: Finding) -> Self {
        let message = finding.message();
        let Finding { code, severity, nodes, subject, cause, remedy } = finding;
        Self { code, severity, nodes, subject, message, cause, remedy }
    }
}

/// Writes the conditions of a node for its heartbeat. The receiver splits each message again.
pub(crate) fn serialize_for_heartbeat<S: Serializer>(
    conditions: &[Finding],
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(conditions.iter().map(|it| HeartbeatFields {
        code: &it.code,
        severity: it.severity,
        subject: &it.subject,
        message: it.message(),
    }))
}

/// Returns a text of limited length without line ends and other control characters.
pub fn one_line(text: &str) -> String {
    let words = text.split(|c: char| c.is_control()).filter(|part| !part.is_empty());
    words.collect::<Vec<_>>().join(" ").chars().take(TEXT_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{Fault, Finding, Severity};

    #[test]
    fn a_finding_of_a_newer_version_is_kept() {
        let text = r#"{"code": "new", "severity": "fatal", "message": "m", "more": 1}"#;
        let finding: Finding = serde_json::from_str(text).unwrap();
        assert_eq!((finding.severity, finding.sentence().as_str()), (Severity::Problem, "m"));
    }

    #[test]
    fn older_versions_send_and_read_the_whole_message() {
        let finding = Fault::BACKUP.about("Schedule a", "it fails; do this; then that");
        let mut sent = json!({
            "code": "backup", "severity": "problem", "subject": "Schedule a",
            "message": "it fails; do this; then that",
        });
        assert_eq!(serde_json::from_value::<Finding>(sent.clone()).unwrap(), finding);

        sent["cause"] = json!("it fails");
        sent["remedy"] = json!("do this; then that");
        assert_eq!(serde_json::to_value(finding).unwrap(), sent);
    }
}
