//! Tests of the conformance suite itself: correct providers pass, and each fault is found by its
//! case.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "a panic fails the test")]

mod bypass;
mod ciphers;
mod client;
mod deciding;
mod http;
mod late;
mod lock_clients;
mod locks;
mod mistakes;
mod ports;
mod remote;
mod seals;
mod service;
mod steps;
mod store;
mod wire;

/// Private modules of the library, with their unit tests.
#[allow(dead_code, unreachable_pub, unused_imports, reason = "the rest of the library is absent")]
#[path = "../../src"]
mod unit {
    mod canary;
    mod ha_lock {
        mod overlap;
    }
    mod proxy;
    pub(crate) mod report;
    pub(crate) mod rules;
    mod storage {
        mod linearizability;
    }
}

// The modules in `unit` import these names from the root of the crate.
use unit::{report, rules};

use conformance::{CaseOutcome, Class, Options, Report, ha_lock, seal, storage};
use plugin_api::Capabilities;

use crate::{
    client::ClientFault,
    locks::{LockFault, Locks},
    remote::RemoteFactory,
    seals::{Kms, SealFault},
    service::ServiceFault,
    steps::StepFault,
    store::{CAPABILITIES, Store, StoreFault},
};

/// Returns options for these conformance cases, or for all if there are none.
fn options(only: &[&str]) -> Options {
    let only = only.iter().map(|id| (*id).to_owned()).collect();
    Options { class: Class::Quick, only, ..Options::from_environment() }
}

/// Checks that all conformance cases pass except these, which are skipped.
fn assert_conforms(report: &Report, skipped: &[&str]) {
    report.assert_ok();
    let skips = report.cases.iter().filter(|case| matches!(case.outcome, CaseOutcome::Skip(_)));
    let mut skips: Vec<&str> = skips.map(|case| case.id).collect();
    skips.sort_unstable();
    assert_eq!(skips, skipped, "{report}");
}

/// Checks that a conformance run's only case fails with a message that contains `words`. Some
/// faults are races, so the run is repeated.
async fn assert_found(fault: &str, words: &str, run: impl AsyncFn() -> Report) {
    const TRIES: usize = 8;
    let mut found = String::new();
    for _ in 0..TRIES {
        let report = run().await;
        found = match report.cases.as_slice() {
            [case] => match &case.outcome {
                CaseOutcome::Fail(why) => why.clone(),
                other => format!("{}: {other:?}", case.id),
            },
            others => format!("{} cases", others.len()),
        };
        if found.contains(words) {
            break;
        }
    }
    assert!(found.contains(words), "{fault} was not found: {found}");
}

async fn check_store(fault: StoreFault, id: &str, words: &str) {
    let capabilities = match fault {
        StoreFault::SplitsBatches => Capabilities::basic(),
        _ => CAPABILITIES,
    };
    let run = async || storage::run(&Store::new(capabilities, Some(fault)), &options(&[id])).await;
    assert_found(&format!("{fault:?}"), words, run).await;
}

async fn check_swap(fault: StoreFault, id: &str, words: &str) {
    let run = async || storage::run(&Store::swapping(Some(fault)), &options(&[id])).await;
    assert_found(&format!("{fault:?}"), words, run).await;
}

async fn check_lock(fault: LockFault, id: &str, words: &str) {
    let run = async || ha_lock::run(&Locks::new(Some(fault)), &options(&[id])).await;
    assert_found(&format!("{fault:?}"), words, run).await;
}

async fn check_client(fault: ClientFault, id: &str, words: &str) {
    check_remote(Some(fault), None, id, words).await;
}

async fn check_service(fault: ServiceFault, id: &str, words: &str) {
    check_remote(None, Some(fault), id, words).await;
}

async fn check_remote(
    client: Option<ClientFault>,
    service: Option<ServiceFault>,
    id: &str,
    words: &str,
) {
    let run = async || run_remote(RemoteFactory::start(client, service).await, id).await;
    assert_found(&format!("{client:?} {service:?}"), words, run).await;
}

async fn check_steps(fault: StepFault, id: &str, words: &str) {
    let run = async || run_remote(RemoteFactory::stepwise(fault).await, id).await;
    assert_found(&format!("{fault:?}"), words, run).await;
}

async fn run_remote(remote: RemoteFactory, id: &str) -> Report {
    if id.starts_with('H') {
        ha_lock::run(&remote, &options(&[id])).await
    } else {
        storage::run(&remote, &options(&[id])).await
    }
}

