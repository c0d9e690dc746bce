//! The policy store, with a cache of compiled policies.

use std::{num::NonZeroU32, sync::Arc};

use identity::{Identities, Profile};
use jiff::Timestamp;
use logical::{Error, Namespace, PeekView, Reason, Result, View, budget, keys_below};
use policy::{Acl, Policy, TEMPLATE_BYTES_MAX, TemplateOptions};

use crate::{
    PolicyRecord, PolicyWrite, json,
    policies::compiled::{CompiledAcl, ParsedPolicy, PolicyCache},
    time::earlier,
};

pub(crate) mod compiled;
mod foreign;
mod of_token;
pub(crate) mod record;
mod restrictions;
mod sample;

/// Storage folder that holds each policy under its name.
const FOLDER: &str = "sys/policy/";

/// Number of policy rules whose compilation is one unit of a task's [`budget`].
const RULES_PER_UNIT: usize = 8;
/// Number of bytes of a policy that one unit of the budget parses.
const PARSED_BYTES_PER_UNIT: usize = 128;

const ROOT: &str = "root";
const DEFAULT: &str = "default";
const RESPONSE_WRAPPING: &str = "response-wrapping";

/// All policies of a namespace.
pub struct Policies {
    namespace: Namespace,
    /// Policy store of the parent namespace.
    parent: Option<Arc<Self>>,
    identities: Arc<Identities>,
    cache: Arc<PolicyCache>,
}

/// Whether policies that are read may be added to the cache.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Cacheable {
    /// The policies that the transaction reads may be cached, because it has accessed only the
    /// caller's token so far.
    Yes,
    /// The policies that this transaction reads must not be cached, because another request may
    /// have changed them since.
    No,
}

impl Policies {
    /// Loads the policies of a store, and creates the built-in ones in a new store.
    pub(crate) async fn load(
        namespace: &Namespace,
        parent: Option<Arc<Self>>,
        view: &dyn View,
        identities: Arc<Identities>,
        now: Timestamp,
    ) -> Result<Self> {
        for (name, text) in
            [(DEFAULT, policy::DEFAULT), (RESPONSE_WRAPPING, policy::RESPONSE_WRAPPING)]
        {
            let is_needed = match Error::unless_damaged(view.get(&key(name)).await)? {
                Some(stored) => stored.is_none(),
                // The damaged text of `default` may have been stricter, so only an operator may
                // replace it.
                None => name == RESPONSE_WRAPPING,
            };
            if is_needed {
                view.put_record(&key(name), &PolicyRecord::first(name, text, now))?;
            }
        }

        Ok(Self { namespace: namespace.clone(), parent, identities, cache: Arc::default() })
    }

    /// Returns the name of the policy that is stored at a key within a namespace.
    pub fn name_in_key(key: &str) -> Option<&str> {
        key.strip_prefix(FOLDER)
    }

    /// Removes a policy from the cache, after another node or cluster has changed it.
    pub fn outdate(&self, name: &str) {
        self.cache.forget(name);
    }

    /// Reports whether a policy exists. A damaged one does.
    pub async fn exists(&self, view: &dyn View, name: &str, now: Timestamp) -> Result<bool> {
        let name = name.to_lowercase();
        if name == ROOT {
            return Ok(true);
        }

        let Ok(key) = checked_key(&name) else { return Ok(false) };
        let stored = Error::unless_damaged(view.get_parsed(&key).await)?;
        let is_live = |record: Arc<json::Cached<PolicyRecord>>| record.0.is_live(now);
        Ok(stored.is_none_or(|stored| stored.is_some_and(is_live)))
    }

    /// Returns a policy. The name is case-insensitive. The text of `root` is empty.
    pub async fn get(
        &self,
        view: &dyn View,
        name: &str,
        now: Timestamp,
    ) -> Result<Option<PolicyRecord>> {
        let name = name.to_lowercase();
        if name == ROOT {
            return Ok(Some(PolicyRecord::root()));
        }

        let Ok(key) = checked_key(&name) else { return Ok(None) };
        let record: Option<PolicyRecord> = json::get(view, &key).await?;
        Ok(record.filter(|record| record.is_live(now)))
    }

