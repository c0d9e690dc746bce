//! Tests of `operator import` with real servers of Vault.
//!
//! Each area fills one Vault with its features. `harness/journey.rs` imports this Vault and compares
//! what clients see before and after. `IMPORT_AREAS=kv,identity` runs only some areas.

mod command;
mod damage;
pub(crate) mod harness;
mod offboarding;
pub(crate) mod recorded;
mod sources;

// The areas.
mod aws;
mod database;
mod github;
mod identity;
mod kv;
mod logins;
mod mfa;
mod pki;
mod ssh;
mod system;
mod tokens;
mod totp;
mod transit;

use self::harness::{Areas, Source, area, check_import, check_unmovable};
use crate::support::{FILE, RAFT};

/// Returns the areas, in the order in which each step calls them.
fn areas() -> Areas {
    vec![
        area::<kv::Kv>("kv"),
        area::<identity::Identity>("identity"),
        area::<logins::Logins>("logins"),
        area::<mfa::Mfa>("mfa"),
        area::<pki::Pki>("pki"),
        area::<ssh::Ssh>("ssh"),
        area::<transit::Transit>("transit"),
        area::<totp::Totp>("totp"),
        area::<database::Database>("database"),
        area::<aws::Aws>("aws"),
        area::<github::Members>("github"),
        area::<tokens::Tokens>("tokens"),
        area::<system::System>("system"),
    ]
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn the_folder_of_vault_1_19_moves() {
    check_import("1.19.0", Source::Folder, FILE, areas()).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_snapshot_of_vault_1_19_moves() {
    check_import("1.19.0", Source::Snapshot, FILE, areas()).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn the_folder_of_vault_1_21_moves() {
    check_import("1.21.4", Source::Folder, FILE, areas()).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_snapshot_of_vault_1_21_moves() {
    check_import("1.21.4", Source::Snapshot, FILE, areas()).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn the_folder_of_vault_2_0_moves() {
    check_import("2.0.1", Source::Folder, FILE, areas()).await;
}

#[tokio::test]
async fn a_snapshot_of_vault_2_0_moves_into_raft() {
    check_import("2.0.1", Source::Snapshot, RAFT, areas()).await;
}

#[tokio::test]
async fn what_cannot_move_stops_the_import_unless_it_is_skipped() {
    check_unmovable("2.0.1", areas()).await;
}
