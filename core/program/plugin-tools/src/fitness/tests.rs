//! Tests of the conclusion from a run.

use std::time::Duration;

use conformance::{Case, CaseOutcome, Class, Lack, Options, Report};
use plugin_api::Capabilities;

use super::{Facts, Invocation, of};
use crate::{cluster::one_server::TOO_QUICK, subject::Target, test_options::TestOptions};

const SERVICE: Facts =
    Facts { has_service: true, is_local: false, lacks_kill: false, uses_https: false };
const STORAGE: &str = "D01 S05 F05 D05 H13 H15 R01";
const SEAL: &str = "K07 K20 R01";
const ONE_NODE: &str = "Fit for one node: yes";
const CLUSTER: &str = "Fit for a cluster: yes";

/// Returns the report of a deciding run in which these cases have passed.
async fn report(contract: &str, cases: &str) -> Report {
    let options = Options::of(Class::Full);
    let mut report = conformance::run_case(&options, "X01", "", async { Ok(()) }).await;
    report.contract = contract.to_owned();
    let capabilities = Capabilities::basic().with_batches(100, 1 << 20).with_checks();
    report.capabilities = contract.contains("storage").then_some(capabilities);

    report.cases.extend(cases.split(' ').map(|id| Case {
        id: id.to_owned().leak(),
        title: "",
        outcome: CaseOutcome::Pass,
        time: Duration::ZERO,
    }));
    report
}

/// Returns a copy of a report in which one case has another outcome.
fn with(report: &Report, id: &str, outcome: CaseOutcome) -> Report {
    let mut report = report.clone();
    report.cases.iter_mut().find(|case| case.id == id).unwrap().outcome = outcome;
    report
}

fn lacking(report: &Report, id: &str, lack: Lack) -> Report {
    with(report, id, CaseOutcome::Skip(lack.reason().into()))
}

fn verdict(report: &Report, facts: Facts, options: &TestOptions) -> String {
    let target = Target { name: "my store.so".into(), config: None, bundled: Default::default() };
    of(report, facts, &Invocation { target: &target, options }).to_string()
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no {part:?} in {text}");
    }
}

#[track_caller]
fn assert_says(report: &Report, facts: Facts, parts: &[&str]) {
    assert_has(&verdict(report, facts, &TestOptions::default()), parts);
}

#[tokio::test]
async fn only_a_deciding_run_says_yes() {
    let whole = report("storage,ha-lock", &format!("{STORAGE} N01")).await;
    assert_says(&whole, SERVICE, &[ONE_NODE, CLUSTER, "Not tested: a loss of power"]);
    assert_says(&Report { class: Class::Soak, ..whole.clone() }, SERVICE, &[ONE_NODE, CLUSTER]);

    let unknown = ["one node: not yet known", "a cluster: not yet known", " -class=full "];
    assert_says(&Report { class: Class::Quick, ..whole.clone() }, SERVICE, &unknown);
    assert_says(&Report { is_partial: true, ..whole.clone() }, SERVICE, &unknown);
    assert_says(&whole, Facts { lacks_kill: true, ..SERVICE }, &unknown);

    let volatile = TestOptions { volatile: true, ..TestOptions::default() };
    assert_has(&verdict(&whole, SERVICE, &volatile), &["one node: no,", "a cluster: no,"]);
}

#[tokio::test]
async fn any_skip_withholds_yes_unless_the_case_is_not_required() {
    let whole = report("storage,ha-lock", &format!("{STORAGE} N01")).await;
    let skip = |id, why: &str| with(&whole, id, CaseOutcome::Skip(why.into()));

    for id in ["X01", "R01"] {
        let line = format!("one node: not yet known, because the run lacks {id} (no time)\n");
        assert_says(&skip(id, "no time"), Facts::default(), &[&line]);
    }
    assert_says(&skip("X01", "no checks (not required)"), SERVICE, &[ONE_NODE, CLUSTER]);
    assert_says(&skip("H15", "no time"), SERVICE, &[ONE_NODE, "a cluster: not yet known"]);
}

#[tokio::test]
async fn only_a_provider_with_a_service_needs_its_faults() {
    let whole = report("storage", STORAGE).await;
    for (id, lack, name) in [
        ("F05", Lack::Network, "faults of the network"),
        ("D05", Lack::Crash, "a crash of the service"),
    ] {
        let report = lacking(&whole, id, lack);
        let line = format!("one node: not yet known, because the run lacks {name}\n");

        assert_says(&report, SERVICE, &[&line]);
        assert_says(&report, Facts::default(), &[ONE_NODE]);
    }
}

#[tokio::test]
async fn tls_does_not_excuse_a_provider_from_http_errors() {
    let report = lacking(&report("storage", STORAGE).await, "F05", Lack::PlainHttp);
    assert_says(&report, SERVICE, &[ONE_NODE]);

    let line = "one node: not yet known, because the run lacks HTTP errors";
    assert_says(&report, Facts { uses_https: true, ..SERVICE }, &[line]);
}

