//! Tests of storages, in groups:
//!
//! `S` single keys, `L` listings, `V` versions, `B` batches, `U` undeclared capabilities,
//! `C` consistency, `D` durability, `F` network errors, `Y` lifecycle.
//!
//! A declared capability must work. Calls that need an undeclared one must return `unsupported`.

use std::{collections::BTreeSet, ops::Deref, sync::Arc, time::Duration};

use bytes::Bytes;
use plugin_api::{Capabilities, Check, Entry, Op, Result, Storage, Version, Write};

pub use crate::storage::factory::Factory;
use crate::{
    Class, Options, Random, Report,
    case::{Stop, Verdict, equal, fail, not_required, skip},
    recorder::Recorder,
    runner::Runner,
    storage::{bulk::clean, sizes::Values},
};

mod basic;
mod batch;
mod bulk;
mod checks;
mod consistency;
mod durability;
mod factory;
mod faults;
mod fencing;
mod largest;
mod lifecycle;
mod linearizability;
mod list;
mod model;
mod observer;
mod retention;
mod service;
mod sizes;
mod swap;
mod undeclared;
mod versions;

/// Timeout of one call to the storage under test.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Time for which a deciding run waits for a write that a storage sends again.
const LATE_WRITE_TIME: Duration = Duration::from_secs(15);
/// Reason to skip a case that mostly waits.
const NEEDS_FULL_RUN: &str = "the case takes too long for a quick run; add -class=full";
/// Reason to skip a case that opens the storage again.
const NO_REOPEN: &str =
    "the storage cannot be opened again; run without -volatile, or implement Factory::reopen";
/// Reason to skip a case that needs two instances.
const NO_SECOND: &str = crate::Lack::SecondInstance.reason();

/// Runs all storage conformance cases, with [`Options::from_environment`].
pub async fn all(factory: &dyn Factory) -> Report {
    run(factory, &Options::from_environment()).await
}

/// Runs the selected storage conformance cases.
pub async fn run(factory: &dyn Factory, options: &Options) -> Report {
    let runner = Runner::new("storage", options, factory.environment().canaries());
    let mut suite = Suite { factory, runner };

    let retained = retention::begin(&mut suite).await;
    basic::run(&mut suite).await;
    list::run(&mut suite).await;
    versions::run(&mut suite).await;
    batch::run(&mut suite).await;
    checks::run(&mut suite).await;
    largest::run(&mut suite).await;
    fencing::run(&mut suite).await;
    swap::run(&mut suite).await;
    undeclared::run(&mut suite).await;
    consistency::run(&mut suite).await;
    let lacks_kill = durability::run(&mut suite).await;
    service::run(&mut suite).await;
    faults::run(&mut suite).await;
    if let Some(retained) = retained {
        retention::end(&mut suite, retained).await;
    }
    // This group is the last one, because it also checks the errors of all other cases.
    lifecycle::run(&mut suite).await;

    let mut report = suite.runner.finish();
    if lacks_kill {
        crate::rules::add_missing_kill(&mut report);
    }
    report
}

/// Deletes all keys of a run with these options. An HA lock that is built on a storage leaves the
/// entries of its released locks there.
pub async fn delete_keys_of_run(storage: &dyn Storage, options: &Options) -> Result<(), String> {
    let cleaned = clean(storage, &options.run_prefix()).await;
    cleaned.map_err(|(Stop::Fail(why) | Stop::Skip(why))| why)
}

/// A run of the storage conformance suite.
struct Suite<'a> {
    factory: &'a dyn Factory,
    runner: Runner<'a>,
}

/// Parameters of a conformance case.
struct Setup<'a> {
    factory: &'a dyn Factory,
    class: Class,
    caps: Capabilities,
    /// Prefix for the storage keys of the conformance case. It ends in `/`.
    prefix: String,
    seed: u64,
    recorder: Arc<Recorder>,
}

