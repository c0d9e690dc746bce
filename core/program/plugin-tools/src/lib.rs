//! Tools for authors of plugins: the work behind the `strongroom plugin` commands.
//!
//! [`create`] writes a project that contains a small working provider, [`build()`] builds it, and
//! [`test()`] runs the conformance suite on the result. [`inspect`] and [`diagnose`] read a built
//! file without running it, [`bench()`] measures the calls of a provider, and [`list()`] finds
//! providers. [`push`] and [`install`] move a file through an OCI registry.
//! [`update()`] replaces a project's copy of the SDK.
//! [`NewPlugin`] describes the project to create, and [`Target`] selects the provider to
//! test or measure. A test run takes [`TestOptions`] and returns a [`Report`].
//!
//! The functions return values for the caller to print. The programs that a build starts, and the
//! log of a plugin, write to standard error. Start with `new.rs`, `build.rs` and `test.rs`, in the
//! order in which an author uses them.

mod bench;
mod blobs;
mod build;
mod cluster;
mod doctor;
mod error;
mod factory;
mod file;
mod fitness;
mod info;
mod kill;
mod list;
mod log;
mod new;
mod outage;
mod registry;
mod restart;
mod runtime;
mod sdk;
mod sdk_version;
mod secrets;
mod service;
mod single_node;
mod subject;
mod templates;
mod test;
mod test_command;
mod test_options;
mod tool;
mod update;

pub use conformance::{ListedCase, ProgressLines, Report};

pub use crate::{
    bench::{CallTimes, Latencies, bench},
    build::{BuiltPlugin, build},
    doctor::{Finding, Severity, diagnose},
    error::{Error, Result},
    info::{PluginInfo, inspect},
    list::{ListedProvider, list},
    new::{NewPlugin, NewProject, create},
    registry::{InstalledPlugin, PublishedPlugin, RegistryOptions, install, push},
    subject::Target,
    test::{list_cases, test},
    test_options::TestOptions,
    update::{FileChange, UpdatedSdk, update},
};
