//! The KMS plugins of OpenBao as providers of seals.
//!
//! Each open seal has a process of its own, also on a sealed node or a standby. The plugin returns
//! a whole `BlobInfo` record, which the seal [packs](BlobInfo::packed) into its blob.
//!
//! The protocol calls a configured KMS client a *wrapper*. `SetConfig` creates one and returns its
//! ID, which each later call names.

mod messages;

use std::{collections::BTreeMap, sync::Arc};

use async_trait::async_trait;
use config::Config;
use logical::{MountInfo, Program};
use plugin_api::{
    Blob, Error, ErrorKind, Op, Opened, Provider, Result, Seal, SealStatus, Secret, Settings,
};
use prost::Message;
use seal::BlobInfo;
use tokio::{sync::Mutex, time::timeout};

use self::messages::{Options, Plain, Wrapped};
use crate::{
    ExternalPlugins,
    launch_spec::LaunchSpec,
    link::{Link, Unanswered},
    messages::{Empty, Text},
    restarts::Restarts,
    shared_state::SharedState,
    trial::TrialHost,
};

/// Maximum size of a secret. A plugin gets only keys and checksums.
const SECRET_BYTES_MAX: usize = 64 << 10;
/// Maximum number of characters of a plugin's error text that are passed on.
const MESSAGE_CHARS_MAX: usize = 500;

/// The key ID of blobs for which the plugin names none. The contract of seals requires one.
const UNNAMED_KEY: &str = "unnamed-key";

/// Returns a provider for each stanza `plugin "kms"`. Starts none of them.
pub fn seals(config: &Config) -> Result<Vec<Arc<dyn Provider>>, String> {
    let plugins = ExternalPlugins::new(config)?;
    let provider = |launch| Arc::new(KmsProvider { shared: Arc::clone(&plugins.0), launch }) as _;
    Ok(plugins.kms_plugins().into_iter().map(provider).collect())
}

/// A KMS plugin, and the result of the check of its file.
type Checked = (Program, Result<(), String>);

/// Checks the file of each stanza `plugin "kms"`. Blocks, and runs none of them.
pub fn check_seals(config: &Config) -> Result<Vec<Checked>, String> {
    let all = ExternalPlugins::new(config)?.kms_plugins();
    Ok(all.iter().map(|launch| (launch.program.clone(), launch.check_file())).collect())
}

#[derive(Clone)]
struct KmsProvider {
    shared: Arc<SharedState>,
    launch: LaunchSpec,
}

struct KmsSeal {
    provider: KmsProvider,
    settings: BTreeMap<String, String>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    restarts: Restarts,
    link: Option<Link>,
    /// The ID of the wrapper in the present process, after the process has got the settings.
    wrapper: Option<String>,
}

#[async_trait]
impl Provider for KmsProvider {
    fn name(&self) -> &str {
        &self.launch.program.name
    }

    /// Starts the program. It gets its settings with the first call, because most plugins then ask
    /// their KMS, and a server must start while one of its seals is down.
    async fn open(&self, settings: Settings) -> Result<Opened> {
        let seal = KmsSeal {
            provider: self.clone(),
            settings: settings.into_values(),
            state: Mutex::default(),
        };
        seal.link(&mut *seal.state.lock().await)
            .await
            .map_err(|error| Error::new(ErrorKind::ConfigInvalid, error.message))?;
        Ok(Opened { seal: Some(Arc::new(seal)), ..Opened::default() })
    }
}

impl KmsSeal {
    /// Returns the link to the process, after starting it if necessary.
    async fn link(&self, state: &mut State) -> Result<Link> {
        if let Some(link) = &state.link {
            link.process.check_grants().await;
            if link.process.takes_calls() {
                return Ok(link.clone());
            }
        }

        state.link = None;
        state.wrapper = None;

        let KmsProvider { shared, launch } = &self.provider;
        // A seal has no mount, so it uses the same kind of host as a trial run.
        let host = Arc::new(TrialHost::new(MountInfo::default()));
        let opened = state.restarts.open(shared, launch.clone(), host).await;
        let link = opened.map_err(|cause| self.failure("does not run", &cause))?;
        Ok(state.link.insert(link).clone())
    }

    /// Returns the link to the process and the ID of its wrapper. Creates the wrapper if the
    /// process has none yet.
    async fn configured_link(&self) -> Result<(Link, String)> {
        let mut state = self.state.lock().await;
        let link = self.link(&mut state).await?;
        if let Some(wrapper) = &state.wrapper {
            return Ok((link, wrapper.clone()));
        }

        let options = Options { aad: Vec::new(), settings: self.settings.clone() };
        let call = |wrapper, options| Plain { wrapper, plaintext: Vec::new(), options };
        let configuring = async {
            let settings = call(String::new(), Some(options));
            let Text { text: id } = link.ask("pb.Wrapper/SetConfig", &settings).await?;
            let own = call(id.clone(), None);
            let initialized = link.ask::<Empty>("pb.Wrapper/Init", &own).await;
            if initialized.is_err() {
                link.clean_up("pb.Wrapper/Finalize", &own).await;
            }
            initialized.map(|_| id)
        };

        let id = configuring
            .await
            .map_err(|it| self.call_failure("cannot start with its settings", &it))?;
        Ok((link, state.wrapper.insert(id).clone()))
    }

