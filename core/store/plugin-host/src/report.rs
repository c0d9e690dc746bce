//! The conformance report of a plugin, written by `strongroom plugin test -report`.

use std::path::Path;

use plugin_api::bounded;
use serde::Deserialize;
use serde_json::{Value, json};

/// The maximum size of a plugin's conformance report in bytes.
const REPORT_BYTES_MAX: u64 = 16 << 20;

/// The conformance report of a plugin, or the reason why it cannot be used.
#[derive(Clone, Debug)]
pub struct ReportSummary {
    outcome: Result<Document, String>,
}

/// The fields of a plugin's conformance report that the server uses.
#[derive(Clone, Debug, Deserialize)]
struct Document {
    suite_version: String,
    contract: String,
    class: String,
    subject: Subject,
    #[serde(default)]
    capabilities: Value,
    summary: Summary,
    /// Whether only selected cases ran.
    #[serde(default)]
    partial: bool,
}

#[derive(Clone, Debug, Deserialize)]
struct Subject {
    sha256: String,
}

#[derive(Clone, Debug, Deserialize)]
struct Summary {
    pass: u64,
    skip: u64,
    fail: u64,
    excused: u64,
}

impl ReportSummary {
    /// Reads the conformance report about the plugin file with this digest. An invalid report or
    /// failed tests are logged as a warning and do not prevent loading.
    pub(crate) fn read(path: &Path, plugin: &str, digest: &[u8; 32]) -> Self {
        let outcome = read_document(path, &hex::encode(digest));

        match &outcome {
            Err(why) => {
                tracing::warn!(
                    plugin,
                    "cannot use the conformance report of the plugin, so the plugin is loaded \
                     without test results: {why}"
                )
            }
            Ok(report) if report.summary.fail > 0 => {
                let failed = report.summary.fail;
                tracing::warn!(
                    plugin,
                    failed,
                    "the plugin failed conformance tests, but is loaded anyway; see its report"
                );
            }
            Ok(_) => (),
        }
        Self { outcome }
    }

    /// Returns the plugin capabilities that the conformance run has tested, or null if a test
    /// failed or only selected cases ran.
    pub(crate) fn verified(&self) -> Value {
        match &self.outcome {
            Ok(report) if report.summary.fail == 0 && !report.partial => {
                report.capabilities.clone()
            }
            _ => Value::Null,
        }
    }

    /// Returns a JSON summary of the conformance report: its versions and test counts, or its
    /// error.
    pub(crate) fn summary(&self) -> Value {
        match &self.outcome {
            Err(why) => json!({ "error": why }),
            Ok(report) => json!({
                "suite_version": report.suite_version,
                "contract": report.contract,
                "class": report.class,
                "pass": report.summary.pass,
                "skip": report.summary.skip,
                "fail": report.summary.fail,
                "excused": report.summary.excused,
            }),
        }
    }
}

/// Reads a report, and checks that it is about the plugin file with this hexadecimal digest.
fn read_document(path: &Path, digest: &str) -> Result<Document, String> {
    let failed = |why: String| format!("{}: {why}", path.display());
    let text =
        bounded::read_text(path, REPORT_BYTES_MAX).map_err(|error| failed(error.to_string()))?;
    let report: Document =
        serde_json::from_str(&text).map_err(|error| failed(error.to_string()))?;

    if report.subject.sha256 != digest {
        return Err(failed(
            "the report is about another file; test the installed plugin again".to_owned(),
        ));
    }
    Ok(report)
}
