//! Remembers the credentials that a KMS has rejected, so that no check or reload locks an HSM.

use std::{path::Path, sync::Arc, time::SystemTime};

use parking_lot::Mutex;
use plugin_api::{Error, ErrorKind, Result, Seal};

use crate::{SandboxGrant, runtime::source::Source};

/// Maximum number of rejected logins that the server remembers.
const REJECTIONS_MAX: usize = 32;

/// Identifies the credentials with which a seal was opened.
#[derive(Clone, PartialEq)]
pub(super) struct Login {
    pub(super) source: Source,
    /// The value of a plugin's setting such as `pin` or `user_pin_file`, for each that it has.
    pub(super) pins: Vec<String>,
    /// Modification times of the files that the PINs name, or without a PIN, that any setting names.
    files: Vec<SystemTime>,
}

type OpenResult = Result<Arc<dyn Seal>>;

/// The rejected logins, each with the result of its `open`. That result stands in for further
/// attempts: a new instance would try the PIN again, and an HSM locks itself after a few wrong PINs.
#[derive(Default)]
pub(crate) struct Rejections {
    logins: Mutex<Vec<(Login, OpenResult)>>,
    /// The logins that have had their second attempt.
    retried: Mutex<Vec<Login>>,
}

/// Reports whether a setting is a PIN. A pinned certificate is none, but a smart card has one.
pub(super) fn is_pin(name: &str) -> bool {
    let has = |word: &str| name.split('_').any(|it| it == word);
    let is_pinning =
        ["tls", "cert", "sha256"].into_iter().any(has) && !has("key") && !has("client");
    has("pin") && !is_pinning
}

impl Login {
    pub(super) fn new(source: Source) -> Self {
        let settings = source.settings.clone().into_values();
        let pins = settings.iter().filter(|(name, _)| source.plugin.is_some() && is_pin(name));
        let pins: Vec<_> = pins.map(|(_, value)| value.clone()).collect();

        let mut paths = Vec::new();
        for value in settings.values().filter(|it| pins.is_empty() || pins.contains(it)) {
            let path = value.trim_start_matches("file://");
            paths.push(Path::new(path).to_owned());
            for grant in source.plugin.iter().flat_map(|(spec, _)| &spec.grants) {
                if let SandboxGrant::Dir { name, path: folder, .. } = grant {
                    let inside = Path::new(path.trim_start_matches('/'))
                        .strip_prefix(name.trim_start_matches('/'));
                    paths.extend(inside.map(|inside| folder.join(inside)));
                }
            }
        }

        let files = paths.iter().flat_map(std::fs::metadata).filter(|it| it.is_file());
        let files = files.flat_map(|it| it.modified()).collect();
        Self { source, pins, files }
    }
}

impl Rejections {
    pub(in crate::runtime) fn would_repeat_pin(&self, source: Source) -> bool {
        let new = Login::new(source);
        let has_same_pin =
            |(old, _): &(Login, OpenResult)| old.pins == new.pins && old.files == new.files;
        !new.pins.is_empty()
            && self.find(&new).is_none()
            && self.logins.lock().iter().any(has_same_pin)
    }

    /// Gives a rejected login a second attempt. It gets no third, because log rotation sends SIGHUP.
    pub(in crate::runtime) fn allow_retry(&self, source: Source) {
        let login = Login::new(source);
        let mut retried = self.retried.lock();
        if retried.contains(&login) || self.find(&login).is_none() {
            return;
        }

        self.logins.lock().retain(|(known, _)| *known != login);
        retried.insert(0, login);
        retried.truncate(REJECTIONS_MAX);
    }

    pub(super) fn find(&self, login: &Login) -> Option<OpenResult> {
        let logins = self.logins.lock();
        logins.iter().find(|(known, _)| known == login).map(|(_, opened)| opened.clone())
    }

    pub(super) fn add(&self, login: &Login, opened: OpenResult) {
        let mut all = self.logins.lock();
        all.retain(|(known, _)| known != login);
        all.insert(0, (login.clone(), opened));
        all.truncate(REJECTIONS_MAX);
    }

    /// Drops the rejected instances of a provider. Their logins stay rejected.
    pub(super) fn close(&self, label: &str) {
        let message = "the credentials were rejected; change the stanza, or a file that it names";
        for (_, opened) in self.logins.lock().iter_mut().filter(|(it, _)| it.source.label == label)
        {
            *opened = Err(Error::new(ErrorKind::Unauthenticated, message));
        }
    }

    /// Forgets the rejection of an instance, because a call of it has succeeded.
    pub(super) fn accept(&self, seal: &Arc<dyn Seal>) {
        self.logins
            .lock()
            .retain(|(_, opened)| !opened.as_ref().is_ok_and(|it| Arc::ptr_eq(it, seal)));
    }
}
