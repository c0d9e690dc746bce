//! PKCS#11 libraries, and the sessions in which calls run.
//!
//! A process has one state for each library: whether it is initialized, and who is logged in. So
//! all seals with the same library share a [`Library`], and use it one after the other.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
};

use cryptoki::{
    context::{CInitializeArgs, CInitializeFlags, Pkcs11},
    error::{Error as Pkcs11Error, RvError},
    session::Session,
};
use parking_lot::Mutex;
use plugin_api::{Error, ErrorKind, Result};
use tokio::task::spawn_blocking;

use crate::{
    error::convert,
    token::{LoginsByToken, Token},
};

/// The loaded PKCS#11 libraries by their paths. They are never unloaded, because some do not
/// support this.
static LIBRARIES: Mutex<BTreeMap<PathBuf, SharedLibrary>> = Mutex::new(BTreeMap::new());

/// A PKCS#11 library that several seals may use.
pub(crate) type SharedLibrary = Arc<tokio::sync::Mutex<Library>>;

/// A loaded PKCS#11 library.
pub(crate) struct Library {
    functions: Pkcs11,
    is_initialized: bool,
    /// The accepted and the refused PINs of each token.
    logins: LoginsByToken,
}

/// Loads a PKCS#11 library, unless it is already loaded.
pub(crate) fn load(path: &Path) -> Result<SharedLibrary> {
    let refused = |problem: String| {
        let message = format!("the setting \"lib\" names {}: {problem}", path.display());
        Error::config(message)
    };
    let path = path.canonicalize().map_err(|error| refused(error.to_string()))?;

    let mut libraries = LIBRARIES.lock();
    if let Some(library) = libraries.get(&path) {
        return Ok(library.clone());
    }

    let functions = Pkcs11::new(&path).map_err(|error| {
        refused(format!("the file is not a PKCS#11 library for this system: {error}"))
    })?;
    let library = Library { functions, is_initialized: false, logins: LoginsByToken::new() };
    Ok(libraries.entry(path).or_insert(Arc::new(library.into())).clone())
}

/// Runs a call of the PKCS#11 library on a thread that may block.
pub(crate) async fn blocking<T: Send + 'static>(
    call: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    spawn_blocking(call).await.unwrap_or_else(|error| {
        let message = format!("a call of the PKCS#11 library did not finish: {error}");
        Err(Error::new(ErrorKind::Internal, message))
    })
}

impl Library {
    /// Runs a task in a new PKCS#11 session.
    ///
    /// If the HSM or the key is missing, initializes the library again and repeats the task. Many
    /// libraries notice only then that the HSM is back, or that it has a new key.
    pub(crate) fn run<T>(
        &mut self,
        token: &Token,
        task: impl Fn(&Session) -> Result<T>,
    ) -> Result<T> {
        let attempt = |it: &mut Self| task(&token.log_in(&it.functions, &mut it.logins)?);
        if self.is_initialized {
            match attempt(self) {
                Err(Error {
                    kind: ErrorKind::Unavailable | ErrorKind::PermissionDenied, ..
                }) => {}
                result => return result,
            }
        }

        self.initialize()?;
        attempt(self)
    }

    /// Initializes the library. If it is initialized already, finalizes it first.
    fn initialize(&mut self) -> Result<()> {
        if self.is_initialized {
            self.is_initialized = false;
            // A library that has lost its HSM may return an error here, which does not matter.
            let _ = self.functions.clone().finalize();
        }

        let arguments = CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK);
        match self.functions.initialize(arguments) {
            // Another plugin in this process may have initialized the library.
            Ok(()) | Err(Pkcs11Error::Pkcs11(RvError::CryptokiAlreadyInitialized, _)) => {
                self.is_initialized = true;
                Ok(())
            }
            Err(error) => {
                let remedy = "check that the server's user can open the HSM or TPM, and the files \
                              of its library";
                Err(Error::new(ErrorKind::Unavailable, convert(error).message).or_remedy(remedy))
            }
        }
    }
}
