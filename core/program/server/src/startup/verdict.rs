//! Keeps a fault that a rehearsal has proven while later rehearsals reach no result.
//!
//! Operators restart nodes right after an outage, so an outage must not end the condition `restart`.

use std::{collections::BTreeMap, path::PathBuf};

use config::{Config, Stanza};
use node::{Fault, Finding};
use parking_lot::Mutex;
use plugin_host::PluginSpec;

use super::{files, rehearsal::Step};
use crate::{plugins, providers::provider_name};

/// The last result for a group of stanzas: those of the storage, or those of the seals.
#[derive(Default)]
pub(super) struct Verdict(Mutex<State>);

#[derive(Default)]
struct State {
    /// The stanzas that `fault` is about.
    subjects: Vec<Subject>,
    /// The last proven reason why a restart would fail.
    fault: Option<Finding>,
}

/// What a stanza opens. The position of the stanza in its file does not count.
#[derive(PartialEq)]
struct Subject {
    label: String,
    settings: BTreeMap<String, String>,
    existing_files: Vec<PathBuf>,
    plugins: Vec<PluginSpec>,
    has_program: bool,
}

impl Subject {
    fn of(config: &Config, stanza: &Stanza) -> Self {
        let name = provider_name(&stanza.label);
        let specs = plugins::specs(config).unwrap_or_default();

        Self {
            label: stanza.label.clone(),
            settings: stanza.flat(),
            existing_files: files::of_stanza(stanza).into_iter().filter(|it| it.exists()).collect(),
            plugins: specs.into_iter().filter(|it| it.name == name).collect(),
            has_program: config.programs.iter().any(|it| it.name == name),
        }
    }
}

impl Verdict {
    /// Forgets the last result if it is about other stanzas. Blocks the thread.
    pub(super) fn begin<'s>(&self, config: &Config, stanzas: impl Iterator<Item = &'s Stanza>) {
        let subjects: Vec<_> = stanzas.map(|stanza| Subject::of(config, stanza)).collect();

        let mut state = self.0.lock();
        if state.subjects != subjects {
            *state = State { subjects, fault: None };
        }
    }

    /// Returns the last result.
    pub(super) fn last(&self) -> Step {
        self.0.lock().fault.clone().map_or(Ok(()), Err)
    }

    /// Records the result of a step, and returns the finding to report. A step that could not be
    /// tested keeps the last fault.
    pub(super) fn settle(&self, step: Step) -> Option<Finding> {
        let found = step.err();
        let mut state = self.0.lock();
        if !found.as_ref().is_some_and(|it| it.is(Fault::RESTART_UNTESTED)) {
            state.fault = found.clone().filter(|it| it.is(Fault::RESTART));
        }
        state.fault.clone().or(found)
    }
}
