//! The parts of the report about security: skips that weaken it, and policies whose meaning changes.

use std::collections::BTreeMap;

use super::ItemKind;
use crate::shown;

/// Maximum number of paths that the report lists for one consequence of skips.
const SKIPS_MAX: usize = 20;
/// Maximum number of policies that the report lists for one change.
const POLICIES_MAX: usize = 1000;
/// Maximum number of `deny` rules that the report lists.
const DENIALS_MAX: usize = 10_000;

/// A section of the report: lists of items, each under the sentence that applies to its items.
#[derive(Debug, Default)]
pub(super) struct Findings(BTreeMap<&'static str, Items>);

#[derive(Debug, Default)]
struct Items {
    listed: Vec<String>,
    unlisted: u64,
}

impl Findings {
    /// Adds an item that stays behind, if that weakens security.
    pub(super) fn add_skip(&mut self, kind: ItemKind, path: &str) {
        if let Some(weakening) = kind.weakening() {
            self.add(weakening.sentence(), shown(path), SKIPS_MAX);
        }
    }

    /// Adds a line of a policy whose meaning changes.
    pub(super) fn add_policy(&mut self, change: &'static str, path: &str, line: u32) {
        self.add(change, format!("{}, line {line}", shown(path)), POLICIES_MAX);
    }

    /// Adds the description of a `deny` rule that refuses more than in the source.
    pub(super) fn add_denial(&mut self, change: &'static str, denial: String) {
        self.add(change, denial, DENIALS_MAX);
    }

    fn add(&mut self, sentence: &'static str, item: String, listed_max: usize) {
        let items = self.0.entry(sentence).or_default();
        if items.listed.contains(&item) {
            return;
        }

        if items.listed.len() < listed_max {
            items.listed.push(item);
        } else {
            items.unlisted += 1;
        }
    }

    /// Returns the section of the report, which is empty without findings.
    pub(super) fn section(&self, heading: &str) -> String {
        let mut text = String::new();
        for (sentence, Items { listed, unlisted }) in &self.0 {
            text += &format!("\n  {sentence}\n");
            text.extend(listed.iter().map(|item| format!("    {item}\n")));
            if *unlisted > 0 {
                text += &format!("    and {unlisted} more\n");
            }
        }

        if text.is_empty() { text } else { format!("\n{heading}\n{text}") }
    }
}
