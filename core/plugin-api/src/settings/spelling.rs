//! Finds the known name that a misspelled name resembles most.

/// Maximum length of a name for which a similar one is searched, in bytes.
const NAME_BYTES_MAX: usize = 128;
/// Maximum number of typing errors in a name.
const ERRORS_MAX: usize = 3;

/// Returns the name in `known` that resembles `name` most, or `None` if all are too different.
///
/// Two names resemble each other if they differ by a few typing errors, or if one lacks the first
/// or last word of the other, as in `ca_file` and `tls_ca_file`. Case does not count.
pub fn nearest<'k>(name: &str, known: impl IntoIterator<Item = &'k str>) -> Option<&'k str> {
    if name.len() > NAME_BYTES_MAX {
        return None;
    }
    let plain = name.to_ascii_lowercase().replace('-', "_");
    // One typing error is allowed for every four characters.
    let allowed = (plain.len() / 4).clamp(1, ERRORS_MAX);
    let rated = known.into_iter().filter(|known| *known != name).filter_map(|known| {
        let errors = distance(plain.as_bytes(), known.as_bytes());
        let is_near = errors <= allowed || lacks_word(&plain, known) || lacks_word(known, &plain);
        is_near.then_some((errors, known))
    });
    rated.min().map(|(_, known)| known)
}

/// Returns the end of a warning about the unknown `name`, which resembles `meant`.
#[doc(hidden)]
pub fn suggestion(name: &str, meant: &str) -> String {
    let cause = if name.eq_ignore_ascii_case(meant) { "keys are case-sensitive; " } else { "" };
    format!("{cause}did you mean \"{meant}\"?")
}

/// Reports whether `short` is `long` without its first or last word.
fn lacks_word(short: &str, long: &str) -> bool {
    long.split_once('_').is_some_and(|(_, rest)| rest == short)
        || long.rsplit_once('_').is_some_and(|(rest, _)| rest == short)
}

/// Returns the number of insertions, deletions, replacements and swaps of two neighbours that turn
/// one text into the other (the optimal string alignment distance).
fn distance(one: &[u8], other: &[u8]) -> usize {
    // The last two rows of the table of distances between the beginnings of both texts.
    let mut older: Vec<usize> = Vec::new();
    let mut above: Vec<usize> = (0..=other.len()).collect();

    for (i, a) in one.iter().enumerate() {
        let mut left = i + 1;
        let mut row = vec![left];
        // A cell is the cheapest of three edits: an insertion after the cell to its left, a
        // deletion after the cell above, or a replacement after the diagonal cell.
        let corners = above.iter().zip(above.iter().skip(1));
        for (j, (b, (diagonal, up))) in other.iter().zip(corners).enumerate() {
            left = (left + 1).min(up + 1).min(diagonal + usize::from(a != b));

            // A swap of two neighbours counts as one edit.
            if let (Some(i), Some(j)) = (i.checked_sub(1), j.checked_sub(1))
                && one.get(i) == Some(b)
                && other.get(j) == Some(a)
                && let Some(before) = older.get(j)
            {
                left = left.min(before + 1);
            }
            row.push(left);
        }
        older = std::mem::replace(&mut above, row);
    }
    above.last().copied().unwrap_or_default()
}
