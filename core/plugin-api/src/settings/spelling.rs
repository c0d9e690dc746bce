//! Finds the known name that a misspelled name resembles most.

/// Maximum length of a name for which a similar one is searched, in bytes.
const NAME_BYTES_MAX: usize = 128;
/// Maximum number of typing errors in a name.
const ERRORS_MAX: usize = 3;

/// Returns the name in `known` that resembles `name` most, or `None` if all are too different.
///
/// Two names resemble each other if they differ by a few typing errors, or if one lacks the first
/// or last word of the other, as in `ca_file` and `tls_ca_file`. Case does not count. If no name
/// is that near, a longer name with all words of `name` counts too.
pub fn nearest<'k>(name: &str, known: impl IntoIterator<Item = &'k str>) -> Option<&'k str> {
    if name.len() > NAME_BYTES_MAX {
        return None;
    }
    let plain = name.to_ascii_lowercase().replace('-', "_");
    // One typing error is allowed for every four characters.
    let allowed = (plain.len() / 4).clamp(1, ERRORS_MAX);
    let rated = known.into_iter().filter(|known| *known != name).filter_map(|known| {
        // This distance counts a swap of two neighbours as one error.
        let errors = strsim::osa_distance(&plain, known);
        let is_near = errors <= allowed || is_variant(&plain, known) || is_variant(known, &plain);
        (is_near || is_shortened(&plain, known)).then_some((!is_near, errors, known))
    });
    rated.min().map(|(.., known)| known)
}

/// Reports whether `short` consists of several words of `long`, in the same order. A long name is
/// easy to shorten, as in `tls_require_client_cert`.
fn is_shortened(short: &str, long: &str) -> bool {
    let mut words = long.split('_');
    short.contains('_') && short.split('_').all(|wanted| words.any(|word| word == wanted))
}

/// Reports whether `short` is `long` without its first or last word, or its singular in `y`.
fn is_variant(short: &str, long: &str) -> bool {
    short.strip_suffix('y').is_some_and(|stem| long.strip_suffix("ies") == Some(stem))
        || long.split_once('_').is_some_and(|(_, rest)| rest == short)
        || long.rsplit_once('_').is_some_and(|(rest, _)| rest == short)
}
