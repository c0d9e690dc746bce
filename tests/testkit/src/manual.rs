//! Generates and checks parts of the manual, such as the table in `docs/reference/providers.md`.
//!
//! The conformance test of a bundled provider passes its report to [`assert_row`]. With
//! `CONFORMANCE_GOLDEN=write`, the test writes its row instead of comparing it.

use std::{
    env,
    fs::{self, File},
    io::{Read, Seek, Write},
};

use conformance::{Options, Report};
use plugin_api::Capabilities;

use crate::repository;

/// Path of the page with the table, in the repository.
pub const PAGE: &str = "docs/reference/providers.md";
/// Contracts in the order of the table, each with its name in the column `Role`.
const ROLES: [(&str, &str); 3] = [("storage", "storage"), ("ha-lock", "HA lock"), ("seal", "seal")];
/// Start of each row of a provider. No other line of the page starts like this.
const ROW_START: &str = "| `";
/// Line of the page after which the rows follow.
const RULE: &str = "|---|---|---|---|--:|--:|--:|---|";

/// Panics unless the manual shows this conformance report in the row of the provider `name`.
#[track_caller]
pub fn assert_row(name: &str, report: &Report) {
    check(name, report, "");
}

/// Works like [`assert_row`] for a provider whose service is a mock in this repository.
#[track_caller]
pub fn assert_row_with_double(name: &str, report: &Report) {
    check(name, report, "; with a mock");
}

/// Returns the first two cells of the row for a provider and a contract, such as `ha-lock`.
pub fn row_start(name: &str, contract: &str) -> String {
    let (_, role) = ROLES.iter().find(|(known, _)| *known == contract).expect("one contract");
    format!("{ROW_START}{name}` | {role} |")
}

/// Returns the name of the provider if a line of the page is a row of the table.
pub fn provider_of(line: &str) -> Option<&str> {
    line.strip_prefix(ROW_START)?.split('`').next()
}

#[track_caller]
fn check(name: &str, report: &Report, remark: &str) {
    report.assert_ok();
    // A run of selected cases says nothing about the whole suite.
    if !Options::from_environment().only.is_empty() {
        return;
    }
    let start = row_start(name, &report.contract);
    let (forms, storage) = (forms(name, &report.contract), storage_cells(report.capabilities));
    let row = format!("{start} {forms} | {storage} | {}{remark} |", result(report));
    let writes = env::var("CONFORMANCE_GOLDEN").is_ok_and(|word| word == "write");
    let mut file = File::options().read(true).write(writes).open(repository().join(PAGE)).unwrap();
    // The tests of several providers run at the same time, in different processes.
    file.lock().unwrap();
    let mut page = String::new();
    file.read_to_string(&mut page).unwrap();
    if writes {
        page = with_row(&page, &start, &row);
        file.rewind().unwrap();
        file.write_all(page.as_bytes()).unwrap();
        file.set_len(page.len() as u64).unwrap();
    }
    assert_eq!(
        page.lines().find(|line| line.starts_with(&start)),
        Some(row.as_str()),
        "{PAGE} (left) differs from this run (right); if the run is right, repeat the test with \
         CONFORMANCE_GOLDEN=write\n{report}"
    );
}

/// Returns the page with `row` in the place of the row that has this start. Sorts the rows.
fn with_row(page: &str, start: &str, row: &str) -> String {
    let (mut rows, others): (Vec<_>, Vec<_>) =
        page.lines().partition(|line| line.starts_with(ROW_START));
    rows.retain(|line| !line.starts_with(start));
    rows.push(row);
    let role =
        |row: &str| ROLES.iter().position(|(_, role)| row.contains(&format!("` | {role} |")));
    rows.sort_by_key(|row| (role(row), provider_of(row)));
    let table = format!("{RULE}\n{}", rows.join("\n"));
    others.join("\n").replacen(RULE, &table, 1) + "\n"
}

/// Returns the forms of a provider, from the cargo features of its crate in `plugins/`.
fn forms(name: &str, contract: &str) -> String {
    let kind = if contract == "seal" { "seal" } else { "storage" };
    // The providers in `core/` have no crate of their own.
    let path = repository().join(format!("plugins/{kind}-{name}/Cargo.toml"));
    let manifest = fs::read_to_string(path).unwrap_or_default();
    let has = |feature: &str| manifest.contains(&format!("\n{feature} = ["));
    names(&[("bundled", true), ("native", has("native")), ("WASM", has("wasm"))])
}

