//! Checks that the troubleshooting page quotes error messages that still exist.

use super::files;
use crate::page::Page;

/// Returns the product's code without comments and unit tests, and with continued strings joined.
fn code() -> String {
    let mut code = String::new();
    for file in files(".rs").iter().filter(|file| !file.is_test()) {
        let lines = file.text.lines().take_while(|line| *line != "mod tests {").map(str::trim);
        let lines = lines.filter(|line| !line.starts_with("//"));
        code.extend(lines.map(|line| line.trim_end_matches('\\')));
    }
    code
}

#[test]
fn each_quoted_error_is_in_the_source() {
    let (code, headings) = (code(), Page::read("docs/operate/troubleshooting.md").headings());
    let errors: Vec<_> = headings.iter().flat_map(|it| it.split('`').skip(1).step_by(2)).collect();
    assert!(errors.len() >= 25, "only {} errors were found", errors.len());
    // The operating system supplies this message.
    for error in errors.into_iter().filter(|error| *error != "connection refused") {
        assert!(code.contains(error), "no message contains {error:?}");
    }
}
