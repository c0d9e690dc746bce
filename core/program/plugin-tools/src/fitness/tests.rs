//! Tests of the conclusion from a run.

use std::time::Duration;

use conformance::{Case, CaseOutcome, Class, Options, Report};
use plugin_api::Capabilities;

use super::{Facts, of};

const SERVICE: Facts = Facts {
    is_volatile: false,
    has_service: true,
    is_partial: false,
    is_local: false,
    lacks_kill: false,
};
const STORAGE: &str = "D01 D03 S05 F05 F15 D05 H13 H14 H15 H17";

/// Returns a report of these cases. `?` after an ID marks a skipped case, `!` a failed one, and `~`
/// an excused one.
async fn report(contract: &str, cases: &str) -> Report {
    let options = Options { only: vec!["none".into()], ..Options::of(Class::Quick) };
    let mut report = conformance::run_case(&options, "X01", "", async { Ok(()) }).await;
    report.contract = contract.to_owned();
    let capabilities = Capabilities::basic().with_batches(10, 1_000).with_checks();
    report.capabilities = contract.contains("storage").then_some(capabilities);
    for word in cases.split(' ') {
        let (id, mark) = word.split_at(3);
        let outcome = match mark {
            "?" => CaseOutcome::Skip(String::new()),
            "!" => CaseOutcome::Fail(String::new()),
            "~" => CaseOutcome::Excused { why: String::new(), reason: String::new() },
            _ => CaseOutcome::Pass,
        };
        report.cases.push(Case {
            id: id.to_owned().leak(),
            title: "",
            outcome,
            time: Duration::ZERO,
        });
    }
    report
}

fn assert_says(report: &Report, facts: Facts, lines: &[&str]) {
    let text = of(report, facts).to_string();
    for line in lines {
        assert!(text.lines().any(|found| found.starts_with(line)), "no {line:?} in {text}");
    }
}

#[tokio::test]
async fn a_use_needs_all_its_faults() {
    let whole = report("storage,ha-lock", &format!("{STORAGE} N01")).await;
    assert_says(&whole, SERVICE, &["Fit for one node: yes", "Fit for a cluster: yes"]);
    assert_says(&whole, SERVICE, &["Not tested: a loss of power"]);
    assert_says(&whole, Facts { is_partial: true, ..SERVICE }, &["Fit for one node: not shown"]);
    assert_says(&whole, Facts { is_volatile: true, ..SERVICE }, &["Fit for one node: no,"]);

    let lines = ["Fit for one node: yes", "Fit for a cluster: not shown", "Not tested: three real"];
    assert_says(&report("storage,ha-lock", STORAGE).await, SERVICE, &lines);
    let without_crash = report("storage", &STORAGE.replace("D05", "D05?")).await;
    let lines = [
        "Fit for one node: not shown, because the run lacks a crash of the service",
        "Not tested: a crash of the service; add -kill-command",
    ];
    assert_says(&without_crash, SERVICE, &lines);
    assert_says(&without_crash, Facts::default(), &["Fit for one node: yes"]);
}

#[tokio::test]
async fn failures_count_for_the_uses_that_they_affect() {
    let lock = report("storage,ha-lock", &STORAGE.replace("H15", "H15!")).await;
    assert_says(&lock, SERVICE, &["Fit for one node: yes", "Fit for a cluster: no, because H15"]);
    let excused = report("storage", &STORAGE.replace("F15", "F15~")).await;
    assert_says(&excused, SERVICE, &["Fit for one node: no, because F15 failed"]);
}

#[tokio::test]
async fn a_storage_without_batches_and_checks_serves_a_cluster_behind_the_write_gate() {
    let mut report = report("storage", &format!("{STORAGE} N01")).await;
    let names_gate = |report: &Report, facts| of(report, facts).to_string().contains("write gate");
    assert!(!names_gate(&report, SERVICE));

    for capabilities in [Capabilities::basic(), Capabilities::basic().with_checks()] {
        report.capabilities = Some(capabilities);
        assert_says(&report, SERVICE, &["Fit for one node: yes", "Fit for a cluster: yes"]);
        assert!(names_gate(&report, SERVICE));
        assert!(!names_gate(&report, Facts { is_local: true, ..SERVICE }));
    }
}

#[tokio::test]
async fn one_of_several_seals_must_report_an_outage() {
    assert_says(
        &report("seal", "K07 K16 K17").await,
        SERVICE,
        &["Fit for one of several seals: yes"],
    );
    let lines = ["Fit for one node: yes", "Fit for one of several seals: not shown"];
    assert_says(&report("seal", "K07? K16 K17").await, SERVICE, &lines);
}

#[tokio::test]
async fn a_clustered_storage_needs_three_nodes_but_no_second_instance() {
    for (nodes, line) in [
        ("", "Fit for a cluster: not shown, because the run lacks three real nodes"),
        ("", "Not tested: three real nodes under faults; add -cluster"),
        (" N01 N02 N03 N04", "Fit for a cluster: yes"),
        (" N01 N02 N03! N04", "Fit for a cluster: no, because N03 failed"),
    ] {
        let mut report = report("storage,ha-lock", &format!("D01 S05? H13? H20?{nodes}")).await;
        report.capabilities.as_mut().unwrap().clustered = true;

        assert_says(&report, Facts::default(), &[line, "Not tested: a network partition"]);
    }
}

#[tokio::test]
async fn a_storage_needs_a_kill() {
    let report = report("storage", STORAGE).await;
    let lines = ["Fit for one node: not shown, because the run lacks a kill", "Not tested: a kill"];
    assert_says(&report, Facts { lacks_kill: true, ..SERVICE }, &lines);
    assert!(!of(&report, SERVICE).to_string().contains("a kill of"));
}

#[tokio::test]
async fn three_nodes_are_advised_only_for_shared_data() {
    let shared = report("storage", STORAGE).await;
    let exclusive = report("storage", &STORAGE.replace("S05", "S05?")).await;
    let advises =
        |report: &Report, facts: Facts| of(report, facts).to_string().contains("-cluster");
    assert!(advises(&shared, SERVICE));
    assert!(!advises(&shared, Facts { is_local: true, ..SERVICE }));
    assert!(!advises(&shared, Facts { is_volatile: true, ..SERVICE }));
    assert!(!advises(&exclusive, SERVICE));
}
