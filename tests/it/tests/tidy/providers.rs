//! Checks that the table in `docs/reference/providers.md` has the bundled providers, and no others. The
//! conformance test of each provider checks the content of its row.

use std::process::Command;

use serde_json::Value;
use testkit::manual::{PAGE, provider_of, row_start};

use super::{assert_none, folders, read};
use crate::support::binary;

#[test]
fn the_manual_has_a_row_for_each_bundled_provider() {
    let output = Command::new(binary()).args(["plugin", "list", "-format=json"]).output().unwrap();
    let bundled: Vec<Value> = serde_json::from_slice(&output.stdout).unwrap();
    assert!(!bundled.is_empty());
    let page = read(PAGE);
    let mut complaints = Vec::new();
    for provider in &bundled {
        let [name, kind] = ["name", "kind"].map(|member| provider[member].as_str().unwrap());
        if !page.contains(&row_start(name, kind)) {
            complaints.push(format!(
                "{PAGE} lacks the {kind} {name}: call testkit::manual::assert_row in its \
                 conformance test, and run that with CONFORMANCE_GOLDEN=write"
            ));
        }
    }
    // This server may be built without some of the crates in `plugins/`.
    let crates = folders("plugins");
    for name in page.lines().filter_map(provider_of) {
        let has_crate = crates.iter().any(|folder| folder.ends_with(&format!("-{name}")));
        if !has_crate && !bundled.iter().any(|provider| provider["name"] == name) {
            complaints.push(format!("{PAGE}: {name} is no provider; delete its row"));
        }
    }
    assert_none(complaints);
}
