//! Path patterns: literal segments, `:name` for one segment, `:name*` for any number of segments.

/// A path pattern, such as `data/:path*` or `roles/:role`.
///
/// `:name*` matches the rest of the path, including slashes, and may be empty. In `:name*/tune` it
/// matches the part before the literal end and must not be empty. A trailing slash of the path is
/// ignored, unless the pattern ends in `:name*`.
#[derive(Clone, Copy, Debug)]
pub struct Pattern(pub &'static str);

impl Pattern {
    /// Reports whether `path` matches, and calls `capture(name, text)` for each named segment. The
    /// callback may run even if the path does not match.
    pub fn matches<'p>(
        &self,
        path: &'p str,
        mut capture: impl FnMut(&'static str, &'p str),
    ) -> bool {
        // A router tries many patterns, and their literal beginning excludes most of them.
        let literal = self.0.bytes().take_while(|&want| want != b':');
        if literal.zip(path.bytes()).any(|(want, got)| want != got) {
            return false;
        }

        let mut pattern = self.0;
        let mut rest = path;
        loop {
            if let Some((name, tail)) = split_wildcard(pattern) {
                let text = if tail.is_empty() { Some(rest) } else { before_suffix(rest, tail) };
                return text.inspect(|text| capture(name, text)).is_some();
            }

            // `want` is the next segment of the pattern, and `got` is the next segment of the path.
            let (want, want_rest) = split_first_segment(pattern);
            let (got, got_rest) = split_first_segment(rest);
            match want.strip_prefix(':') {
                Some(_) if got.is_empty() => return false,
                Some(name) => capture(name, got),
                None if want == got => {}
                None => return false,
            }

            match (want_rest, got_rest) {
                (None, None | Some("")) => return true,
                (None, Some(_)) => return false,
                // `data/:path*` also matches `data`, with an empty `path`.
                (Some(next), None) => match split_wildcard(next) {
                    Some((name, "")) => {
                        capture(name, "");
                        return true;
                    }
                    Some(_) | None => return false,
                },
                (Some(next), Some(left)) => {
                    pattern = next;
                    rest = left;
                }
            }
        }
    }

    /// Returns the names of the pattern's named segments.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        let named = self.0.split('/').filter_map(|segment| segment.strip_prefix(':'));
        named.map(|name| name.trim_end_matches('*'))
    }
}

/// Splits a pattern that starts with `:name*` into the name and the literal text that follows.
fn split_wildcard(pattern: &'static str) -> Option<(&'static str, &'static str)> {
    let named = pattern.strip_prefix(':')?;
    let end = named.bytes().position(|byte| matches!(byte, b'*' | b'/'))?;
    let (name, tail) = named.split_at_checked(end)?;
    Some((name, tail.strip_prefix('*')?))
}

/// Returns the part of `path` before the suffix `tail`, if that part is not empty.
fn before_suffix<'p>(path: &'p str, tail: &str) -> Option<&'p str> {
    let path = path.strip_suffix('/').unwrap_or(path);
    path.strip_suffix(tail).filter(|middle| !middle.is_empty())
}

/// Returns the first segment, and the text after the first slash if there is one.
fn split_first_segment(text: &str) -> (&str, Option<&str>) {
    // Segments are short, so a plain loop is faster than `split_once`.
    match text.bytes().position(|byte| byte == b'/').and_then(|end| text.split_at_checked(end)) {
        Some((head, tail)) => (head, tail.get(1..)),
        None => (text, None),
    }
}

#[cfg(test)]
mod tests;
