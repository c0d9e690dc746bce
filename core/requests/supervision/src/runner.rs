//! Runs the checks of health, readiness, a restart and `operator diagnose`, and merges their findings.
//!
//! [`run`] gives a check its time limit, and survives its panic. [`merge`] makes each cause show
//! once. [`Observed`] keeps the last findings of the checks that run in the background.

use std::{collections::BTreeMap, panic::AssertUnwindSafe, time::Duration};

use futures_util::FutureExt;
use parking_lot::Mutex;
use sys::{Fault, Finding, Severity};
use tokio::time::timeout;

/// Maximum number of findings with one code about one node. Heartbeats carry them, and have a limit.
const FINDINGS_MAX: usize = 16;

/// Causes, each with the kinds that only repeat it. A cause is at least as severe as its
/// consequences, so an alert by severity still fires.
const CONSEQUENCES: &[(Fault, &[Fault])] = &[
    (Fault::AUDIT, &[Fault::AUDIT_DEVICE]),
    (Fault::STORAGE_UNREACHABLE, &[Fault::STORAGE, Fault::RESTART_UNTESTED]),
    (
        Fault::STORAGE,
        &[Fault::DISK_SPACE, Fault::LAG, Fault::RESTART_UNTESTED, Fault::STANDBY_READS],
    ),
    (Fault::SEAL, &[Fault::SEAL_KEY, Fault::RELOAD, Fault::RESTART_UNTESTED]),
    (Fault::RESTART, &[Fault::RELOAD, Fault::RESTART_UNTESTED, Fault::SEAL_MIGRATION]),
    (Fault::RELOAD, &[Fault::RESTART_UNTESTED]),
    (Fault::CONNECTION, &[Fault::NO_HEARTBEAT, Fault::LAG]),
    (Fault::SETTINGS, &[Fault::STANDBY_READS]),
    (Fault::STANDBY_NOT_READY, &[Fault::STANDBY_READS]),
    (Fault::CLOCK, &[Fault::STANDBY_READS]),
    (Fault::LAG, &[Fault::STANDBY_READS]),
    (Fault::NOT_JOINED, &[Fault::NO_VOTE, Fault::LAG]),
    (Fault::REPLICATION, &[Fault::REPLICATION_LINK]),
    // A broken link is reported for its state, for the transfer, and most exactly for the connection.
    (Fault::REPLICATION_LINK, &[Fault::REPLICATION_LINK]),
];

/// Returns the result of the check of `subject`. Fails if the check is late or panics.
pub async fn run<T>(
    subject: &str,
    limit: Duration,
    check: impl Future<Output = T>,
) -> Result<T, Finding> {
    match timeout(limit, AssertUnwindSafe(check).catch_unwind()).await {
        Ok(Ok(result)) => Ok(result),
        Ok(Err(_)) => {
            let message = format!("the check of {subject} crashed; report this as a bug");
            Err(Finding::new(Severity::Problem, message))
        }
        Err(_) => Err(late(subject, limit)),
    }
}

/// Returns the finding of a check that has not ended within its time limit.
pub fn late(subject: &str, limit: Duration) -> Finding {
    Finding::new(Severity::Problem, format!("{subject} did not answer within {limit:?}"))
        .or_remedy("check that it works and can be reached")
}

/// Returns each cause once, in the given order. Drops the consequences of other findings, and
/// joins the equal findings of several nodes.
pub fn merge(found: impl IntoIterator<Item = Finding>) -> Vec<Finding> {
    let found = limit_per_kind(found);

    let mut merged: Vec<Finding> = Vec::new();
    for (index, finding) in found.iter().enumerate() {
        // A finding is dropped if another one is its cause. Among findings with the same code, only
        // a later one counts as the cause, so the last one stays.
        let mut others = found
            .iter()
            .enumerate()
            .filter(|(other_index, other)| *other_index > index || other.code != finding.code);
        if others.any(|(_, other)| is_cause_of(other, finding)) {
            continue;
        }

        match merged.iter_mut().find(|it| has_same_cause(it, finding)) {
            Some(same) => add_nodes(same, &finding.nodes),
            None => merged.push(finding.clone()),
        }
    }
    merged
}

/// Returns the first findings of each kind and node.
fn limit_per_kind(found: impl IntoIterator<Item = Finding>) -> Vec<Finding> {
    let mut counts = BTreeMap::new();
    let has_room = |finding: &Finding| {
        let count = counts.entry((finding.code.clone(), finding.nodes.clone())).or_insert(0);
        *count += 1;
        *count <= FINDINGS_MAX
    };
    found.into_iter().filter(has_room).collect()
}

/// Reports whether `other` is only a consequence of `cause`. Both must concern the same nodes, and
/// the same subject if both name one.
fn is_cause_of(cause: &Finding, other: &Finding) -> bool {
    let is_consequence = CONSEQUENCES.iter().any(|(fault, consequences)| {
        cause.is(*fault) && consequences.iter().any(|it| other.is(*it))
    });
    let is_general = cause.subject.is_empty() || other.subject.is_empty();

    is_consequence && cause.nodes == other.nodes && (is_general || cause.subject == other.subject)
}

