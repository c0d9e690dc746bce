//! The list of all cases, for `plugin test -list`.
//!
//! The list comes from a run on a provider that cannot be opened. Each case then ends at its first
//! step, and no second table of the cases can become outdated.

use std::sync::Arc;

use async_trait::async_trait;
use plugin_api::{Error, HaLock, Opened, Result, Seal, Storage};

use crate::{Options, ProcessState, ha_lock, loaded, seal, storage};

/// A conformance case that has not run.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct ListedCase {
    /// ID of the case, for example `S01`.
    pub id: &'static str,
    /// Requirement that the case tests.
    pub title: &'static str,
}

/// Returns the cases that the options select, for all contracts and for plugin files.
pub async fn cases(options: &Options) -> Vec<ListedCase> {
    let reports = [
        storage::run(&Absent, options).await,
        ha_lock::run(&Absent, options).await,
        seal::run(&Absent, options).await,
        loaded::run(&Absent, options).await,
    ];

    let cases = reports.into_iter().flat_map(|report| report.cases);
    cases.map(|case| ListedCase { id: case.id, title: case.title }).collect()
}

/// A provider that cannot be opened.
struct Absent;

fn absent<T>() -> Result<T> {
    Err(Error::unsupported("opening"))
}

#[async_trait]
impl storage::Factory for Absent {
    async fn open(&self) -> Result<Arc<dyn Storage>> {
        absent()
    }
}

#[async_trait]
impl ha_lock::Factory for Absent {
    async fn open(&self) -> Result<Arc<dyn HaLock>> {
        absent()
    }
}

#[async_trait]
impl seal::Factory for Absent {
    async fn open(&self) -> Result<Arc<dyn Seal>> {
        absent()
    }
}

#[async_trait]
impl loaded::Factory for Absent {
    async fn open(&self) -> Result<Opened> {
        absent()
    }

    fn symbols(&self) -> Option<(Vec<String>, String)> {
        None
    }

    fn before(&self) -> Option<ProcessState> {
        None
    }

    async fn copy(&self, _host: loaded::SimulatedHost) -> Option<Result<Opened>> {
        None
    }
}