    /// Writes a policy. The name is converted to lower case, and the text may be encoded in base64.
    /// Returns the parsed policy.
    pub async fn set(
        &self,
        view: &dyn View,
        name: &str,
        write: PolicyWrite<'_>,
        now: Timestamp,
    ) -> Result<Policy> {
        let name = name.to_lowercase();
        if name == ROOT || name == RESPONSE_WRAPPING {
            return Err(Error::invalid(format!("cannot update \"{name}\" policy")));
        }

        let text = decode_text(write.text);
        if text.is_empty() {
            return Err(Error::invalid("'policy' parameter not supplied or empty"));
        }

        let key = checked_key(&name)?;
        budget::spend(text.len() / PARSED_BYTES_PER_UNIT).await;
        let policy = Policy::parse_new(&name, &text).map_err(invalid_policy)?;

        let old = Error::unless_damaged(self.get(view, &name, now).await)?.flatten();
        let cas_required = old.as_ref().is_some_and(|old| old.cas_required);
        check_version(&write, old.as_ref(), cas_required)?;

        let record = PolicyRecord {
            name: name.clone(),
            text,
            version: old.map_or(0, |old| old.version) + 1,
            modified: Some(now),
            expiration: write.expiration,
            cas_required: write.cas_required.unwrap_or(cas_required),
            wildcards: write.wildcards,
            slashes: write.slashes,
        };
        view.put_record(&key, &record)?;

        self.forget_on_commit(view, name);
        Ok(policy)
    }

    /// Checks and stores a policy of an import or a recovery, which keeps its version. This does not
    /// update the cache.
    pub fn import(view: &dyn View, record: &PolicyRecord) -> Result<()> {
        let key = checked_key(&record.name)?;
        Policy::parse_new(&record.name, &record.text).map_err(invalid_policy)?;
        view.put_record(&key, record)
    }

    /// Deletes a policy, if it exists.
    pub async fn delete(&self, view: &dyn View, name: &str) -> Result<()> {
        let name = name.to_lowercase();
        match name.as_str() {
            DEFAULT => return Err(Error::invalid("cannot delete default policy")),
            ROOT | RESPONSE_WRAPPING => {
                return Err(Error::invalid(format!("cannot delete \"{name}\" policy")));
            }
            _ => {}
        }

        let Ok(key) = checked_key(&name) else { return Ok(()) };
        view.delete(&key)?;
        self.forget_on_commit(view, name);
        Ok(())
    }

    /// Returns the sorted names of all policies, with `root` at the end. The policy of wrapping
    /// tokens is hidden.
    pub async fn list(&self, view: &dyn View) -> Result<Vec<String>> {
        let mut names = keys_below(view, FOLDER, usize::MAX).await?;
        names.retain(|name| name != RESPONSE_WRAPPING);
        names.sort();
        names.push(ROOT.to_owned());
        Ok(names)
    }

    /// Returns the access control list of the named policies, from the cache if possible. With the
    /// `profile` of an entity, the templates in the policies get that entity's values.
    async fn compile(
        &self,
        view: &dyn View,
        names: &[String],
        profile: Option<&Profile>,
        now: Timestamp,
        cacheable: Cacheable,
    ) -> Result<CompiledAcl> {
        let serial = profile.map(|profile| profile.serial);
        if let Some(compiled) = self.cache.compiled(names, serial, now) {
            return Ok(compiled);
        }

        let shared = match self.cache.compiled(names, None, now) {
            Some(shared) => shared,
            None => Box::pin(self.compile_shared(view, names, now, cacheable)).await?,
        };
        let Some(profile) = profile else { return Ok(shared) };

        let compiled = Box::pin(self.fill_templates(shared, profile, now)).await;
        if cacheable == Cacheable::Yes {
            self.cache.insert_acl(names, serial, &compiled);
        }
        Ok(compiled)
    }

    /// Compiles the list of a token without an entity. The lists of entities build on it.
    async fn compile_shared(
        &self,
        view: &dyn View,
        names: &[String],
        now: Timestamp,
        cacheable: Cacheable,
    ) -> Result<CompiledAcl> {
        let generation = self.cache.generation();
        let mut sources = Vec::<ParsedPolicy>::with_capacity(names.len());
        for name in names {
            let parsed = match self.cache.parsed(name) {
                Some(parsed) => parsed,
                None => {
                    let parsed = self.read_and_parse(view, name, now).await?;
                    if cacheable == Cacheable::Yes {
                        self.cache.insert_policy(name, &parsed, generation);
                    }
                    parsed
                }
            };
            sources.extend(parsed.filter(|parsed| parsed.is_live(now)));
        }

        let policies: Vec<_> = sources.iter().map(|it| Arc::clone(&it.policy)).collect();
        let acl = Arc::new(compile_all(&policies, now).await);
        let expires = sources.iter().map(|it| it.expiration).fold(acl.expires(), earlier);
        let bytes = sources.iter().map(|it| it.bytes).sum();
        let compiled = CompiledAcl { generation, expires, acl, bytes, sources: sources.into() };

        if cacheable == Cacheable::Yes {
            self.cache.insert_acl(names, None, &compiled);
        }
        Ok(compiled)
    }

