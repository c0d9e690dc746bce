//! Tests of how often a seal is opened.

use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use plugin_api::{Declaration, Opened, Provider, Setting, Settings, settings::optional};

use super::*;
use crate::{
    Catalog, ProviderKind, Runtime, StagedProviders,
    runtime::seal::logins::{is_stop, sounds_like_pin},
};

/// A provider whose instances reject each unwrap.
#[derive(Default)]
struct Hsm {
    open_error: Mutex<Option<ErrorKind>>,
    opens: Mutex<u32>,
    unwraps: Arc<Mutex<u32>>,
    declaration: Declaration,
}

#[async_trait]
impl Provider for Hsm {
    fn name(&self) -> &str {
        "hsm"
    }

    fn declaration(&self) -> Declaration {
        self.declaration
    }

    async fn open(&self, _: Settings) -> Result<Opened> {
        let seal = Self { unwraps: Arc::clone(&self.unwraps), ..Self::default() };
        *self.opens.lock() += 1;
        match *self.open_error.lock() {
            Some(kind) => Err(Error::new(kind, "failed")),
            None => Ok(Opened { seal: Some(Arc::new(seal)), ..Opened::default() }),
        }
    }
}

#[async_trait]
impl Seal for Hsm {
    async fn status(&self, _: Op) -> Result<SealStatus> {
        Ok(SealStatus { healthy: true, key_id: "key".into(), detail: String::new() })
    }

    async fn wrap(&self, _: Op, _: &Secret<Vec<u8>>, _: &[u8]) -> Result<Blob> {
        Ok(Blob::default())
    }

    async fn unwrap(&self, _: Op, _: &Blob, _: &[u8]) -> Result<Secret<Vec<u8>>> {
        *self.unwraps.lock() += 1;
        tokio::task::yield_now().await;
        Err(Error::new(ErrorKind::Unauthenticated, "wrong PIN"))
    }
}

fn runtime(open_error: Option<ErrorKind>) -> (Runtime, Arc<Hsm>) {
    declaring(open_error, Declaration::default())
}

fn declaring(open_error: Option<ErrorKind>, declaration: Declaration) -> (Runtime, Arc<Hsm>) {
    let hsm = Arc::new(Hsm { open_error: open_error.into(), declaration, ..Hsm::default() });
    (Runtime::new(Catalog::new(vec![(ProviderKind::Seal, hsm.clone())])), hsm)
}

fn op() -> Op {
    Op::within(Duration::from_secs(60))
}

#[tokio::test]
async fn a_wrong_setting_fails_and_an_outage_is_retried() {
    let (runtime, hsm) = runtime(Some(ErrorKind::ConfigInvalid));
    assert!(runtime.seal("hsm", Settings::default()).await.is_err());

    for kind in [ErrorKind::Unavailable, ErrorKind::PermissionDenied] {
        *hsm.open_error.lock() = Some(kind);
        let seal = runtime.seal("hsm", Settings::default()).await.unwrap();
        assert_eq!(seal.status(op()).await.unwrap_err().kind, kind);
        *hsm.open_error.lock() = None;
        seal.status(op()).await.unwrap();
    }
    assert!(runtime.status().is_empty());
}

#[tokio::test]
async fn a_rejected_pin_gets_no_new_instance_until_its_file_changes() {
    for open_error in [Some(ErrorKind::Unauthenticated), None] {
        let (runtime, hsm) = runtime(open_error);
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut settings = Settings::default();
        settings.set("pin", &format!("file://{}", file.path().display()));

        let first = runtime.seal("hsm", settings.clone()).await.unwrap();
        for opens in [1, 2] {
            first.unwrap(op(), &Blob::default(), b"").await.unwrap_err();
            assert_eq!(*hsm.opens.lock(), opens);
            let second = runtime.seal("hsm", settings.clone()).await.unwrap();
            second.unwrap(op(), &Blob::default(), b"").await.unwrap_err();
            assert_eq!(*hsm.opens.lock(), opens);
            file.as_file().set_modified(SystemTime::UNIX_EPOCH).unwrap();
        }
    }
}

#[tokio::test]
async fn a_check_gets_the_running_instance_of_an_exclusive_seal() {
    let (runtime, hsm) = runtime(None);
    let mut start = StagedProviders::new(&runtime, runtime.catalog());
    let running = start.seal("a", "hsm", Settings::default()).await.unwrap().seal;
    start.commit();

    *hsm.open_error.lock() = Some(ErrorKind::Conflict);
    assert!(Arc::ptr_eq(&running, &runtime.seal("hsm", Settings::default()).await.unwrap()));
}

#[tokio::test]
async fn a_provider_can_declare_that_a_rejection_ends_its_calls() {
    const SETTINGS: &[Setting] = &[optional("login", "").credential(), optional("journal", "")];
    let declaration = Declaration::new("", SETTINGS).with_retry_of_rejected_credentials(false);
    let (runtime, hsm) = declaring(None, declaration);

    let [login, journal] = [(); 2].map(|()| tempfile::NamedTempFile::new().unwrap());
    let mut settings = Settings::default();
    settings.set("login", login.path().to_str().unwrap());
    settings.set("journal", journal.path().to_str().unwrap());
    let seal = runtime.seal("hsm", settings).await.unwrap();
    let blob = Blob::default();

    // Only a change of the credential's file permits another attempt.
    for (unwraps, changed) in [(1, &journal), (1, &login), (2, &journal)] {
        let errors = tokio::join!(seal.unwrap(op(), &blob, b""), seal.unwrap(op(), &blob, b""));
        assert!(is_stop(&errors.0.unwrap_err()) && is_stop(&errors.1.unwrap_err()));
        assert_eq!(*hsm.unwraps.lock(), unwraps);

        changed.as_file().set_modified(SystemTime::UNIX_EPOCH).unwrap();
    }
}

#[tokio::test]
async fn a_provider_can_declare_that_it_is_opened_again_after_a_rejection() {
    let declaration = Declaration::default().with_retry_of_rejected_credentials(true);
    let (runtime, hsm) = declaring(Some(ErrorKind::Unauthenticated), declaration);
    let seal = runtime.seal("hsm", Settings::default()).await.unwrap();

    *hsm.open_error.lock() = None;
    seal.status(op()).await.unwrap();
}

#[test]
fn a_pinned_certificate_is_no_pin() {
    assert!(
        ["pin", "user_pin_file", "tls_key_pin", "client_cert_pin"].into_iter().all(sounds_like_pin)
    );
    assert!(!["tls_pin", "pin_sha256", "ping"].into_iter().any(sounds_like_pin));
}

#[tokio::test]
async fn reloads_retry_a_rejected_login_only_once() {
    let (runtime, hsm) = runtime(Some(ErrorKind::Unauthenticated));
    runtime.seal("hsm", Settings::default()).await.unwrap();

    for _ in 0..3 {
        let mut refused = StagedProviders::new(&runtime, runtime.catalog());
        refused.seal("a", "hsm", Settings::default()).await.unwrap();
        assert_eq!(*hsm.opens.lock(), 2);
    }
}
