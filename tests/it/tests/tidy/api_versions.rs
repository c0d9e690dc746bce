//! Checks that the list of outside API versions agrees with the sources, so that a check of the
//! vendors' retirement notices misses no version. Only versions that are dates are compared.

use std::collections::BTreeSet;

use super::{assert_none, files, read};

const PAGE: &str = "docs/internals/api-versions.md";
const PRODUCT: [&str; 3] = ["config/", "core/", "plugins/"];
/// Endings of the names of source files. `download` is a script of the OpenTofu modules.
const SOURCES: [&str; 3] = [".rs", ".tf", "download"];

/// The path of a file, and a version that the file contains.
type Pin = (String, String);

fn is_product(path: &str) -> bool {
    PRODUCT.iter().any(|folder| path.starts_with(folder))
}

/// Returns the dates in a line, in the forms `2016-11-15` and `20161115`. Leaves out timestamps.
fn dates(line: &str) -> Vec<&str> {
    let is_date = |word: &&str| {
        let shape = word.replace(|c: char| c.is_ascii_digit(), "0");
        let has_year = ["200", "201", "202", "203"].iter().any(|start| word.starts_with(start));
        has_year && ["0000-00-00", "00000000"].contains(&shape.as_str())
    };
    // The `T` of a timestamp stays in its word. The hyphen before a suffix such as `preview` does not.
    let words = line.split(|c: char| !c.is_ascii_digit() && c != '-' && c != 'T');
    words.map(|word| word.trim_matches('-')).filter(is_date).collect()
}

/// Returns the dates in the product's sources, outside of comments and test files.
fn pins_in_sources() -> BTreeSet<Pin> {
    let sources = SOURCES.into_iter().flat_map(files);
    let is_comment = |line: &str| line.starts_with("//") || line.starts_with("# ");

    let mut pins = BTreeSet::new();
    for file in sources.filter(|file| is_product(&file.path) && !file.is_test()) {
        let code = file.text.lines().filter(|line| !is_comment(line.trim_start()));
        pins.extend(code.flat_map(dates).map(|date| (file.path.clone(), date.to_owned())));
    }
    pins
}

/// Returns each combination of a date in the second column and a path in the third column.
fn pins_on_page() -> BTreeSet<Pin> {
    let mut pins = BTreeSet::new();
    for row in read(PAGE).lines() {
        let cells: Vec<&str> = row.split('|').collect();
        let ["", _, versions, places, ..] = cells[..] else { continue };
        for path in places.split('`').filter(|part| is_product(part)) {
            pins.extend(dates(versions).into_iter().map(|date| (path.to_owned(), date.to_owned())));
        }
    }
    pins
}

#[test]
fn the_page_lists_the_api_versions_of_the_sources() {
    let used = pins_in_sources();
    let listed = pins_on_page();

    let mut complaints = Vec::new();
    for (path, version) in used.difference(&listed) {
        complaints.push(format!("{path} has the version {version}: add it to {PAGE}"));
    }
    for (path, version) in listed.difference(&used) {
        complaints.push(format!("{path} lacks the version {version}: correct {PAGE}"));
    }
    assert_none(complaints);
}

#[test]
fn versions_are_told_from_timestamps_and_numbers() {
    assert_eq!(dates("?api-version=2018-02-01&b=2026-03-01-preview"), ["2018-02-01", "2026-03-01"]);
    assert_eq!(dates("DynamoDB_20120810.{a} ServiceV20141113.{b}"), ["20120810", "20141113"]);
    assert!(dates("2026-11-22T04:45:32Z 20261122T044532Z 2048 20971520 1970-01-01").is_empty());
}