/// Returns the cells with the capabilities and limits. HA locks and seals declare none.
fn storage_cells(capabilities: Option<Capabilities>) -> String {
    let Some(declared) = capabilities else { return "– | – | – | –".to_owned() };
    let names = names(&[
        ("batches", declared.atomic_batch()),
        ("checks", declared.checks),
        ("clustered", declared.clustered),
    ]);
    let batch = match (declared.max_batch_ops, declared.max_batch_bytes) {
        (..=1, _) => "–".to_owned(),
        (usize::MAX, bytes) => size(bytes),
        (writes, usize::MAX) => format!("{writes} writes"),
        (writes, bytes) => format!("{writes} writes, {}", size(bytes)),
    };
    let (key, value) = (size(declared.max_key_bytes), size(declared.max_value_bytes));
    format!("{names} | {key} | {value} | {batch}")
}

/// Returns the names that apply, separated by commas.
fn names(all: &[(&str, bool)]) -> String {
    let names: Vec<_> = all.iter().filter(|(_, applies)| *applies).map(|(name, _)| *name).collect();
    if names.is_empty() { "–".to_owned() } else { names.join(", ") }
}

/// Returns a limit in the largest unit that needs no rounding.
fn size(bytes: usize) -> String {
    match bytes {
        usize::MAX => "no limit".to_owned(),
        _ if bytes.is_multiple_of(1 << 20) => format!("{} MiB", bytes >> 20),
        _ if bytes.is_multiple_of(1 << 10) => format!("{} KiB", bytes >> 10),
        _ => format!("{bytes} bytes"),
    }
}

fn result(report: &Report) -> String {
    let (passed, skipped, _failed, excused) = report.counts();
    let known = if excused > 0 { format!(", {excused} known to fail") } else { String::new() };
    format!("{passed} passed, {skipped} skipped{known}")
}

/// Checks that a generated page of the manual has this text. With the variable `UPDATE_MANUAL`,
/// writes the page instead.
pub fn check_generated(page: &str, text: &str) {
    let path = crate::repository().join("docs").join(page);
    if std::env::var_os("UPDATE_MANUAL").is_some() {
        std::fs::write(&path, text).unwrap();
    }
    let is_current = std::fs::read_to_string(path).is_ok_and(|stored| stored == text);
    assert!(is_current, "docs/{page} is outdated; run this test again with UPDATE_MANUAL=1");
}

/// Works like [`check_generated`] for the lines of a page between `<!-- generated: NAME -->` and
/// `<!-- end -->`.
pub fn check_generated_part(page: &str, name: &str, text: &str) {
    const END: &str = "\n<!-- end -->";
    let start = format!("<!-- generated: {name} -->\n");
    let stored = fs::read_to_string(repository().join("docs").join(page)).unwrap_or_default();
    assert!(stored.contains(&start), "docs/{page} lacks the line {start}");
    let (before, rest) = stored.split_once(&start).unwrap();
    let (_, after) = rest.split_once(END).expect("an end marker");
    check_generated(page, &format!("{before}{start}{text}{END}{after}"));
}

/// Escapes a help text as one line of Markdown. Code between backticks stays as it is.
pub fn escape(text: &str) -> String {
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let part = |(number, part): (usize, &str)| match number % 2 {
        0 => ["\\", "*", "<", "["]
            .iter()
            .fold(part.to_owned(), |text, sign| text.replace(sign, &format!("\\{sign}"))),
        _ => part.to_owned(),
    };
    line.split('`').enumerate().map(part).collect::<Vec<_>>().join("`")
}

/// Returns the README and the pages for users. The other pages show how to work on the source.
pub fn user_pages() -> Vec<String> {
    let summary = fs::read_to_string(repository().join("docs/SUMMARY.md")).unwrap();
    let (for_users, _) = summary.split_once("\n# Internals\n").unwrap();
    let links = for_users.lines().filter_map(|line| line.strip_suffix(')')?.split_once("]("));
    links.map(|(_, page)| format!("docs/{page}")).chain(["README.md".to_owned()]).collect()
}
