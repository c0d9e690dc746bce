//! A storage, HA lock and seal that sends an HTTP request before each step of a correct provider.
//! It has at most one deliberate bug in its handling of failed requests.

use std::{io, sync::Arc, time::Duration};

use async_trait::async_trait;
use conformance::{Environment, Network, Report, ha_lock, seal, storage};
use plugin_api::{
    Blob, Capabilities, Check, Entry, Error, ErrorKind, HaLock, Op, Page, Result, Seal, SealStatus,
    Secret, Storage, Version, Write,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    time::timeout,
};

use crate::{
    assert_conforms,
    locks::Locks,
    options,
    seals::Kms,
    store::{CAPABILITIES, Store},
};

const REQUEST: &[u8] = b"POST / HTTP/1.1\r\nContent-Length: 2\r\n\r\n{}";
const TOKEN: &str = "the/token";
/// The cases for these bugs, and those that are most like them.
const CASES: [&str; 15] = [
    "F01", "F02", "F17", "F20", "F21", "F22", "Y05", "H14", "H19", "H22", "K07", "K10", "K17",
    "K21", "K22",
];

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Fault {
    /// A listing ends without an error if the request for its next 100 names fails.
    EndsListingAtError,
    TakesErrorForAbsence,
    IgnoresThrottledWrite,
    /// A write counts as not applied after any response with an error.
    TrustsGateway,
    TakesErrorForFreeLock,
    TakesErrorForLostLock,
    IgnoresFailedRelease,
    MarksNoError,
    MarksEachError,
    /// `open` returns `config_invalid` in an outage.
    BlamesSettings,
    /// The error of `open` contains a URL with the token.
    QuotesUrl,
    /// The error for status 401 contains the token.
    QuotesRejectedToken,
}

#[derive(Clone)]
struct Client {
    address: String,
    fault: Option<Fault>,
    store: Store,
    locks: Locks,
    seal: Arc<dyn Seal>,
}

impl Client {
    /// Starts a service that accepts every request, and returns its client.
    async fn start(fault: Option<Fault>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                if stream.read_exact(&mut [0; REQUEST.len()]).await.is_ok() {
                    let _ = stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n{}").await;
                }
            }
        });

        let seal = seal::Factory::open(&Kms::start(None).await).await.unwrap();
        Self {
            address,
            fault,
            store: Store::new(CAPABILITIES, None),
            locks: Locks::new(None),
            seal,
        }
    }

    fn has(&self, fault: Fault) -> bool {
        self.fault == Some(fault)
    }

    async fn connect(&self, address: &str) -> Result<Self> {
        let client = Self { address: address.to_owned(), ..self.clone() };
        let Err(error) = client.call(Op::within(Duration::from_secs(30))).await else {
            return Ok(client);
        };
        Err(match self.fault {
            Some(Fault::BlamesSettings) => Error::new(ErrorKind::ConfigInvalid, "wrong address"),
            Some(Fault::QuotesUrl) => Error::new(error.kind, "cannot get /?token=the%2Ftoken"),
            _ => error,
        })
    }

    /// Sends a request, and returns the status of the response.
    async fn send(&self, op: Op) -> Result<u16> {
        let exchange = async {
            let mut stream = TcpStream::connect(&self.address).await?;
            stream.write_all(REQUEST).await?;

            let mut response = String::new();
            stream.read_to_string(&mut response).await?;
            io::Result::Ok(response)
        };
        match timeout(op.remaining(), exchange).await {
            Ok(Ok(response)) if response.ends_with("{}") => Ok(response[9..12].parse().unwrap()),
            Ok(_) => Err(Error {
                maybe_applied: self.has(Fault::MarksEachError),
                ..Error::new(ErrorKind::Unavailable, "no response")
            }),
            Err(_elapsed) => Err(Error::new(ErrorKind::Timeout, "no response in time")),
        }
    }

    fn check(&self, status: u16) -> Result<()> {
        let error = match status {
            200 => return Ok(()),
            401 if self.has(Fault::QuotesRejectedToken) => {
                Error::new(ErrorKind::Unauthenticated, TOKEN)
            }
            401 => Error::new(ErrorKind::Unauthenticated, "wrong token"),
            429 => Error::new(ErrorKind::RateLimited, "too many requests"),
            _ => Error::new(ErrorKind::Unavailable, "the service has failed"),
        };
        let is_unmarked = self.has(Fault::MarksNoError) || self.has(Fault::TrustsGateway);
        Err(Error { maybe_applied: !is_unmarked, ..error })
    }

    async fn call(&self, op: Op) -> Result<()> {
        self.check(self.send(op).await?)
    }

    /// Sends a request. Reports whether it has failed and the client has this bug.
    async fn misreads(&self, op: Op, fault: Fault) -> Result<bool> {
        match self.check(self.send(op).await?) {
            Err(_) if self.has(fault) => Ok(true),
            result => result.map(|()| false),
        }
    }
}

