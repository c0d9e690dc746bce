//! Search filters with variables, in the syntax of Go's templates.

use ldap3::ldap_escape;
use sdk::{Error, Result, Scanner};

use crate::filter;

/// Maximum length of a filter with its values.
const FILTER_BYTES_MAX: usize = 256 << 10;
/// Maximum depth of parentheses. The parser of filters is recursive.
const DEPTH_MAX: usize = 32;
/// A placeholder for the username. In a rendered filter, it shows where the name would be.
pub(crate) const MARK: &str = "\u{1}";

/// A filter such as `(uid={{.Username}})`.
pub(crate) struct Template {
    /// Name of the field of the configuration.
    field: &'static str,
    parts: Vec<Part>,
}

enum Part {
    Text(String),
    /// Name of a variable, without its dot.
    Variable(&'static str),
}

impl Template {
    /// Parses the value of `field`, which may use `variables`.
    pub(crate) fn parse(
        field: &'static str,
        text: &str,
        variables: [&'static str; 2],
    ) -> Result<Self> {
        let invalid = |why: &str| Error::invalid(format!("invalid {field}: {why}"));
        let mut parts = Vec::new();
        let mut scanner = Scanner::new(sdk::trim(text));
        while let Some(before) = scanner.open_action() {
            let action =
                scanner.finish_action().map_err(|_| invalid("\"{{\" has no \"}}\"; add it"))?;

            parts.push(Part::Text(without_line_breaks(before)));
            if action.starts_with("/*") && action.ends_with("*/") {
                continue;
            }
            let name = action.trim_start_matches('$').strip_prefix('.');
            let [first, second] = variables;
            let found = variables.into_iter().find(|it| Some(*it) == name).ok_or_else(|| {
                invalid(&format!("use only {{{{.{first}}}}} and {{{{.{second}}}}} in braces"))
            })?;
            parts.push(Part::Variable(found));
        }

        parts.push(Part::Text(without_line_breaks(scanner.rest())));
        let template = Self { field, parts };
        check_parentheses(&template.fill(&[])?).map_err(|why| invalid(&why))?;
        Ok(template)
    }

    /// Returns the filter. The values are escaped, so they cannot change its structure.
    pub(crate) fn render(&self, values: &[(&str, &str)]) -> Result<String> {
        filter::standard(&self.fill(values)?).ok_or_else(|| {
            Error::invalid(format!(
                "invalid {}: it has a syntax error; write one filter such as (&(a=b)(!(c=d))), \
                 with \\28, \\29 and \\5c for parentheses and backslashes in values, and without \
                 \"_\" in attribute names",
                self.field
            ))
        })
    }

    /// Inserts the escaped values, without a check of the syntax. A variable without a value is
    /// empty.
    fn fill(&self, values: &[(&str, &str)]) -> Result<String> {
        let mut filter = String::new();
        for part in &self.parts {
            match part {
                Part::Text(text) => filter.push_str(text),
                Part::Variable(name) => {
                    let value = values.iter().find(|(it, _)| it == name).map_or("", |it| it.1);
                    filter.push_str(&ldap_escape(value));
                }
            }
            if filter.len() > FILTER_BYTES_MAX {
                return Err(Error::invalid(format!(
                    "{} has over {FILTER_BYTES_MAX} bytes with its values; use fewer variables",
                    self.field
                )));
            }
        }
        Ok(filter)
    }

    /// Reports whether the filter contains a variable.
    pub(crate) fn uses(&self, variable: &str) -> bool {
        self.parts.iter().any(|part| matches!(part, Part::Variable(name) if *name == variable))
    }

    /// Reports whether the filter compares the name of the user within a negation.
    pub(crate) fn negates_name(&self) -> bool {
        let Ok(filter) = self.render(&[("UserAttr", "cn"), ("Username", MARK)]) else {
            return true;
        };
        // For each open parenthesis, whether it begins a negation.
        let mut open = Vec::new();
        for part in filter.split('(') {
            open.push(part == "!");
            if part.contains(MARK) && open.contains(&true) {
                return true;
            }
            open.truncate(open.len().saturating_sub(part.matches(')').count()));
        }
        false
    }

    /// Returns the attributes that the filter compares with the name of the user, in lower case.
    pub(crate) fn name_attributes(&self, userattr: &str) -> Vec<String> {
        let filter = self.fill(&[("UserAttr", userattr), ("Username", MARK)]).unwrap_or_default();
        let comparisons = filter.split('(').filter(|comparison| comparison.contains(MARK));
        let attributes = comparisons.filter_map(|it| it.split(['=', ':', '~', '<', '>']).next());
        attributes.map(|it| it.trim_start_matches(['!', ' ']).to_ascii_lowercase()).collect()
    }
}

/// Removes the line ends and the indentation of a filter that is written on several lines.
fn without_line_breaks(text: &str) -> String {
    let mut result = String::new();
    for character in text.chars() {
        if character == '(' || (character == ')' && result.trim_end().ends_with(')')) {
            result.truncate(result.trim_end().len());
        }
        result.push(character);
    }
    result
}

fn check_parentheses(filter: &str) -> Result<(), String> {
    let unpaired = || "its parentheses do not match; correct them".to_owned();
    let mut depth = 0_usize;
    for character in filter.chars() {
        match character {
            '(' if depth == DEPTH_MAX => return Err(format!("nest at most {DEPTH_MAX} filters")),
            '(' => depth += 1,
            ')' => depth = depth.checked_sub(1).ok_or_else(unpaired)?,
            _ => {}
        }
    }
    if depth == 0 { Ok(()) } else { Err(unpaired()) }
}
