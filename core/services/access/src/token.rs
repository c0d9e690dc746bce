//! The token store.
//!
//! Clients hold the *text* of a token. The storage has only its *ID*, which is an HMAC of the text.
//! Reading a token with `PeekView` or `View::peek` means that the commit does not check the read.

use std::sync::Arc;

use ::identity::Identities;
use bytes::Bytes;
use crypto::{Hmac, random};
use jiff::Timestamp;
use logical::{Namespace, PeekView, Result, View};
use serde::{Deserialize, Serialize};

use crate::{
    BatchCipher, Identity, MountLookup, TokenEntry, error,
    intent::{Intent, PrefixIntent},
    json,
    lease::records::LeaseRecords,
    token::{cache::TokenCache, delegation::Limit, imported::ImportedTokens},
};

pub(crate) mod ancestry;
pub(crate) mod batch;
pub(crate) mod cache;
mod create;
mod create_paths;
pub(crate) mod delegation;
pub(crate) mod entity;
pub(crate) mod entry;
pub(crate) mod foreign;
pub(crate) mod identity;
pub(crate) mod imported;
mod info;
pub(crate) mod issue;
mod names;
mod owner;
pub(crate) mod paths;
pub(crate) mod remains;
pub(crate) mod remote;
mod removed;
mod renew;
mod revoke;
mod revoke_entity;
pub(crate) mod role;
pub(crate) mod role_paths;
mod root_warning;
mod sample;
mod unmatched;
pub(crate) mod uses;

/// Maximum length of a token in bytes. Batch tokens are long, because they contain their record.
pub(crate) const TOKEN_BYTES_MAX: usize = 16 * 1024;

/// Storage key of the salt that is used to derive token IDs. The store never contains the tokens
/// themselves.
pub(crate) const SALT: &str = "sys/token/salt";

/// Folder of the token records, by token ID.
pub const IDS: &str = "sys/token/id/";

/// Folder of the accessor records, by the salted hash of the accessor.
const ACCESSORS: &str = "sys/token/accessor/";

/// Folder of the index of child tokens, `<parent>/<child>`. `<parent>` is a marker that the first
/// child creates.
const CHILDREN: &str = "sys/token/parent/";

/// All tokens of a namespace.
pub struct Tokens {
    /// HMAC key that derives the ID of a token from its text.
    hmac: Hmac,
    /// Salt of the accessor hashes.
    salt: String,
    cache: Arc<TokenCache>,
    leases: LeaseRecords,
    /// Cleanups of revoked tokens that a full storage could not store.
    unstored: remains::UnstoredIntents,
    mounts: Arc<dyn MountLookup>,
    identities: Arc<Identities>,
    cipher: Arc<dyn BatchCipher>,
    /// `None` unless the namespace was imported from Vault or OpenBao.
    imported: Option<ImportedTokens>,
    namespace: Namespace,
    /// Token store of the parent namespace.
    parent: Option<Arc<Self>>,
}

/// Stored index entry that maps an accessor to its token.
#[derive(Debug, Deserialize, Serialize)]
struct AccessorRecord {
    /// Token accessor in plain text, from which older releases list the accessors.
    accessor: String,
    /// ID of the token that the accessor belongs to.
    token: String,
}

impl Tokens {
    /// Loads the token store, and creates the salt in a new store.
    pub(crate) async fn load(
        namespace: &Namespace,
        parent: Option<Arc<Self>>,
        view: &dyn View,
        mounts: Arc<dyn MountLookup>,
        identities: Arc<Identities>,
        cipher: Arc<dyn BatchCipher>,
    ) -> Result<Self> {
        let salt = match view.get(SALT).await? {
            Some(salt) => String::from_utf8_lossy(&salt).into_owned(),
            None => {
                let salt = random::uuid();
                view.put(SALT, Bytes::from(salt.clone()))?;
                salt
            }
        };

        Ok(Self {
            unstored: Arc::default(),
            hmac: Hmac::new(salt.as_bytes()),
            salt,
            namespace: namespace.clone(),
            parent,
            cache: Arc::default(),
            leases: LeaseRecords::open(view).await?,
            mounts,
            identities,
            cipher,
            imported: ImportedTokens::load(view).await?,
        })
    }

    /// Returns the ID of a token: `h` and 64 hexadecimal digits.
    pub fn id(&self, token: &str) -> String {
        id(&self.hmac, token)
    }

    /// Returns the ID of a service token as a client sends it, which may be signed.
    fn id_of_text(&self, token: &str) -> String {
        self.id(self.verified_inner_token(token).as_ref().map_or(token, |token| token.expose()))
    }

