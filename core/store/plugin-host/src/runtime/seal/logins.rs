//! Remembers the credentials that a KMS has rejected, so that no health check or reload locks an
//! HSM.
//!
//! A *PIN* here is any setting whose wrong value can lock the service after a few logins. A
//! [`Login`] identifies one set of credentials. It changes with the stanza, and when a credential
//! file is written, so either gives the operator a new attempt.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::SystemTime,
};

use parking_lot::Mutex;
use plugin_api::{Declaration, Error, ErrorKind, Result, Seal};

use crate::{SandboxGrant, quiet, runtime::source::Source};

/// Maximum number of rejected logins that the server remembers.
const REJECTIONS_MAX: usize = 32;
/// End of the error that the server returns instead of calling a provider with rejected
/// credentials.
const STOPPED: &str = "; the server has stopped using these credentials";

/// Identifies the credentials with which a seal was opened.
#[derive(Clone, PartialEq)]
pub(super) struct Login {
    pub(super) source: Source,
    /// The values of the settings that are PINs.
    pins: Vec<String>,
    /// Modification times of the files that the PINs name. If there is no PIN, the files of all
    /// settings count.
    files: Vec<SystemTime>,
}

/// The result of opening a seal.
type OpenResult = Result<Arc<dyn Seal>>;

/// The rejected logins, each with the result that is returned instead of opening the seal again.
///
/// The result is an error if the server has stopped using the login, or has dropped its instance.
/// Otherwise it is the instance that was already open. A new instance would log in again, and could
/// lock an HSM.
#[derive(Default)]
pub(crate) struct Rejections {
    logins: Mutex<Vec<(Login, OpenResult)>>,
    /// The logins that have had their second attempt.
    retried: Mutex<Vec<Login>>,
}

/// Reports whether a setting is a PIN. This depends on `retry_rejected_credentials`:
///
/// - `true`: the provider has no PINs.
/// - `false`: its credentials are PINs, or its secrets if it marks no setting as a credential.
/// - Not declared: in a plugin file, the name of the setting decides.
fn is_pin(declaration: Declaration, is_plugin_file: bool, name: &str) -> bool {
    let marks_credentials = declaration.settings.iter().any(|setting| setting.is_credential);
    match (declaration.retry_rejected_credentials, declaration.setting(name)) {
        (None, _) => is_plugin_file && sounds_like_pin(name),
        (Some(false), Some(setting)) if marks_credentials => setting.is_credential,
        (Some(false), Some(setting)) => setting.is_secret,
        (Some(_), _) => false,
    }
}

/// Reports whether an error stands in for a call that the server has not made.
pub(in crate::runtime) fn is_stop(error: &Error) -> bool {
    error.message.ends_with(STOPPED)
}

/// Reports whether the name of a setting suggests a PIN. This protects plugin files that declare
/// nothing about rejected credentials.
pub(super) fn sounds_like_pin(name: &str) -> bool {
    let has = |word: &str| name.split('_').any(|part| part == word);
    // A name such as `tls_pin` means certificate pinning. But `tls_key_pin` and `client_cert_pin`
    // are PINs of a smart card.
    let is_pinning =
        ["tls", "cert", "sha256"].into_iter().any(has) && !has("key") && !has("client");
    has("pin") && !is_pinning
}

/// Returns the paths of the files that the value of a setting may name. A sandboxed plugin sees a
/// granted directory under the name of the grant, so each matching grant adds a path.
fn possible_paths(source: &Source, value: &str) -> Vec<PathBuf> {
    let path = value.trim_start_matches("file://");
    let relative = Path::new(path.trim_start_matches('/'));

    let mut paths = vec![PathBuf::from(path)];
    for grant in source.plugin.iter().flat_map(|(spec, _)| &spec.grants) {
        if let SandboxGrant::Dir { name, path: folder, .. } = grant
            && let Ok(inside) = relative.strip_prefix(name.trim_start_matches('/'))
        {
            paths.push(folder.join(inside));
        }
    }
    paths
}

/// Returns the modification time of a regular file, or `None` for any other path.
fn modification_time(path: &Path) -> Option<SystemTime> {
    let metadata = path.metadata().ok()?;
    if metadata.is_file() { metadata.modified().ok() } else { None }
}