/// The context of a conformance case: its parameters and an open storage.
struct Context<'a> {
    storage: Arc<dyn Storage>,
    setup: Setup<'a>,
}

// === impl Suite ===

impl Suite<'_> {
    /// Runs a conformance case and deletes its keys.
    async fn case(
        &mut self,
        id: &'static str,
        title: &'static str,
        body: impl AsyncFn(&Context<'_>) -> Verdict,
    ) {
        let body = async |setup: Setup<'_>, storage: Arc<dyn Storage>| {
            let cx = Context { storage, setup };
            body(&cx).await?;
            equal("the capabilities at the end of the case", cx.storage.capabilities(), cx.caps)
        };
        self.attempt(id, title, body).await;
    }

    /// Runs a conformance case that owns its storage instance, so that it can close and reopen the
    /// storage.
    async fn case_with_instances(
        &mut self,
        id: &'static str,
        title: &'static str,
        body: impl AsyncFn(&Setup<'_>, Arc<dyn Storage>) -> Verdict,
    ) {
        let body = async |setup: Setup<'_>, storage: Arc<dyn Storage>| body(&setup, storage).await;
        self.attempt(id, title, body).await;
    }

    async fn attempt(
        &mut self,
        id: &'static str,
        title: &'static str,
        body: impl AsyncFnOnce(Setup<'_>, Arc<dyn Storage>) -> Verdict,
    ) {
        let factory = self.factory;
        let recorder = self.runner.recorder.clone();
        let class = self.runner.options.class;
        let seed = self.runner.seed(id);
        let prefix = self.runner.prefix(id);
        let run_prefix = self.runner.options.run_prefix();

        let mut declared = None;
        let attempt = async {
            let storage = factory.open().await?;
            let caps = storage.capabilities();
            declared = Some(caps);

            let setup = Setup { factory, class, caps, prefix, seed, recorder: recorder.clone() };
            let verdict = body(setup, recorder.storage(storage)).await;

            let storage = factory.open().await?;
            let cleaned = clean(&*storage, &run_prefix).await;
            verdict.and(cleaned)
        };

        self.runner.case(id, title, attempt).await;
        self.runner.report.capabilities = self.runner.report.capabilities.or(declared);
    }
}

/// Returns the context, with a deadline, for one call to the storage.
fn op() -> Op {
    Op::within(CALL_TIMEOUT)
}

/// Returns the value of a storage key without its version.
async fn read(storage: &Arc<dyn Storage>, key: &str) -> Result<Option<Bytes>> {
    Ok(storage.get(op(), key).await?.map(|entry| entry.value))
}

/// Lists all names below a prefix, page by page. Checks that the names are in byte order.
async fn walk(storage: &dyn Storage, prefix: &str, limit: usize) -> Verdict<Vec<String>> {
    let mut names: Vec<String> = Vec::new();
    loop {
        let after = names.last().cloned().unwrap_or_default();
        let page = storage.list(op(), prefix, &after, limit).await?;
        if limit > 0 && page.keys.len() > limit {
            return fail(format!("a page of limit {limit} has {} names", page.keys.len()));
        }
        if page.more && page.keys.is_empty() {
            return fail(format!("the page after {after:?} is empty but has `more` set"));
        }

        for name in page.keys {
            if names.last().is_some_and(|last| *last >= name) {
                return fail(format!("{name:?} is listed after {:?}", names.last()));
            }
            names.push(name);
        }
        if !page.more {
            return Ok(names);
        }
    }
}

/// Returns the expected listing of `prefix` for a set of keys.
fn children<'a>(keys: impl Iterator<Item = &'a str>, prefix: &str) -> Vec<String> {
    let names: BTreeSet<String> = keys
        .filter_map(|key| key.strip_prefix(prefix))
        .map(|rest| match rest.split_once('/') {
            Some((folder, _)) => format!("{folder}/"),
            None => rest.to_owned(),
        })
        .collect();
    names.into_iter().collect()
}

