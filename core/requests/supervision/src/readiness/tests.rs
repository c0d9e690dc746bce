//! Tests of the comparison of two profiles.

use replication::link::{DifferenceKind, Failure, Profile};
use sys::ReadinessState::{self, Differs, NotChecked, NotReady, Ready};

use super::compare::{
    Candidate::{self, Dr, Performance, Promoted, Standby},
    compare,
};

fn active() -> Profile {
    Profile {
        settings: [("max_lease_ttl".to_owned(), "1h".to_owned())].into(),
        audit_devices: [("main".to_owned(), "file".to_owned())].into(),
        auto_seals: vec!["kms".to_owned()],
        shamir_seals: vec!["emergency".to_owned()],
        schedules: vec!["daily".to_owned()],
        default_issuer: Some("identity/oidc/config".to_owned()),
        tried: Some("digest".to_owned()),
        failures: vec![Failure::new(DifferenceKind::Database, "db/config/down", "refused")],
        ..Profile::default()
    }
}

#[track_caller]
fn check(kind: Candidate, change: fn(&mut Profile), state: ReadinessState, kinds: &[&str]) {
    let mut own = active();
    change(&mut own);
    let found = compare(&active(), &own, kind, "it");
    assert_eq!(found.differences.iter().map(|it| it.kind.to_string()).collect::<Vec<_>>(), kinds);
    assert_eq!(found.state, state);
}

#[test]
fn only_what_works_on_the_active_node_must_work() {
    check(Standby, |it| it.failures[0].cause.clear(), Ready, &[]);
    check(Standby, |it| it.failures[0].subject.clear(), NotReady, &["database"]);
    check(Standby, |it| it.omitted = 1, NotReady, &["omitted"]);
    check(Dr, |it| it.failures[0].kind = DifferenceKind::Standby, Differs, &["standby"]);
}

#[test]
fn an_incomplete_or_outdated_profile_is_never_ready() {
    check(Standby, |it| it.tried = None, NotChecked, &[]);
    check(Standby, |it| it.untried = Some("on hold".into()), NotChecked, &[]);
    check(Dr, |it| it.tried = Some("other".into()), NotChecked, &[]);
    check(Performance, |it| it.tried = Some("other".into()), Ready, &[]);
}

#[test]
fn another_cluster_needs_the_same_protections_under_any_name() {
    check(Standby, |it| it.auto_seals[0].push('2'), Differs, &["seal", "seal"]);
    check(Dr, |it| it.auto_seals[0].push('2'), Ready, &[]);
    check(Dr, |it| it.auto_seals.clear(), Differs, &["seal"]);
    check(Dr, |it| it.is_volatile = true, Differs, &["storage"]);
    check(Dr, |it| it.api_address.push('2'), Differs, &["issuer"]);
    check(Performance, |it| it.api_address.push('2'), Ready, &[]);
    let raw =
        |it: &mut Profile| it.audit_devices = [("a".into(), "file, log_raw = true".into())].into();
    check(Dr, raw, Differs, &["audit-stanza"]);
    check(Standby, |it| it.schedules.clear(), Ready, &[]);
    check(Promoted, |it| it.shamir_seals.clear(), Differs, &["emergency-seal"]);
}

#[test]
fn settings_count_if_both_nodes_have_them_and_until_a_promotion() {
    check(Dr, |it| it.settings.values_mut().for_each(String::clear), Differs, &["setting"]);
    check(Promoted, |it| it.settings.values_mut().for_each(String::clear), Ready, &[]);
    check(Dr, |it| it.settings.clear(), Ready, &[]);
}

#[test]
fn a_default_ttl_that_follows_the_maximum_is_no_second_difference() {
    let with_ttls = |[default, max]: [&str; 2]| {
        let settings = [("default_lease_ttl", default), ("max_lease_ttl", max)];
        let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned()));
        Profile { settings: settings.into(), ..active() }
    };
    let differing = |of_active: [&str; 2], own: [&str; 2]| -> Vec<String> {
        let found = compare(&with_ttls(of_active), &with_ttls(own), Standby, "it");
        found.differences.into_iter().map(|it| it.finding.subject).collect()
    };

    let unset = ["768h0m0s"; 2];
    assert_eq!(differing(unset, ["100h0m0s"; 2]), ["max_lease_ttl"]);
    assert_eq!(differing(["100h0m0s"; 2], ["768h0m0s", "999h0m0s"]), ["max_lease_ttl"]);
    assert_eq!(differing(unset, ["1h0m0s", "768h0m0s"]), ["default_lease_ttl"]);
    assert_eq!(differing(unset, ["1h0m0s", "100h0m0s"]), ["default_lease_ttl", "max_lease_ttl"]);
}

#[test]
fn the_number_of_seals_has_its_plural() {
    let with_seals = |count| Profile { auto_seals: vec!["kms".to_owned(); count], ..active() };
    for (count, text) in [(0, "it has 0 seals for"), (1, "it has 1 seal for")] {
        let found = compare(&with_seals(2), &with_seals(count), Dr, "it");
        assert!(found.differences[0].finding.cause.starts_with(text), "{text}");
    }
}
