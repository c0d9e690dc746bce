//! Turns the messages of checks and errors into sentences for the operator.

/// Returns a message as a sentence, with a capital letter and a full stop. A message that begins
/// with a path, an address or the name of a setting keeps its first letter.
pub(super) fn sentence(message: &str) -> String {
    let first_word = message.split(' ').next().unwrap_or_default();
    let mut letters = message.trim_end_matches('.').chars();
    let first = match first_word.chars().all(|letter| letter.is_ascii_alphabetic()) {
        true => letters.next().map(|letter| letter.to_ascii_uppercase()),
        false => None,
    };
    first.into_iter().chain(letters).chain(['.']).collect()
}
