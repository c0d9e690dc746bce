//! The warnings of a response.
//!
//! Clients rely on status 204 for a response without a body, so its warnings are in a header.

use std::cell::Cell;

use crate::{Memo, Reason, Response};

/// Header with the warnings of a response without a body.
pub const WARNING_HEADER: &str = "X-Strongroom-Warning";

/// Maximum length of the header's value, in bytes. Proxies refuse large headers.
const HEADER_BYTES_MAX: usize = 1500;
/// Maximum number of warnings whose codes fit into a header.
const CODES_MAX: usize = 64;

/// A warning for the client. Its text must contain no secret, because proxies may log headers.
///
/// A plain text converts to a warning that never changes the status of its response.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Warning {
    text: String,
    reason: Reason,
    place: Place,
}

/// The part of an HTTP response that carries a warning.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Place {
    Header,
    Body,
}

impl Warning {
    /// Creates a warning that gives an empty response a body, and thus status 200. Use it only where
    /// clients expect that status.
    pub fn in_body(warning: impl Into<Self>) -> Self {
        Self { place: Place::Body, ..warning.into() }
    }

    /// Sets the stable code by which programs recognize the warning in a body.
    #[must_use]
    pub fn with_reason(self, reason: Reason) -> Self {
        Self { reason, ..self }
    }
}

impl<T: Into<String>> From<T> for Warning {
    fn from(text: T) -> Self {
        Self { text: text.into(), reason: Reason::Other, place: Place::Header }
    }
}

/// The warnings of a response, in the order in which [`Response::warn`] has added them.
#[derive(Clone, Debug, Default)]
pub struct Warnings(Vec<Warning>);

impl Warnings {
    /// Rebuilds the warnings of a stored response, a plugin or another cluster. The arguments have
    /// the form of [`body`](Self::body), [`codes`](Self::codes) and [`header`](Self::header).
    pub fn received(body: Vec<String>, codes: Option<&str>, header: Option<String>) -> Self {
        let mut warnings = Vec::from_iter(header.map(Warning::from));
        for (position, text) in body.into_iter().enumerate() {
            let reason = Reason::of_warning(codes, position, &text);
            warnings.push(Warning::in_body(text).with_reason(reason));
        }
        Self(warnings)
    }

    /// Reports whether there is no warning, in the body or in the header.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Reports whether a warning is in the body.
    pub fn has_body(&self) -> bool {
        self.at(Place::Body).next().is_some()
    }

    /// Returns the member `warnings` of the body.
    pub fn body(&self) -> Vec<&str> {
        self.at(Place::Body).map(|it| it.text.as_str()).collect()
    }

    /// Returns the codes of the warnings in the body, as the value of their header. Returns `None`
    /// if there are no such warnings, or too many for a header.
    pub fn codes(&self) -> Option<String> {
        let names = Vec::from_iter(self.at(Place::Body).map(|it| it.reason.name()));
        (1..=CODES_MAX).contains(&names.len()).then(|| names.join(","))
    }

    /// Returns the value of [`WARNING_HEADER`].
    pub fn header(&self) -> Option<String> {
        let mut value = String::new();
        for warning in self.at(Place::Header) {
            if !value.is_empty() {
                value.push_str(if value.ends_with('.') { " " } else { ". " });
            }

            for c in warning.text.chars().take(HEADER_BYTES_MAX + 1) {
                // A header can contain only printable ASCII.
                match c {
                    ' '..='~' => value.push(c),
                    _ => value.extend(c.escape_default()),
                }
            }

            if value.len() > HEADER_BYTES_MAX {
                value.truncate(HEADER_BYTES_MAX);
                return Some(value + "...");
            }
        }
        (!value.is_empty()).then_some(value)
    }

    /// Returns the text of the first warning with this code.
    pub fn find(&self, reason: Reason) -> Option<&str> {
        self.0.iter().find(|it| it.reason == reason).map(|it| it.text.as_str())
    }

    /// Removes and returns the warnings in the body.
    pub fn take_body(&mut self) -> Vec<Warning> {
        self.0.extract_if(.., |it| it.place == Place::Body).collect()
    }

    /// Removes and returns the warnings in the header.
    pub fn take_header(&mut self) -> Vec<Warning> {
        self.0.extract_if(.., |it| it.place == Place::Header).collect()
    }

    fn at(&self, place: Place) -> impl Iterator<Item = &Warning> {
        self.0.iter().filter(move |it| it.place == place)
    }
}

impl Response {
    /// Adds a warning. It goes into the body if the response has one by now, so set the data first.
    pub fn warn(&mut self, warning: impl Into<Warning>) {
        let mut warning = warning.into();
        if !self.is_empty() {
            warning.place = Place::Body;
        }
        self.warnings.0.push(warning);
    }

    /// [Adds](Self::warn) each of the warnings.
    pub fn warn_all(&mut self, warnings: impl IntoIterator<Item: Into<Warning>>) {
        for warning in warnings {
            self.warn(warning);
        }
    }
}

tokio::task_local! {
    /// Set while a request runs the task that it waits for.
    static TASK_WARNING: Cell<Option<Warning>>;
}

/// Passes a warning from a backend's task to the request that waits for the task, if there is one.
/// A later warning replaces an earlier one.
pub fn warn_from_task(warning: impl Into<Warning>) {
    let _ = TASK_WARNING.try_with(|slot| slot.set(Some(warning.into())));
}

impl Memo {
    /// Runs the task that a request waits for, and keeps its [warning](warn_from_task) until the
    /// final response exists.
    pub async fn run_task<T>(&self, task: impl Future<Output = T>) -> T {
        let noted = async { (task.await, TASK_WARNING.with(Cell::take)) };
        let (result, warning) = TASK_WARNING.scope(Cell::new(None), noted).await;
        if let Some(warning) = warning {
            // The key `()` is enough, because the memo also finds an entry by the type of its
            // value.
            self.insert((), warning);
        }
        result
    }

    /// Returns the warning that [`run_task`](Self::run_task) has kept.
    pub fn task_warning(&self) -> Option<Warning> {
        self.get(&())
    }
}