    /// Returns the identity of a token, or `None` if the token is not valid.
    ///
    /// This must be the first call of a transaction, because the result is cached for later
    /// requests. Tokens with a limited number of uses are not cached, because each use changes
    /// their entry.
    pub async fn identify(
        &self,
        view: &dyn View,
        token: &str,
        now: Timestamp,
    ) -> Result<Option<Arc<Identity>>> {
        if !has_valid_length(token) {
            return Ok(None);
        }

        // The cache must know each token by one text only, or a revocation would miss the others.
        let inside = self.verified_inner_token(token);
        let token = inside.as_ref().map_or(token, |token| token.expose());

        if let Some(identity) = self.cache.find(token)
            && identity.is_live(now)
            && identity.all_profiles(|it| self.identities.is_current(it))
        {
            return Ok(Some(identity));
        }

        Box::pin(self.identify_and_cache(view, token, now)).await
    }

    async fn identify_and_cache(
        &self,
        view: &dyn View,
        token: &str,
        now: Timestamp,
    ) -> Result<Option<Arc<Identity>>> {
        if let Some(entry) = self.open_batch(view, token, now).await? {
            let until = entry.expires;
            return self.build_identity(view, token, "", entry, until).await.map(Some);
        }

        // The generation is read first, so that a change during the reads prevents the caching.
        let generation = self.cache.generation();
        let id = self.id(token);
        let Some(valid) = self.find_valid(view, &id, now).await? else { return Ok(None) };
        let identity = self.build_identity(view, token, &id, valid.entry, valid.until).await?;

        // The revocation of an ancestor in another namespace does not reach this cache.
        if identity.entry.num_uses == 0 && !valid.has_foreign_ancestor {
            self.cache.insert(&identity, token, generation);
        }
        Ok(Some(identity))
    }

    /// Works like [`identify`](Self::identify) without the cache, so the view sees the reads of the
    /// token and of all its ancestors. A standby needs them to validate its answer.
    pub async fn identify_from_storage(
        &self,
        view: &dyn View,
        token: &str,
        now: Timestamp,
    ) -> Result<Option<Arc<Identity>>> {
        if !has_valid_length(token) {
            return Ok(None);
        }

        if let Some(entry) = self.open_batch(view, token, now).await? {
            let until = entry.expires;
            return self.build_identity(view, token, "", entry, until).await.map(Some);
        }

        let id = self.id_of_text(token);
        let Some(valid) = self.find_valid(view, &id, now).await? else { return Ok(None) };
        self.build_identity(view, token, &id, valid.entry, valid.until).await.map(Some)
    }

    /// Reads the unfinished revocations of lease prefixes again, after another node has changed them.
    pub async fn refresh_revoked_prefixes(&self, view: &dyn View) -> Result<()> {
        self.leases.revoked.replace(&Intent::prefixes(&PeekView(view)).await?);
        self.cache.clear();
        Ok(())
    }

    /// Builds the identity of a valid token, and reads its entity and its limits. `id` is empty for
    /// a batch token. `until` is the earliest known expiry time of the token and its ancestors.
    async fn build_identity(
        &self,
        view: &dyn View,
        token: &str,
        id: &str,
        entry: TokenEntry,
        until: Option<Timestamp>,
    ) -> Result<Arc<Identity>> {
        let holder = self.holder(view, &entry.entity_id).await?;
        let holder = holder.in_epoch(&entry.entity_id, entry.entity_epoch);
        let TokenEntry { policies, delegation, .. } = &entry;
        let limits = Limit::read_all(&self.identities, view, policies, &holder, delegation).await?;

        let mut identity = Identity::new(token, id, entry, until).held_by(holder, limits);
        identity.caller.namespace = self.namespace.clone();
        Ok(Arc::new(identity))
    }

    /// Returns the entry of a service token, unless the token or one of its ancestors has ended.
    pub async fn entry(
        &self,
        view: &dyn View,
        id: &str,
        now: Timestamp,
    ) -> Result<Option<TokenEntry>> {
        Ok(self.find_valid(view, id, now).await?.map(|valid| valid.entry))
    }

    /// Returns the ID and the entry of a service or batch token. This reads the store and not the
    /// cache. The ID of a batch token is empty.
    pub async fn lookup(
        &self,
        view: &dyn View,
        token: &str,
        now: Timestamp,
    ) -> Result<Option<(String, TokenEntry)>> {
        if !has_valid_length(token) {
            return Ok(None);
        }

        if let Some(entry) = self.open_batch(view, token, now).await? {
            return Ok(Some((String::new(), entry)));
        }

        let id = self.id_of_text(token);
        Ok(self.entry(view, &id, now).await?.map(|entry| (id, entry)))
    }