async fn check_seal(fault: SealFault, id: &str, words: &str) {
    let run = async || seal::run(&Kms::start(Some(fault)).await, &options(&[id])).await;
    assert_found(&format!("{fault:?}"), words, run).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn correct_storages_pass() {
    let report = storage::run(&Store::new(CAPABILITIES, None), &options(&[])).await;
    let network: Vec<String> = (1..=23).map(|number| format!("F{number:02}")).collect();
    let other = ["U01", "U02", "Y01", "Y06"];
    let skipped = ["D07"].into_iter().chain(network.iter().map(String::as_str)).chain(other);
    assert_conforms(&report, &skipped.collect::<Vec<_>>());
    let simple = Store::new(Capabilities::basic(), None);
    let report = storage::run(&simple, &options(&["B", "U", "V"])).await;
    let batches = ["B01", "B02", "B03", "B04", "B05", "B07", "B08", "B09", "B10", "B11"];
    assert_conforms(&report, &[&batches[..], &["B12", "B13", "B14", "B15", "B16", "B17"]].concat());
    let report = storage::run(&Store::swapping(None), &options(&["B17", "U"])).await;
    assert_conforms(&report, &[]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_correct_provider_with_a_network_passes() {
    let report = storage::run(&RemoteFactory::start(None, None).await, &options(&[])).await;
    // These cases need restarts, TLS, HTTP, settings, a clock, fewer capabilities or a full run.
    assert_conforms(
        &report,
        &["D04", "D05", "D07", "F07", "F21", "F22", "F23", "U01", "U02", "Y01", "Y06"],
    );
    let report = ha_lock::run(&RemoteFactory::start(None, None).await, &options(&[])).await;
    assert_conforms(&report, &["H11", "H12", "H17", "H22"]);
    let cases = ["K01", "K07", "K15", "K16", "K17"];
    assert_conforms(&seal::run(&Kms::start(None).await, &options(&cases)).await, &[]);
}

#[tokio::test(flavor = "multi_thread")]
async fn correct_locks_pass() {
    let report = ha_lock::run(&Locks::new(None), &options(&[])).await;
    assert_conforms(&report, &["H09", "H10", "H14", "H15", "H16", "H22"]);
    let report = ha_lock::run(&Locks::session(), &options(&[])).await;
    assert_conforms(&report, &["H09", "H10", "H14", "H15", "H16", "H22"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn faults_of_storages_are_found() {
    tokio::join!(
        check_store(StoreFault::ChecksFirst, "B04", "the counter"),
        check_store(StoreFault::ChecksFirst, "B05", "both batches succeeded"),
        check_store(StoreFault::ChecksFirst, "B11", "after the checked key was replaced"),
        check_swap(StoreFault::ChecksFirst, "B17", "concurrent swaps succeeded"),
        check_swap(StoreFault::IgnoresSwapCheck, "B17", "want the error Conflict"),
        check_swap(StoreFault::WritesDespiteConflict, "B17", "the value after a swap that"),
        check_store(StoreFault::WritesOneByOne, "B07", "writes"),
        check_store(StoreFault::WritesOneByOne, "B10", "always equal"),
        check_store(StoreFault::SplitsBatches, "U01", "want the error TooLarge"),
        check_store(StoreFault::NamesFirstCheck, "B03", "the error names check Some(0)"),
        check_store(StoreFault::ReturnsOldVersions, "V01", "the version of k"),
        check_store(StoreFault::SharesVersions, "V02", "the version of k"),
        check_store(StoreFault::CountsPerKey, "V03", "both have"),
        check_store(StoreFault::ForgetsRevision, "V03", "both have"),
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn faults_at_limits_and_in_outages_are_found() {
    tokio::join!(
        check_store(StoreFault::PublishesManyWritesInParts, "B12", "has seen the batch"),
        check_store(StoreFault::IgnoresLateChecks, "B13", "check 999 of 1000 fails"),
        check_store(StoreFault::PublishesManyBytesInParts, "B14", "has seen the batch"),
        check_store(StoreFault::TruncatesKeys, "S11", "the first key"),
        check_store(StoreFault::SkipsNeighbours, "L01", "want"),
        check_store(StoreFault::ScansFewKeys, "L07", "have 2 of 5 names"),
        check_store(StoreFault::MatchesPatterns, "L08", "a_: got"),
        check_store(StoreFault::ListsNoTop, "L10", "the listing of \"\" lacks"),
        check_store(StoreFault::KeepsNothing, "D04", "after the restart: got no value"),
        check_store(StoreFault::KeepsNothing, "D05", "after the crash: got no value"),
        check_store(StoreFault::LosesNewestWrite, "D05", "has 0 of 2 writes"),
        check_store(StoreFault::RecountsVersions, "D05", "both have"),
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn storages_with_several_commands_are_found() {
    tokio::join!(
        check_client(ClientFault::ComparesItself, "F12", "after its checked key was replaced"),
        check_steps(StepFault::ChecksAbsenceFirst, "F12", "after its checked key was replaced"),
        check_steps(StepFault::ReadsVersionSeparately, "F13", "not written together"),
        check_steps(StepFault::ReadsInTwoParts, "F13", "not written together"),
        check_steps(StepFault::ReadsVersionsBack, "F13", "the version of another one"),
        check_steps(StepFault::SplitsLargeBatches, "F14", "has seen the batch"),
        check_steps(StepFault::LeavesTransactionsOpen, "F15", "1 of 2 writes are stored (timeout"),
        check_steps(StepFault::JoinsRunningReads, "F16", "after an acknowledged write"),
        check_steps(StepFault::TakesCutsForAbsence, "F17", "a value with a cut answer"),
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn locks_with_several_commands_are_found() {
    tokio::join!(
        check_steps(StepFault::RenewsWithoutService, "H14", "a renewal succeeded"),
        check_steps(StepFault::RenewsInTwoSteps, "H15", "renew, interrupted after 1 commands"),
        check_steps(StepFault::ReleasesInTwoSteps, "H15", "release, interrupted after 1 commands"),
        check_steps(StepFault::ExpiresInSecondStep, "H16", "has not got the lock"),
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn faults_of_seals_are_found() {
    tokio::join!(
        check_seal(SealFault::GuessesPadding, "K01", "bytes 0x01 decrypts to a wrong value"),
        check_seal(SealFault::AlwaysHealthy, "K07", "healthy without the service"),
        check_seal(SealFault::ReportsLastCall, "K07", "healthy without the service"),
        check_seal(SealFault::StaysUnhealthy, "K07", "the status is not healthy"),
        check_seal(SealFault::HasKeyPerInstance, "K15", "of the first instance"),
        check_seal(SealFault::ForgetsKey, "K16", "decrypts to a wrong value"),
        check_seal(SealFault::AcceptsCutAnswers, "K17", "cannot be decrypted"),
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn faults_of_locks_are_found() {
    tokio::join!(
        check_lock(LockFault::PromisesTooMuch, "H01", "were granted for"),
        check_lock(LockFault::NeverExcludes, "H02", "acquired a lock that"),
        check_lock(LockFault::NeverExcludes, "H07", "both held"),
        check_lock(LockFault::NoticesOnlyExpiry, "H03", "after its release"),
        check_lock(LockFault::KeepsLeavers, "H03", "after its release"),
        check_lock(LockFault::RenewsForAll, "H04", "of another owner"),
        check_lock(LockFault::RenewsFreeLocks, "H04", "has held meanwhile"),
        check_lock(LockFault::ReleasesForAll, "H05", "after it had released"),
        check_lock(LockFault::ExpiresEarly, "H06", "before the granted time"),
        check_lock(LockFault::NeverExpires, "H06", "has not got the lock"),
        check_lock(LockFault::CountsAcquisitions, "H08", "after one release"),
        check_lock(LockFault::ForgetsOnRestart, "H11", "before the granted time"),
        check_lock(LockFault::UsesWallClock, "H12", "before the granted time"),
        check_lock(LockFault::ForgetsOnRestart, "H13", "before the granted time"),
        check_lock(LockFault::ForgetsOnRestart, "H17", "before the granted time"),
        check_lock(LockFault::ForgetsRenewals, "H17", "before the granted time"),
        check_lock(LockFault::KeepsExpiry, "H18", "before the granted time"),
        check_lock(LockFault::RoundsDown, "H18", "before the granted time"),
        check_lock(LockFault::UsesTtlOfWaiter, "H18", "before the granted time"),
        check_lock(LockFault::LogsPassword, "H19", "the log contains secret 0"),
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn faults_of_network_clients_are_found() {
    tokio::join!(
        check_client(ClientFault::HidesUnknownOutcomes, "F05", "not marked maybe_applied"),
        check_client(ClientFault::HidesUnknownOutcomes, "F10", "not marked maybe_applied"),
        check_client(ClientFault::RepeatsWrites, "F10", "not marked maybe_applied"),
        check_client(ClientFault::RepeatsUncheckedWrites, "F10", "after that of the lost"),
        check_client(ClientFault::ComparesItself, "F11", "after the late write"),
        check_client(ClientFault::NeverReconnects, "F02", "not usable"),
        check_client(ClientFault::IgnoresDeadlines, "F03", "hangs"),
        check_client(ClientFault::IgnoresDeadlines, "H09", "hangs"),
        check_client(ClientFault::LeaksSecrets, "F06", "repeats the password"),
        check_client(ClientFault::LeaksSecrets, "Y05", "contains a value"),
        check_service(ServiceFault::ReleasesWithConnection, "H10", "before the granted time"),
    );
}
