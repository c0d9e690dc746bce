//! The mount under a health check: reads its endpoints once, and collects the findings.

use std::{cell::RefCell, collections::HashMap, rc::Rc};

use client::{ApiRequest, Reason, Reply, StatusCode};
use serde_json::Value;
use terminal::{Failure, Outcome};

use crate::session::Session;

/// Severity of a finding. From `Informational` on, the number is also the exit code.
#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Status {
    NotApplicable = 0,
    Ok = 1,
    Informational = 2,
    Warning = 3,
    Critical = 4,
    InvalidVersion = 5,
    InsufficientPermissions = 6,
}

impl Status {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::NotApplicable => "not_applicable",
            Self::Ok => "ok",
            Self::Informational => "informational",
            Self::Warning => "warning",
            Self::Critical => "critical",
            Self::InvalidVersion => "invalid_version",
            Self::InsufficientPermissions => "insufficient_permissions",
        }
    }
}

/// One result of a check.
pub(super) struct Finding {
    pub(super) status: Status,
    pub(super) endpoint: String,
    pub(super) message: String,
}

/// Reason why a check ends early.
pub(super) enum Stop {
    /// An endpoint is forbidden or missing. The other checks still run.
    Unreadable(Finding),
    /// No check can run.
    Failed(Failure),
}

pub(super) type Checked<T = ()> = Result<T, Stop>;

/// The PKI mount that the checks examine.
pub(super) struct Mount<'a> {
    session: &'a Session,
    path: &'a str,
    /// The data of the responses, by their paths.
    cache: RefCell<HashMap<String, Rc<Value>>>,
    /// The findings of the running check.
    findings: RefCell<Vec<Finding>>,
}

impl<'a> Mount<'a> {
    pub(super) fn new(session: &'a Session, path: &'a str) -> Self {
        Self { session, path, cache: RefCell::default(), findings: RefCell::default() }
    }

    /// Returns the API path of an endpoint. `tune` stands for the settings of the mount.
    fn path_of(&self, endpoint: &str) -> String {
        match endpoint {
            "tune" => format!("sys/mounts/{}/tune", self.path),
            _ => format!("{}/{endpoint}", self.path),
        }
    }

    /// Returns the data of an endpoint, or null if it has none.
    pub(super) fn read(&self, endpoint: &str) -> Checked<Rc<Value>> {
        self.fetch(&ApiRequest::get(self.path_of(endpoint)), "read")
    }

    /// Returns the data of a listing, or null if it is empty.
    pub(super) fn list(&self, endpoint: &str) -> Checked<Rc<Value>> {
        self.fetch(&ApiRequest::list(self.path_of(endpoint)), "list")
    }

    /// Sends a request, unless its response is cached. `capability` names what a policy must allow,
    /// for the finding after a denial.
    fn fetch(&self, request: &ApiRequest, capability: &str) -> Checked<Rc<Value>> {
        let path = &request.path;
        if let Some(data) = self.cache.borrow().get(path) {
            return Ok(Rc::clone(data));
        }

        let unreadable = |status, message: String| {
            Err(Stop::Unreadable(Finding { status, endpoint: format!("/{path}"), message }))
        };
        let data = match self.session.send(request).map_err(Stop::Failed)?.and_then(Reply::check) {
            Ok(reply) => reply.data().cloned().unwrap_or_default(),
            Err(error) if error.status() == Some(StatusCode::FORBIDDEN) => {
                let message =
                    format!("The check is incomplete; it needs {capability} on this path.");
                return unreadable(Status::InsufficientPermissions, message);
            }
            Err(error) if error.reason() == Reason::UnsupportedPath => {
                let message =
                    "The server lacks this endpoint; check that the mount has the type pki.";
                return unreadable(Status::InvalidVersion, message.to_owned());
            }
            Err(error)
                if error.status() == Some(StatusCode::NOT_FOUND) && error.errors().is_empty() =>
            {
                Value::Null
            }
            Err(error) => {
                return Err(Stop::Failed(Failure::request("Error checking the mount", &error)));
            }
        };

        let data = Rc::new(data);
        self.cache.borrow_mut().insert(path.clone(), Rc::clone(&data));
        Ok(data)
    }

    /// Returns what could be read. An unreadable endpoint becomes a finding, and the check continues.
    pub(super) fn optional<T>(&self, read: Checked<T>) -> Checked<Option<T>> {
        match read {
            Err(Stop::Unreadable(finding)) => {
                self.findings.borrow_mut().push(finding);
                Ok(None)
            }
            other => other.map(Some),
        }
    }

    /// Adds a finding to those of the running check.
    pub(super) fn report(&self, status: Status, endpoint: &str, message: impl Into<String>) {
        let endpoint = format!("/{}", self.path_of(endpoint));
        self.findings.borrow_mut().push(Finding { status, endpoint, message: message.into() });
    }

    /// Reports `ok` if the running check has found nothing.
    pub(super) fn otherwise_ok(&self, endpoint: &str, message: &str) {
        if self.findings.borrow().is_empty() {
            self.report(Status::Ok, endpoint, message);
        }
    }

    /// Returns the findings of the check that has just ended with `result`.
    pub(super) fn findings_of(&self, result: Checked) -> Outcome<Vec<Finding>> {
        match self.optional(result) {
            Err(Stop::Failed(failure)) => Err(failure),
            _ => Ok(self.findings.take()),
        }
    }
}

/// Reports whether a member of an object is `true`.
pub(super) fn is_set(data: &Value, name: &str) -> bool {
    data.get(name) == Some(&Value::Bool(true))
}
