//! The `strongroom` program as a library: [`main`] runs it with additional [`Providers`].
//!
//! `docs/reference/plugins/custom-binary.md` explains this use. A binary that links this crate
//! gets its global allocator, which wipes freed memory.
//!
//! `run` finds the command of a command line, and `commands` lists all commands. Most of them
//! send requests through a `Session`. The crate `terminal` has their flags and
//! output. The others call the crates `server`, `setup`, `offline` and `plugin-tools`.
//!
//! Start reading in `run.rs`, then take one file in `commands/`.

mod commands;
mod completion;
mod help;
mod man_page;
mod output_file;
mod policy_format;
mod progress;
mod prompt;
#[cfg(test)]
mod reference;
mod run;
mod session;
mod token_file;
mod token_helper;

use std::{env, ffi::OsString, process::ExitCode};

pub use plugin_api;
pub use server::Providers;
use terminal::out;
pub use tokio;
pub use tracing;

#[cfg(panic = "abort")]
compile_error!("build Strongroom with panic = \"unwind\", so that a panic ends only one request");

/// The commit from which this program was built, or `unknown`.
const COMMIT: &str = env!("STRONGROOM_COMMIT");

/// Runs the command line of this process with the bundled providers and `providers`. Returns the
/// exit code. Every command fails if the name of a provider is invalid or taken.
///
/// Call this from a plain `fn main`, which starts no async runtime, logger or thread, and prints
/// nothing. The program runs its own binary again, for example to confine an external plugin.
#[must_use = "return the exit code from `main`"]
pub fn main(providers: Providers) -> ExitCode {
    let words = env::args_os().skip(1).map(OsString::into_string).collect::<Result<Vec<_>, _>>();
    match (providers.into_catalog(), words) {
        (Ok(catalog), Ok(words)) => return ExitCode::from(run::to_end(&words, &catalog)),
        (Err(error), _) => out::error(&format!("This binary cannot run: {error}")),
        // The argument may be a secret, so the message does not repeat it.
        (_, Err(_)) => {
            out::error("An argument is not UTF-8 text; convert it, or encode it with base64");
        }
    }
    ExitCode::FAILURE
}

/// Pins the re-exports that custom binaries use, because `cargo semver-checks` does not follow them.
#[cfg(test)]
mod tests {
    use std::process::ExitCode;

    use crate::{
        Providers,
        plugin_api::{Opened, Provider, Result, Settings, async_trait},
    };

    struct Custom;

    #[async_trait]
    impl Provider for Custom {
        fn name(&self) -> &'static str {
            "custom"
        }

        async fn open(&self, _: Settings) -> Result<Opened> {
            crate::tracing::info!("opening the provider");
            crate::tokio::task::yield_now().await;
            Ok(Opened::default())
        }
    }

    #[test]
    fn a_custom_binary_for_an_earlier_release_compiles() {
        let _: fn(Providers) -> ExitCode = crate::main;

        for empty in [Providers::new(), Providers::default()] {
            assert!(empty.storage(Custom).ha_lock(Custom).seal(Custom).into_catalog().is_ok());
        }
    }
}
