//! Opens the seal of the source.
//!
//! The seals come from the new configuration. So an import succeeds only if the new server can
//! unseal its result.

use config::Location;
use crypto::{RootKey, Secret};
use import::Scratch;
use seal::{ConfiguredSeal, Protection, SHAMIR, SealConfig, SealName, UnsealOutcome, UnsealedKeys};
use server::error::{Error, Result};

use crate::migration::Reporter;

/// Entry with the combined recovery key, which the KMS has wrapped.
const RECOVERY_KEY: &str = "core/recovery-key";
/// Maximum number of wrong answers at the prompt.
const MISTAKES_MAX: usize = 10;

/// The keys of a file, each with the number of its line.
pub type KeyLines = Vec<(usize, Secret<String>)>;

/// Where the unseal keys of a Shamir seal come from. Each key is hex or base64.
pub enum UnsealKeys<'a> {
    /// A callback that reads the keys of a file, or returns the reason why it cannot.
    Given(&'a dyn Fn() -> Result<KeyLines, String>),
    /// A callback that shows a question and returns the answer, or the reason why it cannot.
    Asked(&'a dyn Fn(&str) -> Result<Secret<String>, String>),
}

/// How the new server gets unsealed.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Unseal {
    /// Operators enter the unseal keys of the old server.
    WithKeys,
    /// The server unseals itself with the KMS key of the old server.
    Automatic,
    /// The configuration replaces the seal, so operators enter the old keys with `-migrate`.
    WithMigration,
}

/// The opened seal of the source, with its root key.
pub(super) struct OpenSeal {
    protection: Protection,
    keys: UnsealedKeys,
    pub(super) unseal: Unseal,
}

/// Decrypts the root key of `old`. `old_seals` are the seal stanzas of the old server, if known.
pub(super) async fn open(
    old: &Scratch,
    seals: Vec<ConfiguredSeal>,
    old_seals: &[(String, Location)],
    keys: &UnsealKeys<'_>,
    reporter: &Reporter<'_>,
) -> Result<OpenSeal> {
    import::check_seals(old).map_err(Error::of)?;
    // The seals as configured tell how the new server will unseal.
    let configured = Protection::new(seals.clone());
    load_seal_records(&configured, old, old_seals).await?;
    let unseal = if configured.is_migrating() {
        Unseal::WithMigration
    } else if configured.is_auto() {
        Unseal::Automatic
    } else {
        Unseal::WithKeys
    };

    // The data is still under the old seal, even if the configuration disables it for a migration.
    let enabled = |seal| ConfiguredSeal { is_disabled: false, ..seal };
    let protection = Protection::new(seals.into_iter().map(enabled).collect());
    load_seal_records(&protection, old, old_seals).await?;

    let keys = if protection.is_auto() {
        reporter.step(&format!("opening the seal \"{}\"", protection.kind()));
        if matches!(keys, UnsealKeys::Given(_)) {
            tracing::warn!("the source has an auto-unseal, so the keys of -keys-file are not used");
        }
        protection
            .auto_unseal(old)
            .await
            .map_err(|error| cannot_decrypt(&protection, "root key", &error))?
    } else {
        let (config, _) = protection.unseal_keys(None).map_err(unreadable)?;
        KeyEntry { protection: &protection, old, name: None, config }.open(keys).await?
    };
    Ok(OpenSeal { protection, keys, unseal })
}

/// Decrypts the root key of a snapshot with the unseal keys of the Shamir seal `name`.
///
/// Without a name, this uses the first *emergency seal*: a Shamir seal beside an auto-unseal. It
/// returns `None` if the snapshot has no such seal.
pub(super) async fn open_emergency(
    old: &Scratch,
    name: Option<&str>,
    keys: &UnsealKeys<'_>,
) -> Result<Option<OpenSeal>> {
    let protection = Protection::shamir();
    match protection.load(old).await {
        Ok(_) | Err(seal::Error::KindMismatch { .. }) => {}
        Err(error) => return Err(unreadable(error)),
    }

    let mut seals = protection.seals();
    seals.retain(|seal| seal.config.kind == SHAMIR);
    let chosen = match name {
        Some(name) => seals.iter().find(|seal| seal.name.as_str() == name),
        None if protection.is_auto() => seals.first(),
        None => None,
    };
    let Some(seal) = chosen else {
        let Some(name) = name else { return Ok(None) };
        let names: Vec<_> = seals.iter().map(|seal| seal.name.as_str()).collect();
        return Err(Error::new(format!(
            "the snapshot has no seal {name:?} with unseal keys; its seals with keys are {names:?}"
        )));
    };

    let name = Some(&seal.name);
    let config = seal.config.clone();
    let keys = KeyEntry { protection: &protection, old, name, config }.open(keys).await?;
    Ok(Some(OpenSeal { protection, keys, unseal: Unseal::WithKeys }))
}

