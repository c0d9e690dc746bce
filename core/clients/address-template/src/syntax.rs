//! Splits a template into plain text and pipelines of calls.

use patterns::Scanner;

/// A part of a template.
pub(crate) enum Part<'a> {
    Text(&'a str),
    /// The calls between `{{` and `}}`. Each call gets the result of the previous one.
    Pipeline(Vec<Call<'a>>),
}

/// The call of a function.
pub(crate) struct Call<'a> {
    pub(crate) function: &'a str,
    /// Strings without their quotes, and numbers.
    pub(crate) arguments: Vec<String>,
}

pub(crate) fn parse(text: &str) -> Result<Vec<Part<'_>>, String> {
    let mut scanner = Scanner::new(text);
    let mut parts = Vec::new();

    while let Some(before) = scanner.open_action() {
        parts.extend([Part::Text(before), Part::Pipeline(pipeline(&mut scanner)?)]);
    }
    parts.push(Part::Text(scanner.rest()));
    Ok(parts)
}

/// Reads calls up to `}}`.
fn pipeline<'a>(scanner: &mut Scanner<'a>) -> Result<Vec<Call<'a>>, String> {
    let mut calls = Vec::new();
    loop {
        let mut call = Call { function: word(scanner)?, arguments: Vec::new() };
        while !scanner.symbol("|") {
            if scanner.close_action() {
                calls.push(call);
                return Ok(calls);
            }
            call.arguments.push(argument(scanner)?);
        }
        calls.push(call);
    }
}

/// Reads the name of a function, or an argument without quotes.
fn word<'a>(scanner: &mut Scanner<'a>) -> Result<&'a str, String> {
    let word = scanner.word(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
    match (word, scanner.rest().chars().next()) {
        ("", None) => Err("the closing }} is missing".to_owned()),
        ("", Some(found)) => Err(format!(
            "\"{found}\" is not expected here; write functions with their arguments, and | between \
             them"
        )),
        (word, _) => Ok(word),
    }
}

/// Reads a quoted string or an integer.
fn argument(scanner: &mut Scanner<'_>) -> Result<String, String> {
    if let Some(value) = scanner.string()? {
        return Ok(value);
    }
    let word = word(scanner)?;
    match word.parse::<i64>() {
        Ok(_) => Ok(word.to_owned()),
        Err(_) => Err(format!("the argument {word} needs quotes: \"{word}\"")),
    }
}
