//! Templates such as `{{identity.entity.id}}` in the paths of rules.

/// Special characters that the values of policy path templates may contain.
#[derive(Clone, Copy, Debug, Default)]
pub struct TemplateOptions {
    /// Whether a value that a template inserts into a policy path may contain wildcards: `*`, and
    /// segments that are `+`.
    pub wildcards: bool,
    /// Whether the value of a policy path template may contain `/`.
    pub slashes: bool,
}

/// Reports whether every `{{` in a path is followed by `}}`.
pub(crate) fn is_balanced(path: &str) -> bool {
    let mut rest = path;
    while let Some((before, after)) = rest.split_once("{{") {
        match after.split_once("}}") {
            Some((name, after)) if !before.contains("}}") && !name.contains("{{") => rest = after,
            _ => return false,
        }
    }
    !rest.contains("}}")
}

/// Replaces the templates in a policy path. Returns `None` if a value is missing or not allowed.
pub(crate) fn fill(
    path: &str,
    value: &dyn Fn(&str) -> Option<String>,
    options: TemplateOptions,
) -> Option<String> {
    let mut out = String::with_capacity(path.len());
    let mut rest = path;
    while let Some((before, after)) = rest.split_once("{{") {
        let (name, after) = after.split_once("}}")?;
        let value = value(name.trim()).filter(|value| is_allowed_value(value, options))?;
        out.push_str(before);
        out.push_str(&value);
        rest = after;
    }
    out.push_str(rest);
    (!out.contains("+*")).then_some(out)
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
