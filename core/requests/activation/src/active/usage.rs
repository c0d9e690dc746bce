//! The metrics of tokens and secrets, with Vault's names and labels.
//!
//! The values belong to one activation, and each scrape checks that their namespace and mount still
//! exist. So no series outlives its subject. `background::usage` counts the stored entries.

pub(crate) mod known_tokens;

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap},
    hash::{BuildHasher, RandomState},
    sync::Arc,
    time::Duration,
};

use access::{TokenEntry, WRAPPING_POLICY};
use logical::{Namespace, View};
use metrics::{Label, counter, gauge};
use mount::Mount;
use parking_lot::Mutex;

use self::known_tokens::KnownTokens;
use crate::{active::namespaces::Namespaces, metrics::number};

/// Values of the label `creation_ttl`, each with the longest TTL that it covers.
const TTL_BUCKETS: [(&str, Duration); 9] = [
    ("1m", Duration::from_mins(1)),
    ("10m", Duration::from_mins(10)),
    ("20m", Duration::from_mins(20)),
    ("1h", Duration::from_hours(1)),
    ("2h", Duration::from_hours(2)),
    ("1d", Duration::from_hours(24)),
    ("2d", Duration::from_hours(2 * 24)),
    ("7d", Duration::from_hours(7 * 24)),
    ("30d", Duration::from_hours(30 * 24)),
];

/// The usage metrics of one activation.
#[derive(Default)]
pub struct Usage {
    /// Maximum number of series of one metric.
    series_max: usize,
    /// Series of `vault_token_creation`, by a hash of their labels, which needs no allocation.
    creations: Mutex<HashMap<u64, Series>>,
    hasher: RandomState,
    /// Results of the last counts, by the name of the metric.
    gauges: Mutex<BTreeMap<&'static str, Vec<Series>>>,
    pub(crate) tokens: Mutex<KnownTokens>,
}

/// One value of a metric.
#[derive(Clone)]
pub(crate) struct Series {
    namespace_uuid: Arc<str>,
    subject: Subject,
    labels: Vec<Label>,
    value: u64,
}

/// The part of a namespace that a series describes.
#[derive(Clone)]
enum Subject {
    Namespace,
    Mount { path: String, uuid: String },
    MountType(String),
}

// === impl Usage ===

impl Usage {
    pub(crate) fn new(series_max: usize) -> Self {
        Self { series_max, ..Self::default() }
    }

    /// Counts a new token of a mount after the commit of `view`.
    pub(crate) fn count_creation(
        self: &Arc<Self>,
        view: &dyn View,
        namespace: &Namespace,
        mount: Arc<Mount>,
        entry: &TokenEntry,
    ) {
        let usage = Arc::clone(self);
        let namespace = namespace.clone();
        let is_wrapping = entry.policies == [WRAPPING_POLICY];
        let ttl = ttl_bucket(entry.ttl);
        let kind = entry.kind.name();

        view.on_commit(Box::new(move || {
            let method = if is_wrapping { "response_wrapping" } else { &mount.record.kind };
            usage.add_creation(&namespace, &mount, method, ttl, kind);
        }));
    }

    fn add_creation(
        &self,
        namespace: &Namespace,
        mount: &Mount,
        method: &str,
        ttl: &str,
        kind: &str,
    ) {
        let key = self.hasher.hash_one((
            &namespace.uuid,
            &mount.info.uuid,
            mount.path(),
            method,
            ttl,
            kind,
        ));
        let complete = |series: Series| series.with("creation_ttl", ttl).with("token_type", kind);

        let mut creations = self.creations.lock();
        let series = if creations.len() < self.series_max || creations.contains_key(&key) {
            let new = || Series::new(namespace, 0).of_mount(mount).with("auth_method", method);
            creations.entry(key).or_insert_with(|| complete(new()))
        } else {
            let key = self.hasher.hash_one((ttl, kind));
            creations.entry(key).or_insert_with(|| complete(Series::of_other_mounts()))
        };
        series.value += 1;
    }

    /// Replaces the series of a gauge. If there are too many, those with the highest values remain.
    pub(crate) fn set_gauge(&self, name: &'static str, mut series: Vec<Series>) {
        series.sort_by(|a, b| (Reverse(a.value), &a.labels).cmp(&(Reverse(b.value), &b.labels)));
        series.truncate(self.series_max);
        series.shrink_to_fit();
        self.gauges.lock().insert(name, series);
    }

    /// Adds the metrics to the recorder of one scrape, and drops the series of removed subjects.
    pub fn report(&self, namespaces: &Namespaces, cluster: &str) {
        // Logins need this lock, so they must not wait for the recorder.
        let mut creations = self.creations.lock();
        creations.retain(|_, series| series.has_subject(namespaces));
        let copies: Vec<Series> = creations.values().cloned().collect();
        drop(creations);

        for series in copies {
            counter!("vault.token.creation", series.labels_in(cluster)).absolute(series.value);
        }

        for (&name, all) in &mut *self.gauges.lock() {
            all.retain(|series| series.has_subject(namespaces));
            for series in all {
                gauge!(name, series.labels_in(cluster)).set(number(series.value));
            }
        }
    }
}

// === impl Series ===

impl Series {
    pub(crate) fn new(namespace: &Namespace, value: u64) -> Self {
        let name = if namespace.is_root() { "root" } else { namespace.path.trim_end_matches('/') };
        let namespace_uuid = Arc::clone(&namespace.uuid);
        Self { namespace_uuid, subject: Subject::Namespace, labels: Vec::new(), value }
            .with("namespace", name)
    }

    /// Returns the series for token creations beyond the limit, which keeps the total right.
    fn of_other_mounts() -> Self {
        let labels = ["auth_method", "mount_point", "namespace"].map(|it| Label::new(it, "other"));
        Self { labels: labels.into(), ..Self::new(&Namespace::root(), 0) }
    }

    pub(crate) fn of_mount(self, mount: &Mount) -> Self {
        let subject =
            Subject::Mount { path: mount.path().to_owned(), uuid: mount.info.uuid.clone() };
        Self { subject, ..self }.with("mount_point", mount.path())
    }

    pub(crate) fn of_auth_method(self, kind: &str) -> Self {
        Self { subject: Subject::MountType(kind.to_owned()), ..self }.with("auth_method", kind)
    }

    pub(crate) fn with(mut self, label: &'static str, value: &str) -> Self {
        // The exporter treats backslashes as escapes, so `a\b` and `a\\b` would be duplicate series.
        self.labels.push(Label::new(label, value.replace('\\', r"\\")));
        self
    }

    fn labels_in(&self, cluster: &str) -> Vec<Label> {
        let mut labels = self.labels.clone();
        labels.push(Label::new("cluster", cluster.to_owned()));
        labels.sort();
        labels
    }

    fn has_subject(&self, namespaces: &Namespaces) -> bool {
        let Some(namespace) = namespaces.if_loaded(&self.namespace_uuid) else { return false };
        let routes = namespace.mounts.routes();
        match &self.subject {
            Subject::Namespace => true,
            Subject::Mount { path, uuid } => {
                routes.at(path).is_some_and(|it| it.info.uuid == *uuid)
            }
            Subject::MountType(kind) => routes.all().iter().any(|it| it.record.kind == *kind),
        }
    }
}

/// Returns the value of the label `creation_ttl`.
fn ttl_bucket(ttl: Duration) -> &'static str {
    TTL_BUCKETS.iter().find(|(_, longest)| ttl <= *longest).map_or("+Inf", |(name, _)| name)
}
