//! Comparison of paths and rules without regard to case.

/// Reports whether [`fold`] may change a text.
pub(super) fn may_have_capitals(text: &str) -> bool {
    text.bytes().any(|byte| !byte.is_ascii() || byte.is_ascii_uppercase())
}

/// Converts a path or a pattern to lower case, except for its first `kept` segments.
pub(super) fn fold(path: &str, kept: usize) -> String {
    let mut segments = path.split_inclusive('/');
    let mut folded: String = segments.by_ref().take(kept).collect();
    folded.extend(segments.flat_map(letters));
    folded
}

/// Reports whether a pattern may match a path if case is ignored. This is a quick first test:
/// `false` is certain, but `true` is not.
pub(super) fn may_match(pattern: &str, path: &str) -> bool {
    let mut pairs = pattern.split('/').zip(path.split('/'));
    pairs.all(|(own, sent)| {
        own == sent || own == "+" || own.ends_with('*') || letters(own).eq(letters(sent))
    })
}

/// Returns the letters of a text in lower case. The capital sigma has two forms in lower case, `σ`
/// and `ς`, so both become `σ`.
fn letters(text: &str) -> impl Iterator<Item = char> {
    text.chars().flat_map(char::to_lowercase).map(|letter| if letter == 'ς' { 'σ' } else { letter })
}
