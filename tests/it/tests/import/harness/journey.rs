//! The steps of a move from Vault, for all areas together.

use std::panic::AssertUnwindSafe;

use futures_util::FutureExt;
use memchr::memmem;

use super::{Api, Areas, Destination, MARKER, OldVault, Seen, area::Filled, files};
use crate::support::FILE;

/// The form in which the import gets Vault's data.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum Source {
    Folder,
    Snapshot,
}

/// The failures so far. A test goes on after a failure of one area, so that it reports all.
#[derive(Default)]
struct Failures(Vec<String>);

impl Failures {
    /// Runs a step of an area, and records its panic.
    async fn catch<T>(
        &mut self,
        area: &str,
        step: &str,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        let record = |panic: Box<dyn std::any::Any + Send>| {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            let text = text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or_default();
            self.0.push(format!("[{area}] {step} failed: {text}"));
        };
        AssertUnwindSafe(work).catch_unwind().await.map_err(record).ok()
    }

    async fn observe(&mut self, name: &str, area: &dyn Filled, api: &Api, step: &str) -> Seen {
        let seen = Seen::default();
        self.catch(name, step, area.observe(api, &seen)).await;
        seen
    }

    fn check(&mut self, is_met: bool, failure: impl Into<String>) {
        if !is_met {
            self.0.push(failure.into());
        }
    }

    fn finish(&self, report: &str) {
        let list = self.0.join("\n");
        assert!(self.0.is_empty(), "the import printed:\n{report}\nfailures:\n{list}");
    }
}

/// Returns the areas that `IMPORT_AREAS` names, or all.
fn selected(mut areas: Areas) -> Areas {
    if let Ok(names) = std::env::var("IMPORT_AREAS") {
        areas.retain(|area| names.split(',').any(|name| name == area.name));
        assert!(!areas.is_empty(), "IMPORT_AREAS names no area");
    }
    areas
}

/// Fills a Vault, imports it into the storage of `stanza`, and checks each area in Strongroom.
pub(crate) async fn check_import(
    version: &'static str,
    source: Source,
    stanza: &str,
    areas: Areas,
) {
    let storage = if source == Source::Folder { OldVault::FILE } else { OldVault::RAFT };
    let mut vault = OldVault::start(version, storage).await;
    let mut destination = Destination::new(&vault, stanza);
    let (api, mut failures) = (&vault.api.clone(), Failures::default());
    let (mut filled, mut before) = (Vec::new(), Vec::new());
    for area in selected(areas) {
        if let Some(held) = failures.catch(area.name, "fill", (area.fill)(api)).await {
            destination.variables.extend(held.variables());
            filled.push((area.name, held));
        }
    }
    for (name, area) in &filled {
        before.push(failures.observe(name, &**area, api, "observe in Vault").await);
    }
    let (from, data) = match source {
        Source::Folder => (vault.config(), vault.folder().join("data")),
        Source::Snapshot => vault.snapshot().map(|file| (file.clone(), file)).await,
    };
    vault.stop().await;

    let original = files(&data);
    let outcome = destination.import(&vault, &from, &[]).await;
    failures.check(!original.is_empty() && files(&data) == original, "the source has changed");
    failures.check(!outcome.text.contains(MARKER), "the command has printed a secret");
    if !outcome.succeeded {
        failures.0.push("the import has failed".to_owned());
        failures.finish(&outcome.text);
    }
    for text in filled.iter().flat_map(|(_, area)| area.reported()) {
        failures.check(outcome.says(text), format!("the report lacks: {text}"));
    }
    for (file, content) in files(destination.folder()) {
        let is_clear =
            [MARKER, &vault.keys.root_token].map(|it| memmem::find(&content, it.as_bytes()));
        failures.check(is_clear == [None, None], format!("{} has plaintext", file.display()));
    }

    let _server = destination.start(&vault).await;
    for ((name, area), before) in filled.iter().zip(before) {
        let after = failures.observe(name, &**area, api, "observe in Strongroom").await;
        failures.0.extend(before.differences(&after).iter().map(|it| format!("[{name}] {it}")));
    }
    for (name, area) in &filled {
        failures.catch(name, "after", area.after(api)).await;
    }
    failures.finish(&outcome.text);
}

/// Checks that the report names each item that cannot move, and that `-skip` leaves it behind.
pub(crate) async fn check_unmovable(version: &'static str, areas: Areas) {
    let mut vault = OldVault::start(version, OldVault::FILE).await;
    let destination = Destination::new(&vault, FILE);
    let (mut items, mut failures) = (Vec::new(), Failures::default());
    for area in selected(areas) {
        let added = failures.catch(area.name, "unmovable", (area.unmovable)(&vault.api)).await;
        items.extend(added.unwrap_or_default());
    }
    vault.stop().await;

    let refused = destination.import(&vault, &vault.config(), &[]).await;
    failures.check(!refused.succeeded, "the import has succeeded without -skip");
    failures.check(!refused.text.contains(MARKER), "the command has printed a secret");
    // The report may break its lines anywhere between words.
    let words = refused.text.split_whitespace().collect::<Vec<_>>().join(" ");
    for item in &items {
        let is_named = words.split_once(&item.path).is_some_and(|it| it.1.contains(item.reason));
        failures.check(is_named, format!("the report lacks {}: {}", item.path, item.reason));
    }

    // This run needs an empty destination, so it also shows that the first has written nothing.
    let flags: Vec<String> = items.iter().map(|it| format!("-skip={}", it.path)).collect();
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    let skipped = destination.import(&vault, &vault.config(), &flags).await;
    failures
        .check(skipped.succeeded, format!("the import with -skip has failed:\n{}", skipped.text));
    failures.finish(&refused.text);
    let _server = destination.start(&vault).await;
    vault.api.read("sys/mounts").await;
}
