//! Templates such as `{{identity.entity.id}}` in the paths of rules.

use patterns::{Placeholder, Scanner};

/// Maximum number of bytes that templates insert into all policies of one token.
pub const TEMPLATE_BYTES_MAX: usize = 1 << 20;

/// The error for templates whose values exceed [`TEMPLATE_BYTES_MAX`].
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct TemplatesTooLarge;

/// A policy path with the values of its templates.
pub(crate) struct FilledPath {
    pub(crate) path: String,
    /// Whether the values cannot change the meaning of the pattern. It is `false` if a value is
    /// empty, contains `{{`, or has a character that the options forbid, or if the path has `+*`.
    pub(crate) is_safe: bool,
}

/// Special characters that the values of policy path templates may contain.
#[derive(Clone, Copy, Debug, Default)]
pub struct TemplateOptions {
    /// Whether a value that a template inserts into a policy path may contain wildcards: `*`, and
    /// segments that are `+`.
    pub wildcards: bool,
    /// Whether the value of a policy path template may contain `/`.
    pub slashes: bool,
}

/// Reports whether each `{{` in a path has its own `}}` and vice versa, without nesting.
pub(crate) fn is_balanced(path: &str) -> bool {
    let mut scanner = Scanner::new(path);
    loop {
        match scanner.placeholder() {
            Ok(Some(found)) if !found.before.contains("}}") && !found.name.contains("{{") => {}
            Ok(None) => return !scanner.rest().contains("}}"),
            _ => return false,
        }
    }
}

/// Replaces the templates in a policy path, and adds the length of their values to `inserted`.
/// Returns `None` if a value is missing.
pub(crate) fn fill(
    path: &str,
    value: &dyn Fn(&str) -> Option<String>,
    options: TemplateOptions,
    inserted: &mut usize,
) -> Result<Option<FilledPath>, TemplatesTooLarge> {
    let mut out = String::with_capacity(path.len());
    let mut scanner = Scanner::new(path);
    let mut is_safe = true;

    while let Some(found) = scanner.placeholder().transpose() {
        let Ok(Placeholder { before, name }) = found else { return Ok(None) };
        let Some(value) = value(name) else { return Ok(None) };

        *inserted += value.len();
        if *inserted > TEMPLATE_BYTES_MAX {
            return Err(TemplatesTooLarge);
        }

        is_safe &= is_allowed_value(&value, options);
        out.push_str(before);
        out.push_str(&value);
    }

    out.push_str(scanner.rest());
    Ok(Some(FilledPath { is_safe: is_safe && !out.contains("+*"), path: out }))
}

fn is_allowed_value(value: &str, options: TemplateOptions) -> bool {
    let has_wildcard = value.contains('*') || value.split('/').any(|segment| segment == "+");
    // Braces in a value would count as a template later.
    !value.is_empty()
        && !value.contains("{{")
        && (options.wildcards || !has_wildcard)
        && (options.slashes || !value.contains('/'))
}

#[cfg(test)]
mod tests;
