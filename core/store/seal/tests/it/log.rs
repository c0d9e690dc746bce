//! Tests of the log lines about seals. All tests share the log, so these seals have unique names.

use seal::{AutoSeal, ConfiguredSeal, RESCUE, WrapMode};
use tracing::level_filters::LevelFilter;

use crate::{
    faults::{name, prove, start},
    kms::Kms,
    opened::configured,
    support::recovery,
};

fn lines_with(text: &str) -> Vec<String> {
    testkit::log::recorded().lines().filter(|line| line.contains(text)).map(String::from).collect()
}

#[tokio::test]
async fn the_start_and_the_end_of_a_failure_are_logged_once() {
    testkit::log::record(LevelFilter::INFO);
    let kms = Kms::new();
    let provider = AutoSeal::named("logged", "kms", kms.clone(), WrapMode::Envelope);
    let seal = ConfiguredSeal { name: name("logged"), ..ConfiguredSeal::auto(provider) };
    let (store, _) = start(vec![seal], &recovery(1, 1)).await;

    for works in [true, false, false, true, true] {
        kms.set_disabled(!works);
        assert_eq!(prove(&store, "logged").await, works);
    }

    let lines = lines_with(r#"the seal "logged""#);
    let [failure, end] = lines.as_slice() else { panic!("{lines:?}") };
    for part in ["WARN", "does not work", "the key is disabled", RESCUE] {
        assert!(failure.contains(part), "{failure}");
    }
    assert!(end.contains("works again"), "{end}");
}

#[tokio::test]
async fn only_seals_with_the_same_key_cause_a_warning() {
    testkit::log::record(LevelFilter::INFO);
    let shared = Kms::new();
    let seals = vec![
        configured("first-twin", &shared),
        configured("second-twin", &shared),
        configured("single", &Kms::new()),
    ];

    start(seals, &recovery(1, 1)).await;

    let warning = r#"the seals "first-twin" and "second-twin" use the same key"#;
    assert!(!lines_with(warning).is_empty());
    assert_eq!(lines_with(r#""single" use the same key"#), [""; 0]);
}
