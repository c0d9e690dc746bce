//! Finds tokens in the source, and decides whether they move.
//!
//! A token moves only if all its ancestors do. So the import completes a revocation that Vault has
//! not finished.
//!
//! The parent of a token can be in an ancestor namespace, and so can the token that owns a lease or
//! a cubbyhole. A *lineage* therefore has the token stores of a namespace and of all its ancestors.
//!
//! The *text* of a token is the string that a client sends. Its *name* is the salted hash of the
//! text, under which the source stores the record.

use std::{cell::RefCell, collections::HashMap, iter};

use access::{import::Store, namespace_of_token};
use bytes::Bytes;
use crypto::{Hmac, Secret, random};

use super::{
    LEASES, TOKENS,
    record::{OldLease, OldToken},
};
use crate::{
    Error, Result,
    part::Part,
    tables::{MountState, Tenant},
};

pub(super) const SALT: &str = "sys/token/salt";

/// Maximum number of cached results for parents. A full cache is emptied.
const CACHED_MAX: usize = 10_000;

/// Maximum number of ancestors of a token. It ends the search in a cycle of damaged records.
const ANCESTORS_MAX: usize = 1000;

/// What becomes of a token.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Fate {
    Moves,
    /// The token or an ancestor has expired, or was revoked.
    Ended,
    /// The token, an ancestor, or their auth method or entity is skipped, or cannot move.
    Skipped,
}

/// A token of the source, with its lease.
pub(super) struct StoredToken {
    pub(super) token: OldToken,
    pub(super) lease: Option<OldLease>,
}

/// The result of judging one token without its ancestors.
enum Verdict {
    Final(Fate),
    /// The token moves if its parent does. This is the text of the parent.
    AsParent(Secret<String>),
}

/// The token store of one namespace, in the source and in the result. It is the *home* of the
/// tokens that were created in this namespace.
pub(super) struct Home<'t, 'a> {
    pub(super) tenant: &'t Tenant<'a>,
    /// The section `auth/token/` of the report. Its storage keys are relative to the namespace.
    pub(super) part: Part<'a>,
    /// The token store in the result.
    pub(super) store: Store,
    salt: Secret<String>,
    hmac: Hmac,
}

/// The token stores of a namespace and of its ancestors.
pub(super) struct Lineage<'t, 'a> {
    pub(super) own: Home<'t, 'a>,
    /// The parent comes first.
    pub(super) ancestors: Vec<Home<'t, 'a>>,
    /// Results of [`fate`](Self::fate), by the hash of the token.
    cache: RefCell<HashMap<[u8; 32], Fate>>,
}

impl<'t, 'a> Home<'t, 'a> {
    fn open(tenant: &'t Tenant<'a>) -> Result<Self> {
        let part = tenant.area("auth/token/", "", "");
        let salt = read_salt(&part).map_err(|reason| {
            Error::fatal(format!("the salt of {} is not readable: {reason}", part.path))
        })?;

        let store = Store::new(part.namespace.clone(), salt.clone());
        let hmac = Hmac::new(salt.as_bytes());
        Ok(Self { tenant, part, store, salt: Secret::new(salt), hmac })
    }

    /// Returns the SHA-1 hash of a text with the salt, which the source uses for custom tokens.
    pub(super) fn weak_hash(&self, text: &str) -> String {
        salted(self.salt.expose(), text)
    }

    /// Returns the name under which the source stores a token.
    pub(super) fn name(&self, token: &str) -> String {
        if self.part.namespace.is_root() && !token.contains('.') {
            self.weak_hash(token)
        } else {
            format!("h{}", self.hmac.sign_hex(token.as_bytes()))
        }
    }

    /// Reads the token with a name, and its lease.
    pub(super) fn read(&self, name: &str) -> Result<Option<StoredToken>> {
        let Some(json) = self.get(&format!("{TOKENS}{name}"))? else { return Ok(None) };
        let mut token = OldToken::parse(&json)?;
        if self.name(token.text.expose()) != name {
            return Err(Error::item("its record does not match the salt of the token store"));
        }

        let namespace = &self.part.namespace;
        let suffix = if namespace.is_root() { String::new() } else { format!(".{}", namespace.id) };
        // OpenBao adds the namespace to the entity ID of an older token when it reads the token.
        let entity = &mut token.entry.entity_id;
        if !entity.is_empty() && !entity.contains('.') {
            entity.push_str(&suffix);
        }

        let lease = self.get(&format!("{LEASES}{}/{name}{suffix}", token.entry.path))?;
        let lease = lease.map(|json| OldLease::parse(&json)).transpose()?;
        Ok(Some(StoredToken { token, lease }))
    }

    /// Reads an entry, and fails if it is damaged. A missing one would mean that the token was revoked.
    fn get(&self, key: &str) -> Result<Option<Bytes>> {
        if self.part.has_damaged(key) {
            return Err(Error::item("its record or its lease is damaged"));
        }
        self.part.get(key)
    }

    /// Reports whether `-skip` names a token or its entity, without which the token can do nothing.
    fn is_skipped(&self, token: &OldToken) -> bool {
        if self.part.is_skipped(&item_path(token)) {
            return true;
        }

        let entity = &token.entry.entity_id;
        let entity_path = format!("{}identity/entity/id/{entity}", self.part.namespace.path);
        !entity.is_empty() && self.part.run.skips(&entity_path)
    }

