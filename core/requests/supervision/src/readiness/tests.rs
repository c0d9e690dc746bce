//! Tests of the comparison of two profiles.

use std::collections::BTreeMap;

use replication::link::{DifferenceKind, Failure, Profile};
use sys::ReadinessState::{self, Differs, NotChecked, NotReady, Ready};

use super::compare::{
    Candidate::{self, Dr, Performance, Promoted, Standby},
    compare,
};
use crate::compat::{partial, stanzas};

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
    check(Dr, |it| it.is_partial = true, NotChecked, &[]);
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
fn the_stanzas_of_an_older_release_keep_their_spelling() {
    let sent = [("audit \"main\"", "set (file)"), ("seal \"kms\"", "set")];
    let sent: BTreeMap<_, _> = sent.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    assert_eq!(stanzas(&partial(&sent)), sent);
    assert_eq!(stanzas(&active()), sent);
}
