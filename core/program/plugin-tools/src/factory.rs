//! Opens the tested provider for the conformance suite.
//!
//! The suite defines a `Factory` trait for each contract. [`Factory`] implements them all, from the
//! provider and the flags of `plugin test`. If a run cannot cause a fault, the method returns
//! `None` or `false`, and the suite skips what depends on it.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use conformance::{Canaries, Environment, Network, ProcessState, ha_lock, loaded, seal, storage};
use plugin_api::{Error, ErrorKind, HaLock, Op, Opened, Result, Seal, Secret, Storage, Write};
use plugin_host::{HostVersion, SandboxGrant};

use crate::{
    file::ENTRY,
    kill,
    log::Log,
    outage::{self, ShellCommand},
    restart::Restart,
    secrets,
    service::ServiceAddress,
    subject::{RELEASE_TIMEOUT, Subject},
    test_options::TestOptions,
};

/// Time limit for a call that shows whether the service runs.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// Storage key for testing whether a second provider instance reads what the first has written.
const PROBE: &str = "conformance/probe";

/// A provider under test.
pub(crate) struct Factory {
    subject: Subject,
    /// Starts this program again, for the cases that need a new process.
    restart: Restart,
    options: TestOptions,
    log: Log,
    /// The secrets in the settings, which must not appear in errors or log lines.
    secrets: Canaries,
    /// Blobs of earlier versions of a seal.
    golden: Vec<seal::Golden>,
    /// The handles that the cases share. `None` after a close, until the next use opens the
    /// provider.
    opened: tokio::sync::Mutex<Option<Opened>>,
    /// Whether a second instance of the provider reads the data that the first has written.
    shared: bool,
    has_killed: AtomicBool,
}

impl Factory {
    /// Opens the provider under test, and detects whether a second instance shares its data.
    pub(crate) async fn new(
        subject: Subject,
        restart: Restart,
        options: TestOptions,
        log: Log,
        golden: Vec<seal::Golden>,
    ) -> Result<Self> {
        let password_setting = options.password_setting.as_deref();
        let secrets = secrets::of(&subject.settings, subject.declaration(), password_setting);
        let secrets = Canaries::named(secrets);
        log.watch(secrets.clone());

        let first = subject.open(&[]).await?;
        let mut factory = Self {
            subject,
            restart,
            options,
            log,
            secrets,
            golden,
            opened: Some(first.clone()).into(),
            shared: false,
            has_killed: AtomicBool::new(false),
        };
        factory.shared = factory.is_shared(&first).await;
        Ok(factory)
    }

    pub(crate) fn subject(&self) -> &Subject {
        &self.subject
    }

    pub(crate) fn options(&self) -> &TestOptions {
        &self.options
    }

    /// Reports whether a process was killed after it had written to the storage.
    pub(crate) fn has_killed(&self) -> bool {
        self.has_killed.load(SeqCst)
    }

    /// Reports whether the provider may use a service. The sandbox shows this for a component.
    pub(crate) fn has_service(&self) -> bool {
        let is_network = |grant: &SandboxGrant| {
            matches!(
                grant,
                SandboxGrant::Http { .. } | SandboxGrant::Tcp { .. } | SandboxGrant::Key(_)
            )
        };
        match self.subject.file().filter(|file| file.exports().is_none()) {
            Some(component) => component.spec().grants.iter().any(is_network),
            None => !self.options.no_service,
        }
    }

    /// Returns the `host:port` of the provider's service, if the options name its setting.
    pub(crate) fn service_address(&self) -> Option<String> {
        self.has_network().then(|| self.upstream())
    }

    /// Reports whether the provider is a plugin in a file.
    pub(crate) fn is_loaded(&self) -> bool {
        self.subject.file().is_some()
    }

    /// Returns handles for the provider's storage, HA lock and seal. They are opened once and
    /// shared.
    pub(crate) async fn opened(&self) -> Result<Opened> {
        let mut opened = self.opened.lock().await;
        if opened.is_none() {
            *opened = Some(self.subject.open_with_retries(RELEASE_TIMEOUT).await?);
        }
        Ok(opened.clone().unwrap_or_default())
    }