    /// Returns the fate of a token, without regard to its ancestors.
    fn fate(&self, StoredToken { token, lease }: &StoredToken) -> Fate {
        let is_live = match lease.as_ref().and_then(|lease| lease.expires) {
            Some(end) => end > self.part.run.now,
            None => token.never_expires(),
        };
        // A negative number of uses marks a token whose revocation has begun.
        if !is_live || token.entry.num_uses < 0 {
            return Fate::Ended;
        }

        if token.is_login() {
            let Some(method) = self.tenant.mount_of(&token.entry.path) else { return Fate::Ended };
            match method.state {
                MountState::Skipped | MountState::Refused => return Fate::Skipped,
                MountState::Moved => {}
            }
        }

        if self.is_skipped(token) { Fate::Skipped } else { Fate::Moves }
    }
}

impl<'t, 'a> Lineage<'t, 'a> {
    pub(super) fn open(tenant: &'t Tenant<'a>) -> Result<Self> {
        let parents = iter::successors(tenant.parent.as_deref(), |it| it.parent.as_deref());
        let ancestors = parents.map(Home::open).collect::<Result<_>>()?;
        Ok(Self { own: Home::open(tenant)?, ancestors, cache: RefCell::default() })
    }

    /// Returns the store that has a token, unless its namespace is outside of this lineage.
    pub(super) fn home(&self, token: &str) -> Option<&Home<'t, 'a>> {
        let id = namespace_of_token(token)?;
        iter::once(&self.own).chain(&self.ancestors).find(|it| *it.part.namespace.id == *id)
    }

    /// Returns the fate of a token of `home` that is read already.
    pub(super) fn fate_of(&self, home: &Home<'_, '_>, stored: &StoredToken) -> Result<Fate> {
        let parent = stored.token.parent.expose();
        match home.fate(stored) {
            Fate::Moves if !parent.is_empty() => self.fate(parent),
            fate => Ok(fate),
        }
    }

    /// Returns the fate of the token with this text. Follows the chain of parents until a token
    /// decides or a cached result is found.
    pub(super) fn fate(&self, token: &str) -> Result<Fate> {
        let mut text = Secret::new(token.to_owned());
        // The hashes of the token and of the ancestors that were read. All have the same fate.
        let mut visited = Vec::new();
        let fate = loop {
            let hash = crypto::sha256(text.expose().as_bytes());
            if let Some(&fate) = self.cache.borrow().get(&hash) {
                break fate;
            }
            if visited.len() == ANCESTORS_MAX {
                return Err(Error::item(format!("it has more than {ANCESTORS_MAX} ancestors")));
            }

            visited.push(hash);
            match self.verdict(text.expose())? {
                Verdict::Final(fate) => break fate,
                Verdict::AsParent(parent) => text = parent,
            }
        };

        let mut cache = self.cache.borrow_mut();
        if cache.len() >= CACHED_MAX {
            cache.clear();
        }
        cache.extend(visited.into_iter().map(|hash| (hash, fate)));
        Ok(fate)
    }

    /// Reads the token with a text, and judges it without its ancestors.
    fn verdict(&self, token: &str) -> Result<Verdict> {
        let Some(home) = self.home(token) else { return Ok(Verdict::Final(Fate::Ended)) };
        let stored = match home.read(&home.name(token)) {
            Ok(Some(stored)) => stored,
            Ok(None) => return Ok(Verdict::Final(Fate::Ended)),
            // The report names the damaged token when its own turn comes.
            Err(Error::Item(_)) => return Ok(Verdict::Final(Fate::Skipped)),
            Err(fatal) => return Err(fatal),
        };

        let has_parent = !stored.token.parent.expose().is_empty();
        Ok(match home.fate(&stored) {
            Fate::Moves if has_parent => Verdict::AsParent(stored.token.parent),
            fate => Verdict::Final(fate),
        })
    }

    /// Returns the ID by which the result refers to a token as a parent or as an owner.
    ///
    /// For a token of an ancestor namespace, this also writes an index entry. Through that entry,
    /// the token's revocation cleans up in this namespace.
    pub(super) fn attach(&self, view: &dyn logical::View, token: &str) -> Result<String> {
        let home =
            self.home(token).ok_or_else(|| Error::item("its token is in another namespace"))?;
        Ok(self.own.store.attach(view, &home.store, token)?)
    }
}

fn read_salt(part: &Part<'_>) -> Result<String> {
    match part.get(SALT)? {
        Some(salt) => String::from_utf8(salt.to_vec()).map_err(|_| Error::item("it is no text")),
        // The source creates the salt with the first token.
        None => Ok(random::uuid()),
    }
}

/// Returns the path of a token in the report, below `auth/token/`.
pub(super) fn item_path(token: &OldToken) -> String {
    format!("accessors/{}", token.entry.accessor)
}

/// Returns the SHA-1 hash of a salt and a text, in hexadecimal digits.
pub(super) fn salted(salt: &str, text: &str) -> String {
    hex::encode(crypto::sha1(Secret::new(format!("{salt}{text}")).expose().as_bytes()))
}