// === impl Setup ===

impl Setup<'_> {
    /// Returns a key below the prefix of the conformance case.
    fn key(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    fn random(&self) -> Random {
        Random::new(self.seed)
    }

    /// Returns the count `quick` or `full`, depending on the size of the conformance run.
    fn sized(&self, quick: usize, full: usize) -> usize {
        self.class.sized(quick, full)
    }

    fn is_quick(&self) -> bool {
        self.class == Class::Quick
    }

    /// Returns `quick` in a quick run, and `deciding` in a longer one.
    fn pick<T>(&self, quick: T, deciding: T) -> T {
        if self.is_quick() { quick } else { deciding }
    }

    /// Returns a source of values up to the declared limit.
    fn values(&self) -> Values {
        Values::new(self.seed, self.caps.max_value_bytes)
    }

    /// Opens the storage again, and reports whether the factory can do this without losing data.
    /// Call it before the first write.
    async fn try_reopen(&self, storage: Arc<dyn Storage>) -> Result<(Arc<dyn Storage>, bool)> {
        match self.factory.reopen(storage).await? {
            Some(storage) => Ok((storage, true)),
            None => Ok((self.factory.open().await?, false)),
        }
    }

    /// Drops the last reference to a storage instance, as in a crash, and opens the storage again.
    /// Skips the conformance case if the factory cannot do this.
    async fn reopen(&self, storage: Arc<dyn Storage>) -> Verdict<Arc<dyn Storage>> {
        match self.factory.reopen(storage).await? {
            Some(storage) => Ok(storage),
            None => skip(NO_REOPEN),
        }
    }

    /// Skips the conformance case unless batches can have this many writes.
    fn needs_batches_of(&self, writes: usize) -> Verdict {
        let limit = self.caps.max_batch_ops;
        if limit >= writes { Ok(()) } else { not_required(&format!("max_batch_ops is {limit}")) }
    }

    /// Skips the conformance case unless batches can have checks.
    fn needs_checks(&self) -> Verdict {
        if self.caps.checks { Ok(()) } else { not_required("checks is not declared") }
    }
}

// === impl Context ===

impl<'a> Deref for Context<'a> {
    type Target = Setup<'a>;

    fn deref(&self) -> &Setup<'a> {
        &self.setup
    }
}

impl Context<'_> {
    /// Returns the storage as another node sees it. This is the case's own instance if the factory
    /// cannot open a second one.
    async fn other(&self) -> Result<Arc<dyn Storage>> {
        Ok(self.factory.second().await?.unwrap_or_else(|| self.storage.clone()))
    }

    /// Reads a value below the test case's key prefix, without its version.
    async fn get(&self, name: &str) -> Result<Option<Bytes>> {
        read(&self.storage, &self.key(name)).await
    }

    /// Reads a value below the test case's key prefix, with its version.
    async fn entry(&self, name: &str) -> Result<Option<Entry>> {
        self.storage.get(op(), &self.key(name)).await
    }

    async fn put(&self, name: &str, value: impl Into<Vec<u8>>) -> Result<Version> {
        self.storage.put(op(), &self.key(name), Bytes::from(value.into())).await
    }

    async fn delete(&self, name: &str) -> Result<()> {
        self.storage.delete(op(), &self.key(name)).await
    }

    async fn apply(&self, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        self.storage.apply(op(), checks, writes).await
    }

    /// Returns a storage write below the case's key prefix, for [`apply`](Self::apply).
    fn write(&self, name: &str, value: &str) -> Write {
        Write::Put(self.key(name), Bytes::copy_from_slice(value.as_bytes()))
    }

    /// Lists all names in a folder below the storage prefix of the conformance case.
    async fn list(&self, folder: &str) -> Verdict<Vec<String>> {
        walk(&*self.storage, &self.key(folder), 0).await
    }
}