    /// Sends the message that `message` builds from the ID of the wrapper. `problem` describes a
    /// failure, as in "cannot encrypt".
    async fn call<A: Message + Default, M: Message>(
        &self,
        method: &str,
        problem: &str,
        message: impl FnOnce(String) -> M,
    ) -> Result<A> {
        let (link, wrapper) = self.configured_link().await?;

        match link.ask(method, &message(wrapper)).await {
            Ok(answer) => {
                // A damaged record can crash a plugin. A success forgets such crashes, so that they
                // cause no pause before later starts.
                self.state.lock().await.restarts.reset();
                Ok(answer)
            }
            Err(unanswered) => {
                // After a timeout, the process may hang. Calls are rare, so a new process costs
                // little.
                if unanswered.error.is_none() {
                    link.process.life().end(&unanswered.cause);
                }
                Err(self.call_failure(problem, &unanswered))
            }
        }
    }

    async fn encrypt(&self, secret: &[u8], aad: &[u8]) -> Result<BlobInfo> {
        let plaintext = secret.to_vec();
        let options = Options::with_aad(aad);
        let call = |wrapper| Plain { wrapper, plaintext, options };
        let answer: Wrapped = self.call("pb.Wrapper/Encrypt", "cannot encrypt", call).await?;

        let record = answer.record.filter(|it| !it.ciphertext.is_empty());
        let mut record = record
            .ok_or_else(|| self.failure("cannot encrypt", "it has returned no ciphertext"))?;
        rename_key(&mut record, "", UNNAMED_KEY);
        Ok(record)
    }

    async fn decrypt(&self, record: &BlobInfo, aad: &[u8]) -> Result<Secret<Vec<u8>>> {
        let mut record = record.clone();
        rename_key(&mut record, UNNAMED_KEY, "");

        let options = Options::with_aad(aad);
        let call = |wrapper| Wrapped { wrapper, record: Some(record), options };
        let mut answer: Plain = self.call("pb.Wrapper/Decrypt", "cannot decrypt", call).await?;
        Ok(Secret::new(std::mem::take(&mut answer.plaintext)))
    }

    /// Checks that the plugin encrypts and decrypts. Returns the ID of its present key.
    async fn probe(&self) -> Result<String> {
        let secret = crypto::random::secret(32);
        let record = self.encrypt(secret.expose(), &[]).await?;
        if self.decrypt(&record, &[]).await? != secret {
            return Err(self.failure("cannot decrypt", "it returns another secret"));
        }
        Ok(record.key_id().to_owned())
    }

    fn call_failure(&self, problem: &str, unanswered: &Unanswered) -> Error {
        let mut error = self.failure(problem, unanswered.refusal().unwrap_or(&unanswered.cause));
        error.message += "; check the settings of the seal, the grants of the plugin, and the KMS";
        error
    }

    /// Returns a retryable error. The protocol does not tell whether the KMS has got the call.
    fn failure(&self, problem: &str, cause: &str) -> Error {
        let words = cause.split_whitespace().collect::<Vec<_>>().join(" ");
        let text =
            format!("the plugin {} {problem}: {words:.MESSAGE_CHARS_MAX$}", self.provider.name());
        Error::new(ErrorKind::Unavailable, text).maybe_applied()
    }

    /// Awaits a call until the deadline of `op`. After a timeout, ends the process, because it may
    /// hang.
    async fn within_deadline<T>(&self, op: Op, call: impl Future<Output = Result<T>>) -> Result<T> {
        let answer = timeout(op.remaining(), call).await;
        answer.unwrap_or_else(|_| {
            if let Some(link) = self.state.try_lock().ok().and_then(|state| state.link.clone()) {
                link.process.life().end("it has not answered in time");
            }
            let text = format!("the plugin {} has not answered in time", self.provider.name());
            Err(Error::new(ErrorKind::Timeout, text).maybe_applied())
        })
    }
}

/// Replaces the key ID of a record by `to`, if the ID is `from`.
fn rename_key(record: &mut BlobInfo, from: &str, to: &str) {
    if record.key_id() == from {
        to.clone_into(&mut record.key_info.get_or_insert_default().key_id);
    }
}

#[async_trait]
impl Seal for KmsSeal {
    async fn status(&self, op: Op) -> Result<SealStatus> {
        let key_id = self.within_deadline(op, self.probe()).await?;
        Ok(SealStatus { healthy: true, key_id, detail: String::new() })
    }

    async fn wrap(&self, op: Op, plaintext: &Secret<Vec<u8>>, aad: &[u8]) -> Result<Blob> {
        match plaintext.expose().len() {
            0 => Err(Error::new(ErrorKind::InvalidArgument, "the secret is empty")),
            1..=SECRET_BYTES_MAX => {
                Ok(self.within_deadline(op, self.encrypt(plaintext.expose(), aad)).await?.packed())
            }
            _ => Err(Error::new(ErrorKind::TooLarge, "the secret is too long for a KMS plugin")),
        }
    }

    /// Decrypts a blob. A plugin reports each error as a text, so an outage looks like a damaged
    /// record. The record counts as corrupt only if it fails again between two successful probes.
    async fn unwrap(&self, op: Op, blob: &Blob, aad: &[u8]) -> Result<Secret<Vec<u8>>> {
        let record = BlobInfo::unpacked(blob.clone());
        let attempts = async {
            if let Ok(secret) = self.decrypt(&record, aad).await {
                return Ok(secret);
            }
            self.probe().await?;
            let second = self.decrypt(&record, aad).await;
            if second.is_err() {
                self.probe().await?;
            }
            second.map_err(|error| Error::new(ErrorKind::Corrupt, error.message))
        };
        self.within_deadline(op, attempts).await
    }
}

impl Drop for KmsSeal {
    fn drop(&mut self) {
        let State { link, wrapper, .. } = std::mem::take(self.state.get_mut());
        if let (Some(link), Some(wrapper), Ok(runtime)) =
            (link, wrapper, tokio::runtime::Handle::try_current())
        {
            let call = Text { text: wrapper };
            runtime.spawn(async move { link.clean_up("pb.Wrapper/Finalize", &call).await });
        }
    }
}