    /// Closes the storage under test. Errors do not matter after the run.
    pub(crate) async fn close(&self) {
        if let Some(storage) = self.opened.lock().await.take().and_then(|opened| opened.storage) {
            let _ = tokio::time::timeout(RELEASE_TIMEOUT, storage.close()).await;
        }
    }

    /// Reports whether a second instance of the storage reads a key that `first` has written.
    async fn is_shared(&self, first: &Opened) -> bool {
        let Some(storage) = &first.storage else { return false };
        let op = || Op::within(RELEASE_TIMEOUT);
        let written = storage.put(op(), PROBE, Bytes::from_static(b"1")).await;

        let seen = match self.subject.open(&[]).await {
            Ok(Opened { storage: Some(second), .. }) if written.is_ok() => {
                let seen = second.get(op(), PROBE).await;
                let _ = second.close().await;
                seen.is_ok_and(|value| value.is_some())
            }
            _ => false,
        };

        // An error does not matter: no case of the suite uses this key.
        let _ = storage.delete(op(), PROBE).await;
        seen
    }

    /// Opens the provider under test again, and replaces its shared handles.
    async fn open_again(&self) -> Result<Opened> {
        *self.opened.lock().await = None;
        self.opened().await
    }

    /// Opens the tested provider so that it connects to the conformance suite's proxy (`host:port`)
    /// instead of directly to its external service.
    async fn open_through_proxy(&self, proxy: &str, more: &[(&str, &str)]) -> Result<Opened> {
        let setting = self.options.address_setting.as_deref().unwrap_or_default();
        self.subject.open_at(setting, proxy, more).await
    }

    /// Opens the provider under test at `address`, with a wrong password. Returns `None` if no
    /// setting for a password is known.
    async fn open_with_password(&self, address: &str, password: &str) -> Option<Result<Opened>> {
        let setting = self.options.password_setting.clone()?;
        Some(self.open_through_proxy(address, &[(&setting, password)]).await)
    }

    /// Reports whether a second copy of the plugin's file reads what the first one has written. A
    /// library whose data is in a static variable passes all cases with a single copy.
    pub(crate) async fn copy_reads_data(&self) -> Result<bool> {
        let op = || Op::within(RELEASE_TIMEOUT);
        storage::Factory::open(self).await?.put(op(), PROBE, Bytes::from_static(b"1")).await?;
        self.close().await;

        let copy = self.subject.copy(HostVersion::Current).await.transpose()?;
        let copy = required("storage", copy.and_then(|copy| copy.storage))?;
        let found = copy.get(op(), PROBE).await;
        copy.close().await?;
        drop(copy);

        storage::Factory::open(self).await?.delete(op(), PROBE).await?;
        Ok(found?.is_some())
    }

    /// Ends the service with the shell command `line` of the flag `flag`, and starts it again.
    /// Returns `false` if the author has not given both commands.
    async fn cause_outage(&self, flag: &'static str, line: Option<&str>) -> Result<bool> {
        let (Some(line), Some(start)) = (line, &self.options.start_command) else {
            return Ok(false);
        };
        let start = ShellCommand { flag: "start-command", line: start };
        outage::cause(ShellCommand { flag, line }, start, || self.probe()).await?;
        Ok(true)
    }

    /// Makes a call that needs the service, to show whether the service runs. The call changes no
    /// data, so it cannot make the service sync earlier writes.
    async fn probe(&self) -> Result<()> {
        let opened = self.opened().await?;
        let op = Op::within(PROBE_TIMEOUT);

        match opened {
            Opened { storage: Some(storage), .. } => {
                storage.list(op, "conformance/", "", 1).await.map(drop)
            }
            Opened { ha_lock: Some(lock), .. } => {
                lock.renew(op, PROBE, "nobody", PROBE_TIMEOUT).await.map(drop)
            }
            Opened { seal, .. } => {
                // A seal with a public key wraps without its service.
                let seal = required("seal", seal)?;
                let blob = seal.wrap(op, &Secret::new(PROBE.into()), b"").await?;
                seal.unwrap(op, &blob, b"").await.map(drop)
            }
        }
    }

    fn upstream(&self) -> String {
        let setting = self.options.address_setting.as_deref().unwrap_or_default();
        ServiceAddress::parse(&self.subject.address(setting).unwrap_or_default()).target()
    }

