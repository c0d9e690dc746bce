//! Accounts of ACME clients (RFC 8555, section 7.3).

use crypto::hash::sha256;
use jose::{Jwk, PublicKey};
use sdk::{Base64, Collection, Error, JsonSchema, Reply, View};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    config::EabPolicy,
    directory::Directory,
    eab::{self, Binding},
    jws::Jws,
    problem::{Cause, Result, set},
    protocol::{Signed, document},
};

/// The accounts by ID, in the local data.
pub(super) const ACCOUNTS: Collection<Account> = Collection::new("acme/accounts/");
/// The IDs of the accounts by [`index_name`], in the local data.
const BY_KEY: Collection<String> = Collection::new("acme/account-keys/");

/// Maximum number of contacts of an account.
const CONTACTS_MAX: usize = 16;
/// Maximum length of a contact.
const CONTACT_BYTES_MAX: usize = 320;

/// An account. Its times are Unix seconds.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct Account {
    pub(super) id: String,
    /// The `SubjectPublicKeyInfo`.
    pub(super) key: Base64,
    /// Path of the only directory that accepts the account.
    pub(super) directory: String,
    pub(super) status: AccountStatus,
    pub(super) contacts: Vec<String>,
    pub(super) terms_agreed: bool,
    pub(super) binding: Option<Binding>,
    pub(super) created: i64,
    /// Time at which the account was deactivated or revoked.
    pub(super) ended: Option<i64>,
    /// Time from which tidy counts the account as unused, if it has no orders.
    pub(super) idle_since: i64,
}