    /// Returns the access control list of an entity: `shared`, with the entity's values in its
    /// templates. If the values are too large, the list allows nothing.
    async fn fill_templates(
        &self,
        shared: CompiledAcl,
        profile: &Profile,
        now: Timestamp,
    ) -> CompiledAcl {
        let mut policies = Vec::with_capacity(shared.sources.len());
        let mut copied_bytes = 0;
        let mut inserted_bytes = 0;

        for parsed in &*shared.sources {
            if parsed.policy.templated {
                copied_bytes += parsed.bytes;
                budget::spend(parsed.policy.rules.len() / RULES_PER_UNIT).await;
            }

            let Ok(filled) = parsed.filled(profile, &mut inserted_bytes) else {
                self.warn_of_large_templates(&parsed.policy);
                // Dropping only this policy is unsafe, because the other policies could allow what
                // it denies. So the entity gets an empty list.
                let acl = Arc::new(Acl::at(&[], now));
                return CompiledAcl { acl, bytes: 0, ..shared.clone() };
            };
            policies.push(filled);
        }

        // If possible, the entity's list adds only the filled rules to the shared list, and only
        // the policies with templates count for its size. Otherwise all policies are compiled
        // again.
        let extended = shared.acl.with_filled(&policies, now);
        let own_bytes = if extended.is_some() { copied_bytes } else { shared.bytes };
        let acl = match extended {
            Some(acl) => acl,
            None => compile_all(&policies, now).await,
        };

        let expires = earlier(shared.expires, acl.expires());
        CompiledAcl { expires, acl: Arc::new(acl), bytes: own_bytes + inserted_bytes, ..shared }
    }

    fn warn_of_large_templates(&self, policy: &Policy) {
        tracing::warn!(
            policy = policy.name.as_str(),
            namespace = %self.namespace.path,
            "a token may do nothing, because templates insert more than \
             {TEMPLATE_BYTES_MAX} bytes into its policies; shorten the metadata of its \
             entity, or use fewer templates"
        );
    }

    /// Reads and parses a stored policy. Returns `None` if it does not exist or has expired.
    async fn read_and_parse(
        &self,
        view: &dyn View,
        name: &str,
        now: Timestamp,
    ) -> Result<Option<ParsedPolicy>> {
        // The commit does not check this read, as it does not check cached policies.
        let Some(record) = self.get(&PeekView(view), name, now).await? else { return Ok(None) };

        let policy = Policy::parse(name, &record.text).map_err(Error::internal)?;
        if let Some(warning) = record.warning() {
            tracing::warn!("{warning}");
        }

        Ok(Some(ParsedPolicy {
            policy: Arc::new(policy),
            options: TemplateOptions { wildcards: record.wildcards, slashes: record.slashes },
            expiration: record.expiration,
            bytes: record.text.len(),
        }))
    }

    /// Removes a policy from the cache after the commit.
    fn forget_on_commit(&self, view: &dyn View, name: String) {
        let cache = Arc::clone(&self.cache);
        view.on_commit(Box::new(move || cache.forget(&name)));
    }
}

/// Checks the check-and-set parameter of a write. The values -1 and 0 ask for a new policy.
fn check_version(
    write: &PolicyWrite<'_>,
    old: Option<&PolicyRecord>,
    cas_required: bool,
) -> Result<()> {
    match (write.cas, old) {
        (None, _) if cas_required => Err(cas_error(Reason::CasRequired, "required for this call")),
        (None, _) | (Some(-1 | 0), None) => Ok(()),
        (Some(-1), Some(_)) => Err(cas_error(Reason::CasMismatch, "set to -1 on existing entry")),
        (Some(cas), Some(old)) if cas == old.version => Ok(()),
        (Some(_), _) => Err(cas_error(Reason::CasMismatch, "did not match the current version")),
    }
}

fn cas_error(reason: Reason, problem: &str) -> Error {
    Error::invalid(format!("check-and-set parameter {problem}")).with_reason(reason)
}

fn invalid_policy(error: policy::Error) -> Error {
    let line = error.line.and_then(NonZeroU32::new);
    Error { reason: Reason::InvalidPolicy, line, ..Error::invalid(error.to_string()) }
}

/// Decodes the text of a policy if it is in base64.
fn decode_text(text: &str) -> String {
    let bytes = crypto::base64::decode(text).ok().filter(|bytes| !bytes.is_empty());
    bytes.and_then(|bytes| String::from_utf8(bytes).ok()).unwrap_or_else(|| text.to_owned())
}

fn key(name: &str) -> String {
    format!("{FOLDER}{name}")
}

/// Returns the storage key of a policy, or an error if the name is invalid.
fn checked_key(name: &str) -> Result<String> {
    let key = key(name);
    plugin_api::key::check_key(&key).map_err(|_| Error::invalid("invalid policy name"))?;
    Ok(key)
}

async fn compile_all(policies: &[Arc<Policy>], now: Timestamp) -> Acl {
    let rules: usize = policies.iter().map(|policy| policy.rules.len()).sum();
    budget::spend(rules / RULES_PER_UNIT).await;
    Acl::at(policies, now)
}