    fn has_network(&self) -> bool {
        self.options.address_setting.is_some()
    }
}

/// Returns one part of an opened provider, or an error that names the missing part.
fn required<T: ?Sized>(what: &str, part: Option<Arc<T>>) -> Result<Arc<T>> {
    part.ok_or_else(|| {
        Error::new(ErrorKind::Internal, format!("the plugin started but provides no {what}"))
    })
}

#[async_trait]
impl Environment for Factory {
    fn canaries(&self) -> Canaries {
        self.secrets.clone()
    }

    fn logs(&self) -> Option<String> {
        Some(self.log.text())
    }

    async fn restart(&self) -> Result<bool> {
        self.cause_outage("stop-command", self.options.stop_command.as_deref()).await
    }

    async fn crash(&self) -> Result<bool> {
        self.cause_outage("kill-command", self.options.kill_command.as_deref()).await
    }
}

#[async_trait]
impl storage::Factory for Factory {
    async fn open(&self) -> Result<Arc<dyn Storage>> {
        required("storage", self.opened().await?.storage)
    }

    async fn second(&self) -> Result<Option<Arc<dyn Storage>>> {
        if !self.shared {
            return Ok(None);
        }
        Ok(self.subject.open(&[]).await?.storage)
    }

    async fn reopen(&self, storage: Arc<dyn Storage>) -> Result<Option<Arc<dyn Storage>>> {
        drop(storage);
        if self.options.volatile { Ok(None) } else { Ok(self.open_again().await?.storage) }
    }

    async fn write_and_kill(
        &self,
        storage: Arc<dyn Storage>,
        writes: &[Write],
    ) -> Result<Option<Arc<dyn Storage>>> {
        if self.options.volatile || !self.restart.is_possible {
            return Ok(None);
        }

        // An exclusive backend must release its files or its lease for the new process.
        *self.opened.lock().await = None;
        storage.close().await?;
        drop(storage);

        kill::after_writes(&self.restart, &self.subject, writes).await.map_err(|error| {
            Error::new(ErrorKind::Internal, format!("cannot write in a new process: {error}"))
        })?;
        self.has_killed.store(true, SeqCst);

        let opened = self.subject.open_with_retries(kill::LEASE_TIMEOUT).await;
        let opened = opened.map_err(|error| {
            Error::new(error.kind, format!("cannot open the storage after a kill: {error}"))
        })?;
        *self.opened.lock().await = Some(opened.clone());
        required("storage", opened.storage).map(Some)
    }

    async fn open_with(&self, name: &str, value: &str) -> Option<Result<Arc<dyn Storage>>> {
        let opened = self.subject.open(&[(name, value)]).await;
        Some(opened.and_then(|opened| required("storage", opened.storage)))
    }

    fn own_key_checks(&self) -> bool {
        self.subject.own_key_checks()
    }

    fn network(&self) -> Option<&dyn Network<dyn Storage>> {
        self.has_network().then_some(self)
    }

    fn environment(&self) -> &dyn Environment {
        self
    }
}

#[async_trait]
impl ha_lock::Factory for Factory {
    async fn open(&self) -> Result<Arc<dyn HaLock>> {
        required("lock", self.opened().await?.ha_lock)
    }

    async fn second(&self) -> Result<Option<Arc<dyn HaLock>>> {
        Ok(self.open_to_close().await?.and_then(|opened| opened.ha_lock))
    }

    async fn open_to_close(&self) -> Result<Option<Opened>> {
        if self.options.volatile {
            return Ok(None);
        }
        match self.subject.open(&[]).await {
            // Only one handle at a time can use the files of the lock.
            Err(error) if error.kind == ErrorKind::Conflict => Ok(None),
            opened => opened.map(Some),
        }
    }

    async fn reopen(&self, lock: Arc<dyn HaLock>) -> Result<Option<Arc<dyn HaLock>>> {
        drop(lock);
        // The lock of a clustered backend ends with its node.
        if self.options.volatile || self.subject.is_clustered() {
            return Ok(None);
        }
        match self.open_again().await {
            // The test case still has a handle, and a lock cannot be closed.
            Err(error) if error.kind == ErrorKind::Conflict => Ok(None),
            opened => Ok(opened?.ha_lock),
        }
    }

