//! Checks the links of all Markdown files, and that the table of contents lists every page of the manual.

use std::{fs, path::Path};

use super::{assert_none, files, read};
use crate::support::repository;

/// Returns the lines of a Markdown text, without its code blocks.
fn prose(text: &str) -> Vec<&str> {
    let mut in_code = false;
    let mut lines = Vec::new();
    for line in text.lines() {
        if line.trim_start().starts_with("```") {
            in_code = !in_code;
        } else if !in_code {
            lines.push(line);
        }
    }
    lines
}

/// Returns the targets of all links of the form `[text](target)` outside of code.
fn targets(text: &str) -> Vec<String> {
    // Every second part between backticks is code.
    let lines = prose(text).join("\n");
    let outside_code: String = lines.split('`').step_by(2).collect();
    let ends = outside_code.split("](").skip(1);
    ends.filter_map(|end| end.split_once(')')).map(|(target, _)| target.to_owned()).collect()
}

/// Returns the anchors of all headings, as GitHub derives them.
fn anchors(text: &str) -> Vec<String> {
    let mut found = Vec::new();
    for line in prose(text).into_iter().filter(|line| line.starts_with('#')) {
        let mut title = line.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        title.retain(|c| c.is_alphanumeric() || c == '-' || c == '_');
        found.push(title);
    }
    found
}

/// Returns why a link in the file `page` leads nowhere, or `None` if it works or is a URL.
fn fault(page: &Path, target: &str) -> Option<&'static str> {
    if target.contains("://") {
        return None;
    }
    let (name, anchor) = target.split_once('#').unwrap_or((target, ""));
    let path = if name.is_empty() { page.to_path_buf() } else { page.with_file_name(name) };
    if !path.exists() {
        return Some("there is no such file");
    }
    if anchor.is_empty() {
        return None;
    }
    let text = fs::read_to_string(path).unwrap_or_default();
    let is_known = anchors(&text).contains(&anchor.to_owned());
    (!is_known).then_some("there is no such heading")
}

#[test]
fn relative_links_resolve() {
    let mut complaints = Vec::new();
    for file in files(".md") {
        let page = repository().join(&file.path);
        for target in targets(&file.text) {
            if let Some(reason) = fault(&page, &target) {
                complaints.push(format!("{}: {target}: {reason}", file.path));
            }
        }
    }
    assert_none(complaints);
}

#[test]
fn the_table_of_contents_lists_every_page() {
    const SUMMARY: &str = "docs/SUMMARY.md";
    let listed = targets(&read(SUMMARY));
    let mut pages = files(".md");
    pages.retain(|file| file.path.starts_with("docs/") && file.path != SUMMARY);
    assert!(!pages.is_empty(), "docs/ has no pages");
    pages.retain(|file| !listed.iter().any(|page| format!("docs/{page}") == file.path));
    assert_none(pages.iter().map(|file| format!("{SUMMARY} lacks {}", file.path)).collect());
}

#[test]
fn broken_links_are_found() {
    let text = "# The seal `static`, 2.0\n[`a`](b.md#c) `[d](e)`\n```\n# f\n[g](h)\n```\n";
    assert_eq!(targets(text), ["b.md#c"]);
    assert_eq!(anchors(text), ["the-seal-static-20"]);

    let page = repository().join("docs/start/install.md");
    assert_eq!(fault(&page, "#install"), None);
    assert_eq!(fault(&page, "../../README.md#strongroom"), None);
    assert_eq!(fault(&page, "#missing"), Some("there is no such heading"));
    assert_eq!(fault(&page, "../../README.md#install-it"), Some("there is no such heading"));
    assert_eq!(fault(&page, "missing.md"), Some("there is no such file"));
}
