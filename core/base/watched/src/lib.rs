//! Credentials and certificates that are loaded again when their files change.
//!
//! A [`Watched`] value has a loader, which reads through [`Files`]. Each use compares these files
//! with the content that the loader saw. This costs microseconds before a network request, and needs
//! no task. Unlike timestamps or inotify, it also notices quick rewrites and swapped symbolic links.
//!
//! If the loader fails, the previous value stays in use until the next change. So a loader must
//! reject incomplete files, such as an empty token or a certificate without its key.

mod credential;
mod files;
#[cfg(test)]
mod tests;

use std::{fmt, sync::Arc};

use parking_lot::Mutex;

pub use crate::{credential::Credential, files::Files};

type Loader<T> = Box<dyn Fn(&mut Files) -> Result<T, String> + Send + Sync>;

/// A value that follows the files from which it was loaded. Clones share the value.
pub struct Watched<T>(Source<T>);

enum Source<T> {
    Fixed(Arc<T>),
    Files(Arc<Shared<T>>),
}

struct Shared<T> {
    load: Loader<T>,
    /// What the last load has read, even if it has failed. Locked during each check.
    files: Mutex<Files>,
    state: Mutex<State<T>>,
}

struct State<T> {
    value: Arc<T>,
    /// Number of successful reloads.
    version: u64,
}

impl<T> Watched<T> {
    /// Runs the loader for the first time, and returns its error. Later errors go to the log, so
    /// they must not contain secrets.
    pub fn new<E: fmt::Display>(
        load: impl Fn(&mut Files) -> Result<T, E> + Send + Sync + 'static,
    ) -> Result<Self, E> {
        let mut files = Files::default();
        Ok(Self::loaded(load(&mut files)?, files, load))
    }

    /// Wraps the result of a loader's first run. A value that was read from no file stays fixed.
    fn loaded<E: fmt::Display>(
        value: T,
        files: Files,
        load: impl Fn(&mut Files) -> Result<T, E> + Send + Sync + 'static,
    ) -> Self {
        if files.is_empty() {
            return value.into();
        }
        Self(Source::Files(Arc::new(Shared {
            load: Box::new(move |files| load(files).map_err(|error| error.to_string())),
            state: Mutex::new(State { value: Arc::new(value), version: 0 }),
            files: Mutex::new(files),
        })))
    }

    /// Returns the value. Loads it again first if a file has changed.
    pub fn get(&self) -> Arc<T> {
        // `version` does the reload.
        self.version();
        self.cached()
    }

    /// Returns the value without looking at the files.
    pub fn cached(&self) -> Arc<T> {
        match &self.0 {
            Source::Fixed(value) => Arc::clone(value),
            Source::Files(shared) => Arc::clone(&shared.state.lock().value),
        }
    }

    /// Loads the value again if a file has changed, and returns the number of reloads so far.
    pub fn version(&self) -> u64 {
        let Source::Files(shared) = &self.0 else { return 0 };
        // Other threads do not wait for a check, so a stalled file system blocks only one.
        if let Some(mut files) = shared.files.try_lock() {
            shared.reload(&mut files);
        }
        shared.state.lock().version
    }

    /// Reports whether the value comes from no file that can change.
    pub fn is_fixed(&self) -> bool {
        matches!(self.0, Source::Fixed(_))
    }
}

impl Watched<()> {
    /// Watches files for a library that keeps their content itself. The [`version`](Self::version)
    /// grows with each change that passes `check`. The files need not be valid now.
    pub fn changes<E: fmt::Display>(
        check: impl Fn(&mut Files) -> Result<(), E> + Send + Sync + 'static,
    ) -> Self {
        let mut files = Files::default();
        check(&mut files).ok();
        Self::loaded((), files, check)
    }
}

impl<T> Shared<T> {
    /// Runs the loader if a file has changed.
    fn reload(&self, seen: &mut Files) {
        let Some(path) = seen.changed().map(|path| path.display()) else { return };
        let mut files = seen.for_reload();
        match (self.load)(&mut files) {
            Ok(value) => {
                tracing::info!("reloaded {path} after a change");
                let mut state = self.state.lock();
                *state = State { value: Arc::new(value), version: state.version + 1 };
            }
            Err(error) => {
                tracing::warn!("cannot reload {path}, keeping its previous content: {error}");
            }
        }
        *seen = files;
    }
}

/// Wraps a value that never changes.
impl<T> From<T> for Watched<T> {
    fn from(value: T) -> Self {
        Self(Source::Fixed(Arc::new(value)))
    }
}

impl<T: Default> Default for Watched<T> {
    fn default() -> Self {
        T::default().into()
    }
}

impl<T> Clone for Watched<T> {
    fn clone(&self) -> Self {
        Self(match &self.0 {
            Source::Fixed(value) => Source::Fixed(Arc::clone(value)),
            Source::Files(shared) => Source::Files(Arc::clone(shared)),
        })
    }
}

impl<T> fmt::Debug for Watched<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watched").finish_non_exhaustive()
    }
}