#[derive(Clone, Copy, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum AccountStatus {
    Valid,
    Deactivated,
    Revoked,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Payload {
    contact: Option<Vec<String>>,
    status: Option<String>,
    terms_of_service_agreed: Option<bool>,
    only_return_existing: Option<bool>,
    external_account_binding: Option<Jws>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct KeyChange {
    account: String,
    old_key: Jwk,
}

impl Account {
    /// Reads the account with this URL. Only the ID counts, so the mount can get another address.
    pub(super) async fn named(view: &dyn View, directory: &Directory, url: &str) -> Result<Self> {
        let id = id_in(url);
        let found = if is_id(id) { ACCOUNTS.get(&view.local(), id).await? } else { None };
        let text = "this directory has no such account; register again";
        let found = found.filter(|account| account.directory == directory.path);
        Ok(found.ok_or_else(|| Cause::AccountDoesNotExist.problem(text))?)
    }

    pub(super) fn public_key(&self) -> sdk::Result<PublicKey> {
        PublicKey::from_der(&self.key.0).map_err(Error::internal)
    }

    /// Fails if the account may not make requests.
    pub(super) fn check_usable(&self, directory: &Directory) -> Result<()> {
        if self.status != AccountStatus::Valid {
            return Cause::Unauthorized
                .fail("the account is deactivated or revoked; register with a new key");
        }
        if directory.config.eab_policy == EabPolicy::AlwaysRequired && self.binding.is_none() {
            return Cause::ExternalAccountRequired.fail(
                "the account has no external account binding; register with a new key and one",
            );
        }
        Ok(())
    }

    /// Stores the account. `view` is the view of the mount.
    pub(super) fn save(&self, view: &dyn View) -> sdk::Result<()> {
        ACCOUNTS.put(&view.local(), &self.id, self)
    }

    /// Deletes the account and its entry in the index.
    pub(super) fn delete(&self, view: &dyn View) -> sdk::Result<()> {
        BY_KEY.delete(&view.local(), &index_name(&self.directory, &self.key.0))?;
        ACCOUNTS.delete(&view.local(), &self.id)
    }

    /// Stores the account, and the entry that finds it by its key.
    pub(super) fn save_with_index(&self, view: &dyn View) -> sdk::Result<()> {
        BY_KEY.put(&view.local(), &index_name(&self.directory, &self.key.0), &self.id)?;
        self.save(view)
    }

    fn to_json(&self, directory: &Directory) -> Value {
        let mut body = json!({ "status": self.status, "orders": directory.url("orders") });
        if !self.contacts.is_empty() {
            set(&mut body, "contact", &self.contacts);
        }
        body
    }

    fn reply(&self, directory: &Directory, status: u16, body: &Value) -> Reply {
        document(status, body)
            .with_header("Location", directory.url(&format!("account/{}", self.id)))
    }
}

/// Reports whether a text has the form of a UUID, as all IDs of ACME have.
pub(super) fn is_id(text: &str) -> bool {
    text.len() == 36 && text.bytes().all(|it| it.is_ascii_hexdigit() || it == b'-')
}

/// Handles `new-account`.
pub(super) async fn create(request: &Signed<'_>) -> Result<Reply> {
    let directory = request.directory;
    let payload = request.message.payload::<Payload>()?;
    let only_existing = payload.only_return_existing == Some(true);
    if request.account.is_some() && !only_existing {
        return Cause::Malformed.fail("a new account needs jwk in the header, not kid");
    }

    if let Some(account) = find(request, &request.key).await? {
        account.check_usable(directory)?;
        return Ok(account.reply(directory, 200, &account.to_json(directory)));
    }
    if only_existing {
        return Cause::AccountDoesNotExist.fail("an account with this key does not exist");
    }

    let contacts = checked_contacts(payload.contact.unwrap_or_default())?;
    let binding = match &payload.external_account_binding {
        Some(proof) => Some(eab::redeem(request, proof).await?),
        None if directory.config.eab_policy == EabPolicy::NotRequired => None,
        None => {
            return Cause::ExternalAccountRequired.fail(
                "a new account needs an external account binding; ask the operator for a key",
            );
        }
    };

    let account = Account {
        id: crypto::random::uuid(),
        key: Base64(request.key.der().to_vec()),
        directory: directory.path.clone(),
        status: AccountStatus::Valid,
        contacts,
        terms_agreed: payload.terms_of_service_agreed == Some(true),
        binding,
        created: request.now(),
        ended: None,
        idle_since: request.now(),
    };
    account.save_with_index(request.cx.view)?;

    let mut body = account.to_json(directory);
    if let Some(proof) = &payload.external_account_binding {
        set(&mut body, "externalAccountBinding", proof);
    }
    Ok(account.reply(directory, 201, &body))
}

/// Handles `account/:kid`.
pub(super) fn update(request: &Signed<'_>, id: &str) -> Result<Reply> {
    let mut account = request.account()?.clone();
    if account.id != id {
        return Cause::Unauthorized.fail("an account can read and change only itself");
    }

    if !request.message.is_read() {
        let payload: Payload = request.message.payload()?;
        if let Some(contacts) = payload.contact {
            account.contacts = checked_contacts(contacts)?;
        }
        if payload.status.as_deref() == Some("deactivated") {
            account.status = AccountStatus::Deactivated;
            account.ended = Some(request.now());
        }
        account.save(request.cx.view)?;
    }
    Ok(account.reply(request.directory, 200, &account.to_json(request.directory)))
}

/// Handles `key-change`. The payload is a message that the new key has signed.
pub(super) async fn change_key(request: &Signed<'_>) -> Result<Reply> {
    let directory = request.directory;
    let account = request.account()?;

    let inner: Jws = request.message.payload()?;
    let header = inner.header(&directory.url("key-change"))?;
    let key = header.key()?;
    inner.verify(&header, &key)?;

    let change: KeyChange = inner.payload()?;
    let has_old_key = change.old_key.public_key().is_some_and(|it| it.der() == request.key.der());
    if header.nonce.is_some() || id_in(&change.account) != account.id || !has_old_key {
        return Cause::Malformed
            .fail("the inner message must name this account and its present key, and no nonce");
    }

    if let Some(owner) = find(request, &key).await? {
        let mut body = Cause::Malformed.problem("the new key has an account already").to_json();
        set(&mut body, "status", 409);
        let reply = Reply::raw(409, "application/problem+json", body.to_string());
        return Ok(reply.with_header("Location", directory.url(&format!("account/{}", owner.id))));
    }

    // This removes the index entry of the old key. The account itself is stored again at once.
    account.delete(request.cx.view)?;
    let account = Account { key: Base64(key.der().to_vec()), ..account.clone() };
    account.save_with_index(request.cx.view)?;
    Ok(account.reply(directory, 200, &account.to_json(directory)))
}

/// Returns the account that a key has in the directory of the request.
async fn find(request: &Signed<'_>, key: &PublicKey) -> sdk::Result<Option<Account>> {
    let local = request.cx.view.local();
    match BY_KEY.get(&local, &index_name(&request.directory.path, key.der())).await? {
        Some(id) => ACCOUNTS.get(&local, &id).await,
        None => Ok(None),
    }
}

/// Returns the name of a key in the index. A key can have one account in each directory.
fn index_name(directory: &str, key: &[u8]) -> String {
    hex::encode(sha256(&[&sha256(key), directory.as_bytes()].concat()))
}

/// Returns the account ID, which is the last segment of an account's URL.
fn id_in(url: &str) -> &str {
    url.rsplit('/').next().unwrap_or(url)
}

/// Returns the contacts if their number and their form are within the limits.
fn checked_contacts(contacts: Vec<String>) -> Result<Vec<String>> {
    let is_valid = |it: &String| it.len() <= CONTACT_BYTES_MAX && !it.contains(char::is_control);
    if contacts.len() <= CONTACTS_MAX && contacts.iter().all(is_valid) {
        return Ok(contacts);
    }
    Cause::InvalidContact.fail(format!(
        "contact can have {CONTACTS_MAX} entries of {CONTACT_BYTES_MAX} bytes, without control \
         characters"
    ))
}
