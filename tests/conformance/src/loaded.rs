//! Tests of plugin files: `A01` to `A07`. They test how a plugin behaves in the server's process,
//! regardless of its contracts.

use async_trait::async_trait;
use plugin_api::{ErrorKind, Opened, Result};

use crate::{
    Options, Report,
    case::{Verdict, ensure, fail, not_required},
    process::ProcessState,
    runner::Runner,
};

mod calls;

/// Loads and opens the plugin for the tests.
#[async_trait]
pub trait Factory: Send + Sync {
    /// Opens the plugin. Every call may return the same instance.
    async fn open(&self) -> Result<Opened>;

    /// Returns the plugin's exported symbols and the name of its entry point, or `None` for a WASM
    /// component.
    fn symbols(&self) -> Option<(Vec<String>, String)>;

    /// Returns the state of the process before the plugin file was loaded, or `None` for a WASM
    /// component.
    fn before(&self) -> Option<ProcessState>;

    /// Loads a copy of the plugin file in a simulated server version and opens it. Returns `None`
    /// if the version does not affect this form of plugin.
    async fn copy(&self, host: SimulatedHost) -> Option<Result<Opened>>;
}

/// The simulated version of the server that loads a plugin file.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum SimulatedHost {
    /// The plugin is loaded by the current server version.
    Same,
    /// The plugin is loaded by an older server version with fewer functions.
    Older,
    /// The plugin is loaded by a newer server version with more functions.
    Newer,
}

/// Runs all plugin file conformance cases, with [`Options::from_environment`].
pub async fn all(factory: &dyn Factory) -> Report {
    run(factory, &Options::from_environment()).await
}

/// Runs the selected plugin file conformance cases.
pub async fn run(factory: &dyn Factory, options: &Options) -> Report {
    let mut runner = Runner::new("", options, crate::Canaries::named([]));
    let prefix = runner.prefix("A");
    let class = options.class;

    runner.case("A01", "a native library exports only its entry point", symbols(factory)).await;

    let many = async { calls::many(&factory.open().await?, &prefix, class).await };
    runner.case("A02", "concurrent calls return the right results", many).await;

    let cancelled = async { calls::cancelled(&factory.open().await?, &prefix).await };
    runner.case("A03", "cancelled calls do not affect others", cancelled).await;

    let copy = copies(factory, &prefix, &[SimulatedHost::Same]);
    runner.case("A04", "a second copy of the file can be loaded beside the first", copy).await;

    let versions = copies(factory, &prefix, &[SimulatedHost::Older, SimulatedHost::Newer]);
    runner.case("A05", "older and newer servers can load the file", versions).await;

    let nonblocking = async {
        match factory.symbols() {
            None => not_required("the server interrupts components"),
            Some(_) => calls::ensure_nonblocking(&factory.open().await?, &prefix).await,
        }
    };
    runner
        .case("A07", "functions do not block if the plugin declares SR_NONBLOCKING", nonblocking)
        .await;

    // This case is the last one, because the other cases may have had side effects.
    let unchanged = process_is_unchanged(factory);
    runner.case("A06", "signals, environment and working directory do not change", unchanged).await;
    runner.finish()
}

async fn symbols(factory: &dyn Factory) -> Verdict {
    let Some((exported, entry)) = factory.symbols() else {
        return not_required("a component has no symbols");
    };
    let others: Vec<_> = exported.iter().filter(|name| **name != entry).collect();
    ensure(others.is_empty(), || {
        format!(
            "the library also exports {others:?}, which can conflict with other plugins; hide them \
             with -fvisibility=hidden or a version script"
        )
    })
}

async fn copies(factory: &dyn Factory, prefix: &str, hosts: &[SimulatedHost]) -> Verdict {
    let first = factory.open().await?;
    for host in hosts {
        let copy = match factory.copy(*host).await {
            None => return not_required("the server version does not affect components"),
            // The copy was loaded and only failed because the first instance uses the data.
            Some(Err(error)) if error.kind == ErrorKind::Conflict => continue,
            Some(copy) => copy?,
        };
        calls::round_trip(&copy, prefix, 1).await?;
        calls::round_trip(&first, prefix, 2).await?;
        if let Some(storage) = &copy.storage {
            storage.close().await?;
        }
        drop(copy);
        calls::round_trip(&first, prefix, 3).await?;
    }
    Ok(())
}

async fn process_is_unchanged(factory: &dyn Factory) -> Verdict {
    let Some(before) = factory.before() else {
        return not_required("a component cannot change the process");
    };
    match ProcessState::now().difference(&before) {
        None => Ok(()),
        Some(what) => fail(format!("the plugin has changed {what}")),
    }
}