/// Reads the seal records of `old` into `protection`. Fails if the configuration lacks that kind of
/// seal; `old_seals` then tell where the operator finds its stanza.
async fn load_seal_records(
    protection: &Protection,
    old: &Scratch,
    old_seals: &[(String, Location)],
) -> Result {
    match protection.load(old).await {
        Ok(true) => Ok(()),
        Ok(false) => Err(Error::new("the source has no seal, so it is not initialized")),
        Err(seal::Error::KindMismatch { stored, .. }) => {
            let stanza = old_seals.iter().find(|(kind, _)| *kind == stored);
            let place = stanza.map_or("the old server".to_owned(), |(_, at)| at.to_string());
            Err(Error::new(format!(
                "the source has the seal \"{stored}\", which -config lacks, so the new server could \
                 not unseal; copy the seal stanza from {place}"
            )))
        }
        Err(error) => Err(unreadable(error)),
    }
}

fn cannot_decrypt(protection: &Protection, key: &str, error: &seal::Error) -> Error {
    Error::new(format!(
        "the seal \"{}\" of -config cannot decrypt the {key} of the source ({error}); it needs the \
         same key as the seal of the old server, and access to it",
        protection.kind()
    ))
}

impl OpenSeal {
    /// Checks that the KMS also unwraps the recovery key. Only an import needs this, because Vault
    /// stores no verifier of that key.
    pub(super) async fn check_recovery_key(&self, old: &Scratch) -> Result {
        let wrapped = old.get(RECOVERY_KEY).map_err(Error::of)?;
        let Some(wrapped) = wrapped.filter(|_| self.protection.is_auto()) else { return Ok(()) };
        let unwrapped = self.protection.unwrap_trusted(None, &wrapped).await;
        unwrapped
            .map(drop)
            .map_err(|error| cannot_decrypt(&self.protection, "recovery key", &error))
    }

    pub(super) const fn root_key(&self) -> &RootKey {
        &self.keys.root_key
    }

    /// Fails unless the content of a snapshot matches the checksums that its seal has encrypted.
    /// `summary` is `None` for a source that is no snapshot.
    pub(super) async fn check_snapshot(&self, summary: Option<&snapshot::Summary>) -> Result {
        let Some(summary) = summary else { return Ok(()) };
        let kek = self.keys.entered.as_ref();
        let problem = match self.protection.unwrap_trusted(kek, &summary.sealed).await {
            Ok(checksums) if summary.has_checksums(checksums.expose()) => return Ok(()),
            Ok(_) => "its content differs from its sealed checksums",
            Err(_) if summary.sealed.is_empty() => "it has no sealed checksums",
            Err(seal::Error::Seal(error)) if error.retryable => {
                return Err(Error::new(format!("cannot check the snapshot: {error}; try again")));
            }
            Err(_) => "the seal does not open its checksums",
        };
        Err(Error::new(format!(
            "the snapshot is incomplete or was changed: {problem}; save a new snapshot"
        )))
    }

    /// Unseals the converted data by its own seal records, and returns the root key.
    pub(super) async fn reopen(&self, new: &Scratch) -> Result<RootKey> {
        let opened = match self.keys.entered.clone() {
            Some(combined) => self.protection.unseal_with(new, combined).await,
            None => self.protection.auto_unseal(new).await,
        };
        let failed = |error| Error::new(format!("cannot unseal the converted data: {error}"));
        opened.map(|keys| keys.root_key).map_err(failed)
    }
}

/// Enters unseal keys, from a file or from the prompt, into one Shamir seal of the source.
struct KeyEntry<'a> {
    protection: &'a Protection,
    old: &'a Scratch,
    /// `None` for the main seal.
    name: Option<&'a SealName>,
    config: SealConfig,
}

/// Effect of one unseal key.
enum KeyOutcome {
    /// More keys are needed.
    Accepted,
    Repeated,
    /// The text has not the form of a key.
    Malformed,
    /// The key was the last one, and the keys do not open the seal.
    Wrong,
    Unsealed(UnsealedKeys),
}