    fn ttl(&self) -> Duration {
        self.options.ttl.unwrap_or(Duration::from_secs(2))
    }

    fn network(&self) -> Option<&dyn Network<dyn HaLock>> {
        self.has_network().then_some(self)
    }

    fn environment(&self) -> &dyn Environment {
        self
    }
}

#[async_trait]
impl loaded::Factory for Factory {
    async fn open(&self) -> Result<Opened> {
        self.opened().await
    }

    fn symbols(&self) -> Option<(Vec<String>, String)> {
        let exports = self.subject.file()?.exports()?;
        Some((exports.clone(), ENTRY.to_owned()))
    }

    fn before(&self) -> Option<ProcessState> {
        self.subject.file()?.before().cloned()
    }

    async fn copy(&self, host: loaded::SimulatedHost) -> Option<Result<Opened>> {
        let is_library = self.subject.file()?.exports().is_some();
        let host = match host {
            loaded::SimulatedHost::Same => HostVersion::Current,
            _ if !is_library => return None,
            loaded::SimulatedHost::Older => HostVersion::Older,
            loaded::SimulatedHost::Newer => HostVersion::Newer,
        };
        self.subject.copy(host).await
    }
}

#[async_trait]
impl seal::Factory for Factory {
    async fn open(&self) -> Result<Arc<dyn Seal>> {
        required("seal", self.opened().await?.seal)
    }

    async fn second(&self) -> Result<Arc<dyn Seal>> {
        // A copy of a library does not share the static variables of the first one.
        match self.subject.copy(HostVersion::Current).await {
            Some(copy) => required("seal", copy?.seal),
            None => required("seal", self.subject.open(&[]).await?.seal),
        }
    }

    async fn sample_of_new_process(&self) -> Result<Option<seal::Sample>> {
        self.restart.sample().await.map(Some)
    }

    fn classifies_errors(&self) -> bool {
        !self.subject.is_program()
    }

    fn golden(&self) -> Vec<seal::Golden> {
        self.golden.clone()
    }

    async fn disable(&self, disabled: bool) -> Result<bool> {
        let flag = if disabled { "disable-command" } else { "enable-command" };
        let line =
            if disabled { &self.options.disable_command } else { &self.options.enable_command };
        let Some(line) = line else { return Ok(false) };

        ShellCommand { flag, line }.run().await?;
        Ok(true)
    }

    async fn rotate(&self) -> Result<Option<Arc<dyn Seal>>> {
        let Some(line) = self.options.rotation() else { return Ok(None) };
        ShellCommand { flag: "rotate-command", line }.run().await?;
        required("seal", self.open_again().await?.seal).map(Some)
    }

    async fn open_with(&self, name: &str, value: &str) -> Option<Result<Arc<dyn Seal>>> {
        if self.subject.is_program() {
            return None;
        }
        let opened = self.subject.open(&[(name, value)]).await;
        Some(opened.and_then(|opened| required("seal", opened.seal)))
    }

    fn network(&self) -> Option<&dyn Network<dyn Seal>> {
        self.has_network().then_some(self)
    }

    fn environment(&self) -> &dyn Environment {
        self
    }
}

/// Implements `Network` for a storage, an HA lock or a seal.
macro_rules! network {
    ($contract:ident, $part:ident, $what:literal) => {
        #[async_trait]
        impl Network<dyn $contract> for Factory {
            fn upstream(&self) -> String {
                self.upstream()
            }

            async fn open_at(&self, address: &str) -> Result<Arc<dyn $contract>> {
                required($what, self.open_through_proxy(address, &[]).await?.$part)
            }

            async fn open_denied(
                &self,
                address: &str,
                password: &str,
            ) -> Option<Result<Arc<dyn $contract>>> {
                let opened = self.open_with_password(address, password).await?;
                Some(opened.and_then(|opened| required($what, opened.$part)))
            }

            fn connections_max(&self) -> Option<usize> {
                self.options.connections_max
            }
        }
    };
}

network!(Storage, storage, "storage");
network!(HaLock, ha_lock, "lock");
network!(Seal, seal, "seal");
