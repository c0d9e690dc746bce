//! Saves a safety snapshot before a recovery overwrites an object.

use access::Policies;
use barrier::Class;
use engine_kv::kv::SecretEntry;
use logical::{Error, IfUnsaved, Memo, Namespace, Result, warn_early};
use mount::keys;

use super::{Locality, Recovery};

/// An object whose writes pause while a recovery or a join replaces it.
#[derive(Clone, Eq, PartialEq)]
pub enum Replaced {
    /// All entries that a primary can send.
    All,
    /// The record, data and tasks of the mount with this UUID.
    Mount(String),
    /// A KV secret or folder.
    Secrets {
        /// Folder of the mount's data.
        data_prefix: String,
        /// Path below the mount. The path of a folder is empty or ends in a slash.
        path: String,
    },
    /// An ACL policy.
    Policy {
        /// Storage prefix of the namespace.
        namespace_prefix: String,
        /// Name of the policy.
        name: String,
    },
}

/// A recovery that is about to overwrite an object.
pub struct Overwrite<'a> {
    /// `None` if writes can continue, because the recovery skips what they change.
    pub paused: Option<&'a Replaced>,
    /// The flag that names the object in the undo command, such as `mount`.
    pub flag: &'static str,
    /// The value of that flag.
    pub name: &'a str,
    /// What the recovery does if the save fails.
    pub if_unsaved: IfUnsaved,
}

/// The outcome of the save, which all later attempts of the request share.
#[derive(Clone)]
struct Saved {
    paused: Option<Replaced>,
    /// The texts that the client has not received yet.
    warnings: Vec<String>,
}

impl Replaced {
    /// Reports whether a storage key belongs to the object.
    pub fn contains(&self, key: &str) -> bool {
        match self {
            Self::All => keys::known_rule(key).is_none_or(|rule| rule.class != Class::Private),
            Self::Mount(uuid) => keys::owner(key, None).mount == Some(uuid.as_str()),
            Self::Secrets { data_prefix, path } => is_entry_of_secrets(key, data_prefix, path),
            Self::Policy { namespace_prefix, name } => {
                key.strip_prefix(namespace_prefix).and_then(Policies::name_in_key)
                    == Some(name.as_str())
            }
        }
    }
}

/// Reports whether a storage key belongs to the KV secret at `path`, or to one in that folder.
fn is_entry_of_secrets(key: &str, data_prefix: &str, path: &str) -> bool {
    let (_, in_namespace) = Namespace::split_key(key);
    let entry = in_namespace.strip_prefix(data_prefix).and_then(SecretEntry::parse);
    let Some(entry) = entry else { return false };

    let is_folder = path.is_empty() || path.ends_with('/');
    if is_folder { entry.path.starts_with(path) } else { entry.path == path }
}

impl Recovery<'_> {
    /// Saves the safety snapshot, and then returns the error that reruns the handler. Returns `Ok`
    /// only if an earlier attempt has saved the snapshot. The handler calls this after its last
    /// check.
    pub(super) async fn save_first(
        &self,
        flag: &'static str,
        name: &str,
        paused: Option<Replaced>,
    ) -> Result<()> {
        match self.cx.memo.get::<_, Saved>(&()) {
            Some(saved) if saved.paused == paused => return Ok(()),
            Some(_) => {
                return Err(Error::invalid(
                    "another mount has taken the path meanwhile, so nothing was recovered; run the \
                     command again",
                ));
            }
            None => {}
        }

        let if_unsaved = IfUnsaved::from_parameters(
            self.input.allow_unsaved || self.input.force,
            self.input.reject_losses,
        );
        let overwrite = Overwrite { paused: paused.as_ref(), flag, name, if_unsaved };
        let texts = self.host(Locality::Local)?.save_first(overwrite, self.cx.memo).await?;

        // `warn_early` sends a text at once if the client listens, and otherwise returns it for the
        // response.
        let warnings = texts.into_iter().filter_map(warn_early).collect();
        Err(self.rerun_with(Saved { paused, warnings }))
    }
}

/// Returns the texts about the safety snapshot that belong in the response.
pub(super) fn warnings(memo: &Memo) -> Vec<String> {
    memo.get::<_, Saved>(&()).map(|saved| saved.warnings).unwrap_or_default()
}