/// Reports whether two findings differ at most in their nodes. The remedy is compared too, because
/// it holds the rest of a quoted error that has a semicolon.
fn has_same_cause(first: &Finding, second: &Finding) -> bool {
    first.code == second.code
        && first.subject == second.subject
        && first.cause == second.cause
        && first.remedy == second.remedy
}

fn add_nodes(finding: &mut Finding, nodes: &[String]) {
    for node in nodes {
        if !finding.nodes.contains(node) {
            finding.nodes.push(node.clone());
        }
    }
}

/// The last findings of the checks that need a call, such as those of the disk and the certificates.
#[derive(Default)]
pub struct Observed {
    /// The last result of each check, by its name.
    results: Mutex<BTreeMap<&'static str, Vec<Finding>>>,
}

impl Observed {
    /// Replaces the result of a check, and logs the conditions that begin or end.
    pub fn replace(&self, check: &'static str, found: Vec<Finding>) {
        let found = merge(found);
        let before = self.results.lock().insert(check, found.clone()).unwrap_or_default();

        let lacks =
            |list: &[Finding], it: &Finding| !list.iter().any(|other| is_same_condition(other, it));
        for new in found.iter().filter(|it| lacks(&before, it)) {
            tracing::warn!(condition = new.code, "{}", new.sentence());
        }
        for old in before.iter().filter(|it| lacks(&found, it)) {
            let ended = Finding { remedy: String::new(), ..old.clone() };
            tracing::info!(condition = old.code, "the condition has ended: {}", ended.sentence());
        }
    }

    /// Reports whether a check has found this kind.
    pub fn has(&self, fault: Fault) -> bool {
        self.results.lock().values().flatten().any(|finding| finding.is(fault))
    }

    pub(crate) fn all(&self) -> Vec<Finding> {
        self.results.lock().values().flatten().cloned().collect()
    }
}

/// Reports whether two findings differ at most in their figures, such as a size or a request ID.
fn is_same_condition(first: &Finding, second: &Finding) -> bool {
    first.code == second.code
        && first.subject == second.subject
        && words_without_digits(&first.cause).eq(words_without_digits(&second.cause))
}

fn words_without_digits(text: &str) -> impl Iterator<Item = &str> {
    text.split_whitespace().filter(|word| !word.contains(|c: char| c.is_ascii_digit()))
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    fn sentences(found: impl IntoIterator<Item = Finding>) -> Vec<String> {
        merge(found).iter().map(Finding::sentence).collect()
    }

    #[tokio::test]
    async fn a_check_that_hangs_or_panics_is_a_finding() {
        let hanging = run("the HSM", Duration::from_millis(1), pending::<()>()).await;
        assert_eq!(hanging.unwrap_err().cause, "the HSM did not answer within 1ms");

        let crashing = run::<()>("the HSM", Duration::from_secs(60), async { panic!("a bug") });
        assert_eq!(crashing.await.unwrap_err().cause, "the check of the HSM crashed");
    }

    #[test]
    fn a_cause_hides_only_its_consequences_on_its_node() {
        let restart = |cause, node| Fault::RESTART.because(format!("{cause}; fix")).on(node);
        let reload = |node| Fault::RELOAD.because("refused; fix").on(node);
        let found = [
            reload("a"),
            restart("key", "a"),
            restart("key", "b"),
            reload("c"),
            restart("file", "d"),
        ];
        assert_eq!(sentences(found), ["a, b: key; fix", "c: refused; fix", "d: file; fix"]);
    }

    #[test]
    fn nodes_with_different_remedies_stay_apart() {
        let found = [("a", "it fails; free space"), ("b", "it fails; replace the disk")];
        let found = found.map(|(node, message)| Fault::STORAGE.because(message).on(node));
        assert_eq!(sentences(found), ["a: it fails; free space", "b: it fails; replace the disk"]);
    }

    #[test]
    fn a_new_figure_continues_a_finding_and_a_new_cause_does_not() {
        let first = Fault::RESTART.because("request 7f-a1 failed after 10 s");
        assert!(is_same_condition(
            &first,
            &Fault::RESTART.because("request c2-0e failed after 9 s")
        ));
        assert!(!is_same_condition(&first, &Fault::RESTART.because("the key is wrong")));
    }

    #[test]
    fn each_link_keeps_its_last_finding() {
        let link = |id, cause| Fault::REPLICATION_LINK.about(id, format!("{cause}; fix"));
        let found = [link("east", "down"), link("west", "down"), link("east", "refused")];
        assert_eq!(sentences(found), ["west: down; fix", "east: refused; fix"]);
    }

    #[test]
    fn many_findings_of_one_kind_leave_room_for_others() {
        let plugins = (0..100).map(|number| Fault::PLUGIN.because(number));
        let merged = merge(plugins.chain([Fault::SEAL.finding()]));
        assert_eq!(merged.len(), FINDINGS_MAX + 1);
        assert_eq!(merged.last(), Some(&Fault::SEAL.finding()));
    }

    #[test]
    fn no_cause_hides_a_worse_finding() {
        for (cause, consequences) in CONSEQUENCES {
            assert!(consequences.iter().all(|it| it.severity <= cause.severity), "{cause:?}");
        }
    }
}