impl Login {
    pub(super) fn new(source: Source) -> Self {
        let settings = source.settings.clone().into_values();
        let declaration = source.provider.declaration();
        let is_plugin_file = source.plugin.is_some();

        let pins: Vec<String> = settings
            .iter()
            .filter(|(name, _)| is_pin(declaration, is_plugin_file, name))
            .map(|(_, value)| value.clone())
            .collect();

        let files = settings
            .values()
            .filter(|value| pins.is_empty() || pins.contains(value))
            .flat_map(|value| possible_paths(&source, value))
            .filter_map(|path| modification_time(&path))
            .collect();

        Self { source, pins, files }
    }

    /// Reports whether the provider has declared that it may be opened again after a rejection.
    pub(super) fn may_open_again(&self) -> bool {
        self.source.provider.declaration().retry_rejected_credentials == Some(true)
    }

    /// Reports whether the server must stop calling even the open instance after a rejection,
    /// because each call could send the PIN again.
    pub(super) fn stops_after_rejection(&self) -> bool {
        let declared = self.source.provider.declaration().retry_rejected_credentials;
        declared == Some(false) || !self.pins.is_empty()
    }
}

impl Rejections {
    /// Reports whether opening `source` would send a PIN that was rejected with other settings.
    pub(in crate::runtime) fn would_repeat_pin(&self, source: Source) -> bool {
        let new = Login::new(source);
        let has_same_pin =
            |(old, _): &(Login, OpenResult)| old.pins == new.pins && old.files == new.files;

        // A login that is itself recorded gets its earlier result, and opens nothing.
        !new.pins.is_empty()
            && self.find(&new).is_none()
            && self.logins.lock().iter().any(has_same_pin)
    }

    /// Gives a rejected login a second attempt, for a reload. It gets no third, because log
    /// rotation also sends SIGHUP, and regular reloads would eventually lock the HSM.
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

    /// Returns the result that stands in for opening a rejected login again.
    pub(super) fn find(&self, login: &Login) -> Option<OpenResult> {
        let logins = self.logins.lock();
        logins.iter().find(|(known, _)| known == login).map(|(_, opened)| opened.clone())
    }

    /// Records a rejected login. Forgets the oldest one if the list is full.
    pub(super) fn add(&self, login: &Login, opened: OpenResult) {
        let mut all = self.logins.lock();
        all.retain(|(known, _)| known != login);
        all.insert(0, (login.clone(), opened));
        all.truncate(REJECTIONS_MAX);
    }

    /// Ends all attempts with a login, and logs this once. Returns the error for further calls.
    pub(super) fn stop(&self, login: &Login, rejection: &Error) -> Error {
        if !matches!(self.find(login), Some(Err(_))) {
            quiet::loudly(|| {
                tracing::warn!(
                    "the seal \"{}\" has rejected its credentials, which are not tried again, \
                     because its service could lock itself; to try again, write the file with the \
                     credentials, change the stanza and send SIGHUP, or restart the server: {}",
                    login.source.label,
                    rejection.message,
                );
            });
        }

        let error = Error { message: format!("{rejection}{STOPPED}"), ..rejection.clone() };
        self.add(login, Err(error.clone()));
        error
    }

    /// Drops the rejected instances of a provider, so that a provider that allows only one instance
    /// can open again. Their logins stay rejected.
    pub(super) fn drop_instances(&self, label: &str) {
        let message = "the credentials were rejected; change the stanza, or a file that it names";
        for (login, opened) in self.logins.lock().iter_mut() {
            if login.source.label == label && opened.is_ok() {
                *opened = Err(Error::new(ErrorKind::Unauthenticated, message));
            }
        }
    }

    /// Forgets the rejection of an instance, because a call of it has succeeded.
    pub(super) fn forget_rejection(&self, seal: &Arc<dyn Seal>) {
        let is_accepted =
            |opened: &OpenResult| opened.as_ref().is_ok_and(|known| Arc::ptr_eq(known, seal));
        self.logins.lock().retain(|(_, opened)| !is_accepted(opened));
    }
}
