//! The names of dynamic users, from a template in the notation of Go.
//!
//! A template has text, pipelines of functions, and `if` with `else`. It has no variables or loops.
//!
//! The crate `gtmpl` is not used, because it has had no release since 2021.

mod functions;

use jiff::Timestamp;
use patterns::Scanner;

const TEMPLATE_BYTES_MAX: usize = 4096;
/// Maximum length of a user name, and of each value in a template.
pub const NAME_BYTES_MAX: usize = 1024;
/// Maximum number of parentheses inside each other.
const DEPTH_MAX: usize = 16;

/// The result of a template. An error is a sentence for the operator.
pub type Evaluated<T> = Result<T, String>;

/// The values that a template can use.
#[derive(Clone, Copy)]
pub struct Inputs<'a> {
    /// Names of the fields, such as `.RoleName`, with their values.
    pub fields: &'a [(&'a str, &'a str)],
    /// Time for functions such as `unix_time`.
    pub now: Timestamp,
}

/// Reads a template and evaluates it in one pass. All values are texts, and an empty text is false.
struct Evaluator<'a> {
    scanner: Scanner<'a>,
    inputs: Inputs<'a>,
}

/// An open `if`.
struct Condition {
    /// Whether the current branch is the one whose text goes into the name.
    is_active: bool,
    /// Whether an earlier branch was active.
    is_done: bool,
}

impl<'a> Evaluator<'a> {
    /// Evaluates what follows `{{`, and returns its text.
    fn action(&mut self, conditions: &mut Vec<Condition>) -> Evaluated<String> {
        if self.keyword("if") {
            let is_active = !self.pipeline(0)?.is_empty();
            conditions.push(Condition { is_active, is_done: false });
        } else if self.keyword("else") {
            let is_true = !self.keyword("if") || !self.pipeline(0)?.is_empty();
            let condition = conditions.last_mut().ok_or("else has no if")?;
            condition.is_done |= condition.is_active;
            condition.is_active = is_true && !condition.is_done;
        } else if self.keyword("end") {
            conditions.pop().ok_or("end has no if")?;
        } else {
            return self.pipeline(0);
        }
        Ok(String::new())
    }

    /// Evaluates commands with `|` between them. Each result is the last argument of the next
    /// command. `depth` is the number of enclosing parentheses.
    fn pipeline(&mut self, depth: usize) -> Evaluated<String> {
        let mut piped = None;
        loop {
            let value = match self.operand(depth)? {
                Some(value) if piped.is_none() => value,
                Some(_) => return Err("a function must follow |".to_owned()),
                None => self.function_call(depth, piped)?,
            };
            if !self.scanner.symbol("|") {
                return Ok(value);
            }
            piped = Some(value);
        }
    }

    /// Evaluates a function with its arguments. `piped` becomes the last argument.
    fn function_call(&mut self, depth: usize, piped: Option<String>) -> Evaluated<String> {
        let function = self.word()?;

        let mut arguments = Vec::new();
        while !self.scanner.rest().trim_start().starts_with(['|', ')', '}', '-']) {
            arguments.push(match self.operand(depth)? {
                Some(value) => value,
                None => functions::call(self.word()?, &[], self.inputs.now)?,
            });
        }
        arguments.extend(piped);

        functions::call(function, &arguments, self.inputs.now)
    }

    /// Evaluates a string, a number, a field or parentheses. Returns `None` if none of these
    /// follows, as at the name of a function.
    fn operand(&mut self, depth: usize) -> Evaluated<Option<String>> {
        if depth < DEPTH_MAX && self.scanner.symbol("(") {
            let value = self.pipeline(depth + 1)?;
            return if self.scanner.symbol(")") {
                Ok(Some(value))
            } else {
                Err("a ) is missing".into())
            };
        }

        if let Some(value) = self.scanner.string()? {
            return Ok(Some(value));
        }

        if !self.scanner.rest().starts_with(|it: char| it == '.' || it.is_ascii_digit()) {
            return Ok(None);
        }
        Ok(Some(match self.word()? {
            number if !number.starts_with('.') => number.to_owned(),
            name => self.field(name)?,
        }))
    }

    fn field(&self, name: &str) -> Evaluated<String> {
        let fields = self.inputs.fields;
        let found = fields.iter().find(|(known, _)| *known == name);
        found.map(|(_, value)| (*value).to_owned()).ok_or_else(|| {
            let names: Vec<&str> = fields.iter().map(|(name, _)| *name).collect();
            format!("the only fields are {}", names.join(" and "))
        })
    }

    fn word(&mut self) -> Evaluated<&'a str> {
        let word = Some(self.scanner.word(is_word)).filter(|word| !word.is_empty());
        word.ok_or_else(|| "an action is incomplete, or uses a variable or a comment".to_owned())
    }

    /// Consumes `keyword` if it follows as a whole word, and reports whether it did.
    fn keyword(&mut self, keyword: &str) -> bool {
        let rest = self.scanner.rest().trim_start().strip_prefix(keyword);
        rest.is_some_and(|rest| !rest.starts_with(is_word)) && self.scanner.symbol(keyword)
    }
}

/// Returns a new user name.
pub fn generate<'a>(template: &'a str, inputs: Inputs<'a>) -> Evaluated<String> {
    if template.len() > TEMPLATE_BYTES_MAX {
        return Err(format!("a template has at most {TEMPLATE_BYTES_MAX} bytes"));
    }

    let mut evaluator = Evaluator { scanner: Scanner::new(template), inputs };
    let mut name = String::new();
    let mut conditions = Vec::<Condition>::new();
    while let Some(text) = evaluator.scanner.open_action() {
        let is_active = conditions.iter().all(|condition| condition.is_active);
        let value = evaluator.action(&mut conditions)?;
        // A name that is already too long stops growing. The check at the end rejects it.
        if is_active && name.len() <= NAME_BYTES_MAX {
            name.extend([text, &value]);
        }
        if !evaluator.scanner.close_action() {
            return Err("a }} is missing".to_owned());
        }
    }

    if !conditions.is_empty() {
        return Err("an if has no end".to_owned());
    }
    name.push_str(evaluator.scanner.rest());
    check(&name).map(|()| name)
}

/// Checks the length and the characters of a user name.
pub fn check(name: &str) -> Evaluated<()> {
    match (1..=NAME_BYTES_MAX).contains(&name.len()) && !name.contains(char::is_control) {
        true => Ok(()),
        false => Err(format!("a name has 1 to {NAME_BYTES_MAX} bytes, and no control character")),
    }
}

fn is_word(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || matches!(letter, '_' | '.')
}
