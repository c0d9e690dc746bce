//! The state of one conversion, which all converters share.

use std::{
    cell::{Cell, RefCell, RefMut},
    collections::{BTreeMap, BTreeSet},
    iter,
    time::{Duration, Instant},
};

use audit::{DeclaredDevice, DeviceRestrictions};
use barrier::Barrier;
use jiff::Timestamp;
use mount::SystemTtls;

use crate::{Result, old::Old, report::Report, scratch::Scratch};

/// Time between two lines of progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// The settings of a conversion.
#[derive(Clone, Copy)]
pub struct Options<'a> {
    /// API paths, and storage keys of damaged or unknown entries, that stay behind. Each includes
    /// everything that depends on it.
    pub skips: &'a [String],
    /// Lease times of the new server.
    pub ttls: SystemTtls,
    /// What the new server allows to audit devices that clients have enabled.
    pub audit_restrictions: &'a DeviceRestrictions,
    /// Audit devices in the configuration of the new server.
    pub declared_audit: &'a [DeclaredDevice],
    /// External plugins in the configuration of the new server.
    pub programs: &'a [logical::Program],
    /// Receives a line about the progress every few seconds.
    pub progress: &'a dyn Fn(&str),
}

/// One conversion.
pub(crate) struct Run<'a> {
    /// The decrypted source.
    pub(crate) old: Old,
    /// The barrier of the result.
    pub(crate) new: Barrier,
    pub(crate) now: Timestamp,
    pub(crate) ttls: SystemTtls,
    pub(crate) options: Options<'a>,
    result: Scratch,
    /// The paths of `-skip` without slashes at their ends, and whether each has matched.
    skips: BTreeMap<String, Cell<bool>>,
    /// Keys and folders of the source that are accounted for.
    covered: RefCell<BTreeSet<String>>,
    report: RefCell<Report>,
    last_progress: Cell<Instant>,
}

impl<'a> Run<'a> {
    /// `new` is the open barrier of `result`, and has the keyring of `source`.
    pub(crate) fn new(
        source: &Scratch,
        result: &Scratch,
        new: Barrier,
        options: Options<'a>,
    ) -> Self {
        let mut skips = BTreeMap::new();
        for path in options.skips {
            skips.insert(path.trim_matches('/').to_owned(), Cell::new(false));
        }

        Self {
            old: Old::new(source.clone(), new.clone()),
            new,
            now: Timestamp::now(),
            ttls: options.ttls,
            options,
            result: result.clone(),
            skips,
            covered: RefCell::default(),
            report: RefCell::default(),
            last_progress: Cell::new(Instant::now()),
        }
    }

    /// Reports whether `-skip` names this path or a folder above it.
    ///
    /// Also marks each such `-skip` as used.
    pub(crate) fn skips(&self, path: &str) -> bool {
        let mut is_named = false;
        for has_matched in self.matching_skips(path) {
            has_matched.set(true);
            is_named = true;
        }
        is_named
    }

    /// Like [`skips`](Self::skips), for an item such as a secret, where `a/b` does not belong to
    /// `a`.
    ///
    /// A `-skip` with a final slash names only a folder of such items. One without a final slash
    /// names only the item.
    pub(crate) fn skips_independent(&self, path: &str) -> bool {
        let mut is_named = false;
        for skip in self.options.skips.iter().filter(|skip| names_independent(skip, path)) {
            if let Some(has_matched) = self.skips.get(skip.trim_matches('/')) {
                has_matched.set(true);
            }
            is_named = true;
        }
        is_named
    }

    /// Accounts for a key of the source, or for a folder if the key ends in a slash.
    pub(crate) fn cover(&self, key: String) {
        self.covered.borrow_mut().insert(key);
    }

    /// Reports whether a key of the source is accounted for.
    pub(crate) fn is_covered(&self, key: &str) -> bool {
        let covered = self.covered.borrow();
        covered.contains(key) || folders_of(key).any(|folder| covered.contains(folder))
    }

    /// Reports whether anything below a folder of the source is accounted for.
    pub(crate) fn covers_part_of(&self, folder: &str) -> bool {
        let covered = self.covered.borrow();
        covered.range(folder.to_owned()..).next().is_some_and(|key| key.starts_with(folder))
    }

    /// Returns the report. The caller must not keep it across an `await`.
    pub(crate) fn report(&self) -> RefMut<'_, Report> {
        self.report.borrow_mut()
    }

    /// Fails if a temporary file has had an I/O error. Also shows the progress, because each item
    /// calls this.
    pub(crate) fn check_scratch(&self) -> Result {
        self.show_progress(|| format!("converted {} items", self.report.borrow().moved()));
        self.old.check()?;
        self.result.check()
    }

    /// Shows a line about the progress, if the last one is old enough.
    pub(crate) fn show_progress(&self, line: impl FnOnce() -> String) {
        if self.last_progress.get().elapsed() >= PROGRESS_INTERVAL {
            self.last_progress.set(Instant::now());
            (self.options.progress)(&line());
        }
    }

    /// Takes the report, and adds each `-skip` that has named nothing.
    pub(crate) fn finish(&self) -> Report {
        let mut report = self.report.take();
        for path in self.skips.keys() {
            // The items below a skipped mount are never visited.
            if !self.matching_skips(path).any(Cell::get) {
                report.add_unused_skip(path);
            }
        }
        report
    }

    /// Returns the mark "has matched" of each `-skip` that names this path or a folder above it.
    fn matching_skips(&self, path: &str) -> impl Iterator<Item = &Cell<bool>> {
        let path = path.trim_matches('/');
        let folders = path.match_indices('/').filter_map(move |(at, _)| path.get(..at));
        let candidates = folders.chain(iter::once(path)).filter(|it| !it.is_empty());
        candidates.filter_map(move |candidate| self.skips.get(candidate))
    }
}

/// Returns the folders above a key, the outermost first, each with its final slash.
pub(crate) fn folders_of(key: &str) -> impl Iterator<Item = &str> {
    key.match_indices('/').filter_map(|(at, _)| key.get(..=at))
}

/// Reports whether a `-skip` names an independent item, or a folder above that item.
fn names_independent(skip: &str, path: &str) -> bool {
    let skip = skip.trim_start_matches('/');
    if skip.ends_with('/') { path.starts_with(skip) } else { path == skip }
}