#[async_trait]
impl Storage for Client {
    fn capabilities(&self) -> Capabilities {
        CAPABILITIES
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        if self.misreads(op, Fault::TakesErrorForAbsence).await? {
            return Ok(None);
        }
        self.store.get(op, key).await
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.call(op).await?;
        let page = self.store.list(op, prefix, after, limit).await?;
        for count in (100..page.keys.len()).step_by(100) {
            match self.call(op).await {
                Err(_) if self.has(Fault::EndsListingAtError) => {
                    return Ok(Page { keys: page.keys[..count].to_vec(), more: false });
                }
                result => result?,
            }
        }
        Ok(page)
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        let status = self.send(op).await?;
        let versions = match status {
            200 | 504 => self.store.apply(op, checks, writes).await?,
            429 if self.has(Fault::IgnoresThrottledWrite) => return Ok(vec![Version::NONE]),
            _ => Vec::new(),
        };
        self.check(status).map(|()| versions)
    }
}

#[async_trait]
impl HaLock for Client {
    async fn acquire(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        if self.misreads(op, Fault::TakesErrorForFreeLock).await? {
            return Ok(Some(ttl));
        }
        self.locks.acquire(op, key, owner, ttl).await
    }

    async fn renew(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        if self.misreads(op, Fault::TakesErrorForLostLock).await? {
            return Ok(None);
        }
        self.locks.renew(op, key, owner, ttl).await
    }

    async fn release(&self, op: Op, key: &str, owner: &str) -> Result<()> {
        if self.misreads(op, Fault::IgnoresFailedRelease).await? {
            return Ok(());
        }
        self.locks.release(op, key, owner).await
    }
}

#[async_trait]
impl Seal for Client {
    async fn status(&self, op: Op) -> Result<SealStatus> {
        self.call(op).await?;
        self.seal.status(op).await
    }

    async fn wrap(&self, op: Op, plaintext: &Secret<Vec<u8>>, aad: &[u8]) -> Result<Blob> {
        self.call(op).await?;
        self.seal.wrap(op, plaintext, aad).await
    }

    async fn unwrap(&self, op: Op, blob: &Blob, aad: &[u8]) -> Result<Secret<Vec<u8>>> {
        self.call(op).await?;
        self.seal.unwrap(op, blob, aad).await
    }
}

impl Environment for Client {
    fn secrets(&self) -> Vec<String> {
        vec![TOKEN.to_owned()]
    }
}

macro_rules! factory {
    ($module:ident, $contract:ident) => {
        #[async_trait]
        impl $module::Factory for Client {
            async fn open(&self) -> Result<Arc<dyn $contract>> {
                Ok(Arc::new(self.clone()))
            }

            fn network(&self) -> Option<&dyn Network<dyn $contract>> {
                Some(self)
            }

            fn environment(&self) -> &dyn Environment {
                self
            }
        }

        #[async_trait]
        impl Network<dyn $contract> for Client {
            fn upstream(&self) -> String {
                self.address.clone()
            }

            async fn open_at(&self, address: &str) -> Result<Arc<dyn $contract>> {
                Ok(Arc::new(self.connect(address).await?))
            }
        }
    };
}

factory!(storage, Storage);
factory!(ha_lock, HaLock);
factory!(seal, Seal);

/// Runs those of [`CASES`] that belong to the same contract as the case or group `id`.
async fn run(fault: Option<Fault>, id: &str) -> Report {
    let client = Client::start(fault).await;
    match &id[..1] {
        "H" => ha_lock::run(&client, &options(&CASES)).await,
        "K" => seal::run(&client, &options(&CASES)).await,
        _ => storage::run(&client, &options(&CASES)).await,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_correct_http_client_passes() {
    for group in ["F", "H", "K"] {
        let report = run(None, group).await;
        assert_conforms(&report, &[]);
        assert!(report.warnings().is_empty(), "{report}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn mistakes_that_the_server_tolerates_only_warn() {
    for (fault, id, words) in [
        (Fault::TakesErrorForLostLock, "H22", "renew reports a lost lock"),
        (Fault::IgnoresFailedRelease, "H22", "release returned no error"),
        (Fault::MarksNoError, "K21", "is not marked maybe_applied"),
        (Fault::MarksEachError, "K22", "is marked maybe_applied"),
    ] {
        let report = run(Some(fault), id).await;
        assert_conforms(&report, &[]);
        assert!(matches!(&report.warnings()[..], [it] if it.starts_with(id)), "{report}");
        assert!(report.to_string().contains(words) && report.json().contains(words), "{report}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_fault_of_an_http_client_fails_one_case() {
    for (fault, id, words) in [
        (Fault::EndsListingAtError, "F20", "of 1100 names"),
        (Fault::TakesErrorForAbsence, "F21", "get returned no error"),
        (Fault::IgnoresThrottledWrite, "F21", "no error for HTTP 429"),
        (Fault::TrustsGateway, "F22", "not marked maybe_applied (HTTP 504"),
        (Fault::TakesErrorForFreeLock, "H22", "a held lock was granted"),
        (Fault::BlamesSettings, "K22", "open returned ConfigInvalid"),
        (Fault::QuotesUrl, "Y05", "of open contains secret 0"),
        (Fault::QuotesUrl, "H19", "of open contains secret 0"),
        (Fault::QuotesUrl, "K10", "of open contains secret 0"),
        (Fault::QuotesRejectedToken, "Y05", "of get contains secret 0"),
    ] {
        let report = run(Some(fault), id).await;
        let failed: Vec<&str> = report.failures().map(|case| case.id).collect();
        assert!(failed == [id] && report.to_string().contains(words), "{fault:?}: {report}");
    }
}