    /// Returns the ID and the entry of the token with this accessor.
    pub async fn by_accessor(
        &self,
        view: &dyn View,
        accessor: &str,
        now: Timestamp,
    ) -> Result<Option<(String, TokenEntry)>> {
        let Some(id) = self.id_of_accessor(view, accessor).await? else { return Ok(None) };
        Ok(self.entry(view, &id, now).await?.map(|entry| (id, entry)))
    }

    /// Returns the ID of the stored token with this accessor, even if the token has ended.
    async fn id_of_accessor(&self, view: &dyn View, accessor: &str) -> Result<Option<String>> {
        let key = accessor_key(&self.salt, accessor);
        Ok(json::get::<AccessorRecord>(view, &key).await?.map(|record| record.token))
    }

    /// Returns the number of stored service tokens, including expired ones that are not removed yet.
    pub async fn count(&self, view: &dyn View) -> Result<usize> {
        let mut walk = logical::Walk::new(view, IDS);
        let mut count = 0;
        while walk.next().await?.is_some() {
            count += 1;
        }
        Ok(count)
    }

    /// Reports whether a service token exists. The commit checks that the token has not changed
    /// since.
    pub(crate) async fn exists(&self, view: &dyn View, id: &str) -> Result<bool> {
        Ok(view.get(&id_key(id)).await?.is_some())
    }

    /// Returns the lease store, which also has the leases of tokens.
    pub(crate) fn leases(&self) -> &LeaseRecords {
        &self.leases
    }

    /// Reads the entry of a service token without checking whether the token is valid.
    pub async fn stored(&self, view: &dyn View, id: &str) -> Result<Option<TokenEntry>> {
        match id.is_empty() {
            true => Ok(None),
            false => json::get(view, &id_key(id)).await,
        }
    }

    /// Replaces the stored entry of a token.
    fn replace(&self, view: &dyn View, id: &str, entry: &TokenEntry) -> Result<()> {
        view.put_record(&id_key(id), entry)?;
        self.forget(view, id);
        Ok(())
    }

    /// Removes a token from the cache after the commit.
    fn forget(&self, view: &dyn View, id: &str) {
        let cache = Arc::clone(&self.cache);
        let id = id.to_owned();
        view.on_commit(Box::new(move || cache.forget(&id)));
    }

    /// Invalidates the cache entries of all tokens with a parent after the commit, because an
    /// ancestor has ended or expires earlier than before.
    fn forget_descendants(&self, view: &dyn View) {
        let cache = Arc::clone(&self.cache);
        view.on_commit(Box::new(move || cache.forget_descendants()));
    }

    /// Marks all leases below the prefix of `intent` as revoked once the transaction commits.
    pub(crate) fn mark_prefix_revoked(&self, view: &dyn View, intent: &PrefixIntent) {
        let cache = Arc::clone(&self.cache);
        let revoked = Arc::clone(&self.leases.revoked);
        let intent = intent.clone();

        view.on_commit(Box::new(move || {
            if revoked.add(&intent) {
                cache.clear();
            }
        }));
    }

    /// Returns the entry of a valid token for a change. The commit checks that the entry has not
    /// changed since.
    async fn entry_for_update(
        &self,
        view: &dyn View,
        id: &str,
        now: Timestamp,
    ) -> Result<TokenEntry> {
        // The result is unused. This read makes the commit check the record, which `entry` does
        // not.
        self.exists(view, id).await?;
        self.entry(view, id, now).await?.ok_or_else(error::token_not_found)
    }
}

/// Reports whether a text is neither empty nor too long for a token.
const fn has_valid_length(token: &str) -> bool {
    !token.is_empty() && token.len() <= TOKEN_BYTES_MAX
}

/// Returns the ID of a token in the store with this HMAC key.
pub(crate) fn id(hmac: &Hmac, token: &str) -> String {
    ["h", &hmac.sign_hex(token.as_bytes())].concat()
}

fn accessor_key(salt: &str, accessor: &str) -> String {
    [ACCESSORS, &hex::encode(accessor_hash(salt, accessor))].concat()
}

fn accessor_hash(salt: &str, accessor: &str) -> [u8; 20] {
    crypto::sha1([salt, accessor].concat().as_bytes())
}

fn id_key(id: &str) -> String {
    [IDS, id].concat()
}

pub(crate) fn children_marker(parent: &str) -> String {
    format!("{CHILDREN}{parent}")
}

fn child_key(parent: &str, child: &str) -> String {
    format!("{CHILDREN}{parent}/{child}")
}
