//! Reads the connectivity reports of releases up to 0.4.0.

use offline::checks::{Finding, Severity};
use serde_json::Value;

use crate::commands::operator::connectivity::report::{self, Object, printable, texts};

/// Returns the findings of the nodes and of the cluster, for a report without such a list.
pub(crate) fn findings(cluster: &Object, nodes: &[Object]) -> Vec<Finding> {
    let mut all = Vec::new();
    for node in nodes {
        all.extend(findings_of(node, &report::name(node)));
    }

    all.extend(findings_of(cluster, ""));
    all
}

/// Returns the problems and warnings of one node, or of the cluster if `name` is empty.
fn findings_of(part: &Object, name: &str) -> Vec<Finding> {
    let failures = report::problems(part).into_iter().map(|it| Finding::new(Severity::Problem, it));
    failures.chain(report::warnings(part)).map(|finding| finding.on(name)).collect()
}

/// Returns the problems of a node that reports them in separate fields.
pub(crate) fn problems(node: &Object) -> Vec<String> {
    let mut problems = texts(node.get("differences"));
    problems.extend(node.get("connection_error").and_then(Value::as_str).map(printable));

    if node.get("sealed") == Some(&Value::Bool(true)) {
        problems.push("the node cannot become active until it is unsealed".to_owned());
    }
    problems
}