#[tokio::test]
async fn real_servers_must_have_used_the_provider() {
    let line = "one node: not yet known, because the run lacks a real server";
    assert_says(&report("storage", "D01").await, SERVICE, &[line]);
    assert_says(&report("seal", "K07").await, SERVICE, &[line]);

    let line = "a cluster: not yet known, because the run lacks three real nodes";
    assert_says(&report("storage", STORAGE).await, SERVICE, &[ONE_NODE, line]);
    assert_says(&report("ha-lock", "H01").await, SERVICE, &[line]);
    assert_says(&report("ha-lock", "H01 N01").await, SERVICE, &[CLUSTER]);
}

#[tokio::test]
async fn failures_count_for_the_uses_that_they_affect() {
    let whole = report("storage,ha-lock", STORAGE).await;
    let lock = with(&whole, "H15", CaseOutcome::Fail(String::new()));
    assert_says(&lock, SERVICE, &[ONE_NODE, "a cluster: no, because H15"]);

    let excused = CaseOutcome::Excused { why: String::new(), reason: String::new() };
    assert_says(&with(&whole, "F05", excused), SERVICE, &["one node: no, because F05 failed"]);
}

#[tokio::test]
async fn a_storage_without_batches_and_checks_serves_a_cluster_behind_the_write_gate() {
    let mut report = report("storage", &format!("{STORAGE} N01")).await;
    let names_gate = |report: &Report, facts| {
        verdict(report, facts, &TestOptions::default()).contains("write gate")
    };
    assert!(!names_gate(&report, SERVICE));

    for capabilities in [Capabilities::basic(), Capabilities::basic().with_checks()] {
        report.capabilities = Some(capabilities);
        assert_says(&report, SERVICE, &[ONE_NODE, CLUSTER]);
        assert!(names_gate(&report, SERVICE));
        assert!(!names_gate(&report, Facts { is_local: true, ..SERVICE }));
    }
}

#[tokio::test]
async fn one_of_several_seals_must_report_an_outage() {
    let whole = report("seal", SEAL).await;
    assert_says(&whole, SERVICE, &["several seals: yes"]);

    let cached = lacking(&whole, "K07", Lack::SealOutage);
    assert_says(&cached, SERVICE, &[ONE_NODE, "several seals: not yet known"]);
}

#[tokio::test]
async fn a_seal_needs_a_rotation_unless_its_key_is_fixed() {
    let report = lacking(&report("seal", SEAL).await, "K20", Lack::Rotation);
    let parts = ["lacks a rotation of the key", r#" -rotate-command="${ROTATE_COMMAND:?}" "#];
    assert_says(&report, SERVICE, &parts);
    assert_says(&report, Facts::default(), &[ONE_NODE]);

    let fixed = TestOptions { rotate_command: Some("none".into()), ..TestOptions::default() };
    assert_has(&verdict(&report, SERVICE, &fixed), &[ONE_NODE, " -rotate-command=none "]);
}

#[tokio::test]
async fn only_a_shared_provider_needs_a_second_instance() {
    let whole = report("storage,ha-lock", &format!("{STORAGE} N01")).await;
    for id in ["S05", "H13"] {
        let mut report = lacking(&whole, id, Lack::SecondInstance);
        assert_says(&report, SERVICE, &[ONE_NODE, "a cluster: no, because no second instance"]);

        report.capabilities.as_mut().unwrap().clustered = true;
        assert_says(&report, SERVICE, &[CLUSTER, "Not tested: a network partition"]);
    }
}

#[tokio::test]
async fn the_deciding_command_adds_what_is_missing_and_repeats_no_password() {
    let report = Report { is_partial: true, ..report("storage", STORAGE).await };
    let options = TestOptions {
        only: vec!["S".into()],
        ttl: Some(Duration::from_secs(5)),
        stop_command: Some("admin -phunter2 stop".into()),
        start_command: Some("/bin/sh".into()),
        output_flags: vec![("report", "my report".into())],
        ..TestOptions::default()
    };
    let flags = concat!(
        r#"-class=full -ttl=5s -address-setting="${ADDRESS_SETTING:?}" "#,
        r#"-stop-command="${STOP_COMMAND:?}" -kill-command="${KILL_COMMAND:?}" "#,
        "-start-command=/bin/sh"
    );

    let end = "-report='my report' 'my store.so'\n";
    let one_node = format!(" plugin test {flags} {end}");
    let cluster = format!(r#" plugin test -config="${{CONFIG:?}}" {flags} -cluster {end}"#);
    assert_has(&verdict(&report, SERVICE, &options), &[&one_node, &cluster]);
}

#[tokio::test]
async fn the_advice_says_if_no_flag_can_start_the_server() {
    let report = report("storage", STORAGE).await;
    for (reason, needs_change) in [("the storage has data", true), (TOO_QUICK, false)] {
        let skipped = with(&report, "R01", CaseOutcome::Skip(reason.into()));
        let text = verdict(&skipped, SERVICE, &TestOptions::default());
        assert_eq!(text.contains("First change the storage"), needs_change, "{text}");
    }
}
