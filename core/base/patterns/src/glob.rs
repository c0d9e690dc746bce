//! The glob with which roles allow names. The paths of policies have other rules.

/// Reports whether a text matches a pattern in which each `*` stands for any text, even an empty one.
pub fn glob(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == text };
    let (middle, end) = rest.rsplit_once('*').unwrap_or(("", rest));
    let inner = text.strip_prefix(start).and_then(|text| text.strip_suffix(end));
    // The parts between the stars must occur in order. Taking the first occurrence of each leaves
    // the most text for the later parts.
    let find_parts = |inner| {
        middle.split('*').try_fold(inner, |rest: &str, part| Some(rest.split_once(part)?.1))
    };
    inner.and_then(find_parts).is_some()
}

#[cfg(test)]
mod tests {
    use super::glob;

    /// Tries each length for each `*`.
    fn by_definition(pattern: &[char], text: &[char]) -> bool {
        match pattern {
            [] => text.is_empty(),
            ['*', rest @ ..] => (0..=text.len()).any(|taken| by_definition(rest, &text[taken..])),
            [first, rest @ ..] => text.first() == Some(first) && by_definition(rest, &text[1..]),
        }
    }

    proptest::proptest! {
        #![proptest_config(proptest::test_runner::Config::with_cases(20_000))]

        #[test]
        fn agrees_with_the_definition(pattern in "[aé*]{0,6}", text in "[aé*]{0,6}") {
            let [letters, of_text] = [&pattern, &text].map(|it| Vec::from_iter(it.chars()));
            assert_eq!(glob(&pattern, &text), by_definition(&letters, &of_text));
        }
    }
}
