//! Tests of `operator move`.
//!
//! `manual.rs` follows the manual, `load.rs` moves between real storages and seals while clients work,
//! `kills.rs` interrupts each step, and `refusals.rs` has the checks that stop a move. `features.rs`
//! combines a move with other secondaries, and the relay with the audit log, CORS and quotas.
//! `differences.rs` moves to nodes with other settings.

mod differences;
mod features;
mod kills;
mod load;
mod manual;
mod refusals;

use tempfile::TempDir;

use super::{
    shell::{Ended, Shell},
    site::{Site, SiteSettings},
};

/// Starts a site without mounts, to which another one can move.
async fn start_empty(settings: SiteSettings) -> Site {
    let site = settings.start().await;
    site.client().await.delete("sys/mounts/kv").await.unwrap();
    site
}

/// Returns the command line that moves one site to another.
fn move_line(old: &Site, new: &Site, flags: &str) -> String {
    format!(
        "STRONGROOM_TOKEN={} exec strongroom operator move -yes -to={} -to-token={} {flags}",
        old.token,
        new[0].server.url(),
        new.keys.root_token
    )
}

/// Runs `operator move`, and checks its exit code and that it prints these texts.
#[track_caller]
fn check_move(old: &Site, new: &Site, flags: &str, code: i32, texts: &[&str]) -> Ended {
    let folder = TempDir::new().unwrap();
    Shell::new(old, folder.path()).check(&move_line(old, new, flags), code, texts)
}

/// Moves a site. From then on, the client of the new site uses the token of the old one.
#[track_caller]
fn complete_move(old: &Site, new: &mut Site) {
    check_move(old, new, "", 0, &["The cluster has moved"]);
    new.token.clone_from(&old.token);
}
