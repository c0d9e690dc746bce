//! Reads an answer file, in HCL or JSON.

use std::collections::BTreeMap;

use hcl::{Body, Item, Value};
use terminal::{Failure, FlagType, Outcome, durations, pairs};

use super::{
    answer_value::{AnswerValue, GivenAnswer},
    plan::Settings,
    questions::{self, Question},
};

/// Returns the answers in a file, by the name of their flag.
///
/// Unlike in a configuration, an unknown or repeated key is an error: a cluster that was created
/// with a default instead of the intended answer is hard to change.
pub(super) fn read(path: &str) -> Outcome<BTreeMap<&'static str, GivenAnswer>> {
    let text =
        pairs::read_file(path).map_err(|problem| Failure::Local(format!("-answers: {problem}")))?;
    let body = hcl::parse(&hcl::text::with_line_feeds(&text)).map_err(|error| {
        Failure::Local(format!("{path}:{}: {}; write HCL or JSON", error.at, error.cause))
    })?;

    let mut answers = BTreeMap::new();
    for item in &body.items {
        let origin = format!("{path}:{}: {}", item.at.line, item.key.escape_debug());
        let refuse = |problem: String| Failure::Local(format!("{origin}: {problem}"));
        let question = find(&item.key).map_err(refuse)?;
        let value = value(question, item).map_err(refuse)?;
        if answers.contains_key(question.flag) {
            return Err(refuse("the key occurs twice; remove one of them".to_owned()));
        }
        answers.insert(question.flag, GivenAnswer { value, origin });
    }
    Ok(answers)
}

/// Returns the question with this key. The error names the nearest key.
fn find(key: &str) -> Result<&'static Question, String> {
    if let Some(question) = questions::ALL.iter().find(|question| question.key() == key) {
        return Ok(question);
    }
    let keys: Vec<String> = questions::ALL.iter().map(|question| question.key()).collect();
    Err(match hcl::nearest(key, keys.iter().map(String::as_str)) {
        Some(nearest) => format!("the key is unknown; did you mean {nearest}?"),
        None => "the key is unknown; \"strongroom operator setup -h\" lists all answers".to_owned(),
    })
}

/// Converts an item of the file to the type of value that its question takes.
fn value(question: &Question, item: &Item) -> Result<AnswerValue, String> {
    if !item.labels.is_empty() {
        return Err(format!("must have no label; write {} = …", item.key));
    }

    let wrong = |expected: &str| format!("must be {expected}, not {}", item.value.kind());
    match (question.kind, &item.value) {
        (FlagType::Pairs, Value::Object(body)) => settings(body).map(AnswerValue::Map),
        (FlagType::Pairs, _) => Err(wrong("an object such as { name = \"value\" }")),
        (FlagType::List, value) => {
            let text = joined(value).ok_or_else(|| wrong("a list of strings"))?;
            let elements = text.split(',').map(str::trim).filter(|element| !element.is_empty());
            Ok(AnswerValue::List(elements.map(str::to_owned).collect()))
        }
        (kind, value) => {
            let text = value.scalar().ok_or_else(|| wrong("a single value"))?;
            check_scalar(kind, text.trim())?;
            Ok(AnswerValue::Text(text.to_owned()))
        }
    }
}

/// Fails if a boolean or a time has another form.
fn check_scalar(kind: FlagType, text: &str) -> Result<(), String> {
    let expected = match kind {
        FlagType::Bool if hcl::units::boolean(text).is_none() => "true or false",
        FlagType::Ttl if durations::parse(text).is_none() => "a time such as 90s",
        _ => return Ok(()),
    };
    Err(format!("must be {expected}"))
}

/// Converts an object to settings. The elements of a list are joined with commas.
fn settings(body: &Body) -> Result<Settings, String> {
    let mut settings = Settings::new();
    for item in &body.items {
        let key = item.key.escape_debug();
        let text = joined(&item.value)
            .ok_or_else(|| format!("{key} must be a string or a list of strings"))?;
        if settings.insert(item.key.clone(), text).is_some() {
            return Err(format!("{key} occurs twice; remove one of them"));
        }
    }
    Ok(settings)
}

/// Returns a single value, or the elements of a list with commas between them.
fn joined(value: &Value) -> Option<String> {
    match value {
        Value::List(values) => {
            Some(values.iter().map(Value::scalar).collect::<Option<Vec<_>>>()?.join(","))
        }
        other => other.scalar().map(str::to_owned),
    }
}