impl KeyEntry<'_> {
    async fn open(&self, keys: &UnsealKeys<'_>) -> Result<UnsealedKeys> {
        match keys {
            UnsealKeys::Given(read) => self.enter_given(&read().map_err(Error::new)?).await,
            UnsealKeys::Asked(ask) => self.ask(*ask).await,
        }
    }

    async fn enter(&self, text: &Secret<String>) -> Result<KeyOutcome> {
        let Ok(key) = node::decode_key(text.expose()) else { return Ok(KeyOutcome::Malformed) };
        let before = self.keys_entered();
        Ok(match self.protection.enter_key(self.old, self.name, key).await {
            Ok(UnsealOutcome::Unsealed(keys)) => KeyOutcome::Unsealed(keys),
            Ok(UnsealOutcome::Progress(now)) if now.entered == before => KeyOutcome::Repeated,
            Ok(UnsealOutcome::Progress(_)) => KeyOutcome::Accepted,
            Err(seal::Error::KeyTooShort(_) | seal::Error::KeyTooLong(_)) => KeyOutcome::Malformed,
            Err(seal::Error::InvalidKey) => KeyOutcome::Wrong,
            Err(error) => return Err(unreadable(error)),
        })
    }

    async fn enter_given(&self, keys: &[(usize, Secret<String>)]) -> Result<UnsealedKeys> {
        let mut repeated = String::new();
        for (line, key) in keys {
            match self.enter(key).await? {
                KeyOutcome::Accepted => {}
                KeyOutcome::Repeated => repeated = format!(" (line {line} repeats an earlier key)"),
                KeyOutcome::Malformed => {
                    return Err(Error::new(format!(
                        "line {line} of -keys-file is no unseal key; write one key a line, in hex or \
                         base64, and decrypt keys that are encrypted with PGP first"
                    )));
                }
                KeyOutcome::Wrong => return Err(Error::new(self.wrong_keys())),
                KeyOutcome::Unsealed(keys) => return Ok(keys),
            }
        }

        Err(Error::new(format!(
            "{}, and -keys-file has {}{repeated}",
            self.describe_need(),
            self.keys_entered()
        )))
    }

    /// Asks until the seal opens. An empty answer ends the import.
    async fn ask(
        &self,
        ask: &dyn Fn(&str) -> Result<Secret<String>, String>,
    ) -> Result<UnsealedKeys> {
        // Beside an auto-unseal, a Shamir seal is an emergency seal.
        let kind = if self.protection.is_auto() { "Emergency" } else { "Unseal" };
        let mut remark = "";
        let mut mistakes = 0;
        while mistakes < MISTAKES_MAX {
            let number = self.keys_entered() + 1;
            let threshold = self.config.threshold;
            let question = format!("{remark}{kind} key {number} of {threshold} (will be hidden): ");
            let answer = ask(&question).map_err(|why| format!("{}; {why}", self.describe_need()));
            let answer = answer.map_err(Error::new)?;
            if answer.expose().is_empty() {
                return Err(Error::new(format!(
                    "{}, and got {}",
                    self.describe_need(),
                    self.keys_entered()
                )));
            }

            remark = match self.enter(&answer).await? {
                KeyOutcome::Accepted => "",
                KeyOutcome::Repeated => "This key was entered before.\n",
                KeyOutcome::Malformed => "This is no unseal key in hex or base64.\n",
                KeyOutcome::Wrong => "These keys do not open the source. Begin again.\n",
                KeyOutcome::Unsealed(keys) => return Ok(keys),
            };
            mistakes += usize::from(!remark.is_empty());
        }
        Err(Error::new(self.wrong_keys()))
    }

    fn keys_entered(&self) -> usize {
        self.protection.unseal_keys(self.name).map_or(0, |(_, progress)| progress.entered)
    }

    /// Returns the sentence that says how many keys the seal needs.
    fn describe_need(&self) -> String {
        let subject = match self.name {
            Some(name) => format!("the seal \"{name}\" of the snapshot"),
            None => "the source".to_owned(),
        };
        match self.config.threshold {
            1 => format!("{subject} needs its unseal key"),
            threshold => format!("{subject} needs {threshold} different unseal keys"),
        }
    }

    fn wrong_keys(&self) -> String {
        format!(
            "the unseal keys do not open the source: at least one is wrong, or belongs to another \
             server or an earlier rekey; {}",
            self.describe_need()
        )
    }
}

fn unreadable(error: seal::Error) -> Error {
    Error::new(format!("cannot read the seal of the source: {error}"))
}
