//! The stored accounts, and their index by entry and by name. All clusters share them.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use logical::{LoginRecord, PeekView};
use sdk::{Error, Record, Result, View};
use serde::{Deserialize, Serialize};

use crate::{
    account,
    compat::FIRST_BINDING,
    directory::{Member, Person},
    names,
};

const REBUILD: &str = "rebuild";
const ACCOUNTS: &str = "account/";
/// Time for which an account stays open after a request to rebind it.
const OPEN_TIME: SignedDuration = SignedDuration::from_hours(30 * 24);
/// Maximum number of the further IDs of an entry: two for each server in `url`.
const OTHER_IDS_MAX: usize = 32;

/// A directory entry with its names. The index leads from each bound name to this account.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Account {
    /// Random ID, which outlasts a rebuild of the entry.
    pub(crate) id: String,
    /// The ID of the entry at its last login. See [`account::id`].
    pub(crate) entry: String,
    /// The IDs that other servers, or other permissions, have shown for the entry.
    other_ids: Vec<String>,
    /// Time at which the entry has got the account.
    since: Option<Timestamp>,
    pub(crate) dn: String,
    /// The login names, oldest first.
    pub(crate) names: Vec<String>,
    /// The names whose entity aliases the account may use, oldest first.
    pub(crate) aliases: Vec<String>,
    /// Names that the entry has had without a binding. The paths of earlier tokens may have them.
    pub(crate) seen_names: Vec<String>,
    /// The [`Rebuild::count`] at the last login.
    rebuilds: u64,
    /// The request to rebind this account, unless it has logged in since.
    pub(super) opened: Option<Opening>,
}

/// A request to rebind one account to the entry that logs in under `name`.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct Opening {
    pub(super) name: String,
    pub(super) time: Timestamp,
}

/// The requests to rebind all accounts.
#[derive(Default, Deserialize, Serialize)]
pub(super) struct Rebuild {
    count: u64,
    last: Timestamp,
}

/// What leads to an account.
#[derive(Clone, Copy)]
pub(crate) enum Key<'a> {
    Entry(&'a str),
    Name(&'a str),
}

/// A record of the index. A name without an account was released by an operator.
#[derive(Deserialize, Serialize)]
struct Pointer {
    account: Option<String>,
}

/// The records as one request has read them, and its changes. Reads do not show the changes.
pub(crate) struct Records<'a> {
    view: &'a dyn View,
    read: BTreeMap<String, Option<String>>,
    written: BTreeMap<String, LoginRecord>,
}

impl Account {
    pub(super) fn new() -> Self {
        Self { id: hex::encode(crypto::random::bytes::<16>()), ..Self::default() }
    }

    /// Reports whether an ID is known to be that of the account's entry.
    pub(crate) fn has_id(&self, id: &str) -> bool {
        self.ids().any(|it| it == id)
    }

    fn ids(&self) -> impl Iterator<Item = &String> {
        self.other_ids.iter().chain([&self.entry])
    }

    /// Reports whether an entry is that of the account. At the same DN, an unknown ID is evidence of
    /// another person only if it can be compared, and the entry may be younger than the binding.
    fn is_of(&self, person: &Person) -> bool {
        let is_comparable = self.ids().any(|it| account::kind(it) == account::kind(&person.id));
        let is_older = !person.created.is_empty()
            && account::was_set_until(&person.created, self.since.unwrap_or(FIRST_BINDING));

        self.has_id(&person.id) || (self.has_dn(person) && (!is_comparable || is_older))
    }

    pub(super) fn has_dn(&self, person: &Person) -> bool {
        names::lower_case(&self.dn) == names::lower_case(&person.dn)
    }

    /// Keeps only the ID of the last login. Another entry may have got the account at its former DN.
    pub(super) fn forget_other_ids(&mut self) {
        self.other_ids.clear();
    }

    /// Reports whether an operator lets an entry with one of the names take over the account.
    ///
    /// The accounts of departed users stay open after a rebuild. So an entry that was created later
    /// does not get them, and neither does one whose DN shows that it has only inherited a name.
    fn may_pass_to(&self, member: &Member, rebuild: &Rebuild, now: Timestamp) -> bool {
        let admits = |time| admits(time, &member.person, now);
        let primary = member.primary.as_ref().unwrap_or(&member.typed);
        let is_heir = matches!(
            (first_component(&self.dn), first_component(&member.person.dn)),
            (Some(old), Some(new)) if old.0 == new.0 && old.1 != new.1
        );
        let is_successor =
            self.has_dn(&member.person) || (names::has(&self.names, primary) && !is_heir);

        if let Some(opening) = self.opened.as_ref().filter(|it| admits(it.time)) {
            return is_successor
                || names::has(&[primary.clone(), member.typed.clone()], &opening.name);
        }
        is_successor && self.rebuilds < rebuild.count && admits(rebuild.last)
    }

    /// Reports whether an operator lets the entry at this account's DN add it to its own account. A
    /// user gets two if she is renamed, and then logs in through a server whose ID for her is unknown.
    pub(super) fn may_join(&self, person: &Person, now: Timestamp) -> bool {
        self.has_dn(person) && self.opened.as_ref().is_some_and(|it| admits(it.time, person, now))
    }

    /// Binds the account to the entry of a login, which ends any rebinding.
    pub(super) fn assign_to(&mut self, person: &Person, rebuild: &Rebuild, now: Timestamp) {
        if !self.is_of(person) || self.entry.is_empty() {
            self.other_ids.clear();
            self.since = None;
        } else if self.entry != person.id {
            self.other_ids.insert(0, self.entry.clone());
        }

        // The next owner of a former DN must not find the account.
        let dn = account::id_of_dn(&person.dn);
        let is_former_dn = |id: &String| account::kind(id) == account::DN_KIND && *id != dn;
        self.other_ids.retain(|id| *id != person.id && !is_former_dn(id));
        self.other_ids.truncate(OTHER_IDS_MAX);

        self.entry.clone_from(&person.id);
        self.dn.clone_from(&person.dn);
        self.since.get_or_insert(now);
        self.rebuilds = rebuild.count;
        self.opened = None;
    }
}

impl Key<'_> {
    pub(super) fn text(self) -> String {
        let hash = |text: &str| crypto::sha256_hex(text.as_bytes());
        match self {
            Self::Entry(id) => format!("entry/{}", hash(id)),
            // Names that share an alias must share a key, and aliases know no final sigma.
            Self::Name(name) => {
                format!("name/{}", hash(&names::lower_case(name).replace('ς', "σ")))
            }
        }
    }
}

impl<'a> Records<'a> {
    pub(crate) fn new(view: &'a dyn View) -> Self {
        Self { view, read: BTreeMap::new(), written: BTreeMap::new() }
    }

    pub(crate) async fn account(&mut self, key: Key<'_>) -> Result<Option<Account>> {
        let Some(Pointer { account: Some(id) }) = self.get(&key.text()).await? else {
            return Ok(None);
        };
        let account = self.get::<Account>(&format!("{ACCOUNTS}{id}")).await?;

        Ok(match key {
            // The index still has the entry from before a rebuild.
            Key::Entry(entry) => account.filter(|it| it.has_id(entry)),
            Key::Name(_) => account,
        })
    }

    /// Returns the account of an entry.
    pub(crate) async fn account_of(&mut self, person: &Person) -> Result<Option<Account>> {
        match self.account(Key::Entry(&person.id)).await? {
            Some(account) => Ok(Some(account)),
            None => self.find_by_names(person.texts().collect(), |it| it.is_of(person)).await,
        }
    }

    /// Returns the account that an operator has opened for an entry.
    pub(super) async fn take_over(
        &mut self,
        member: &Member,
        rebuild: &Rebuild,
        now: Timestamp,
    ) -> Result<Option<Account>> {
        let names = member.primary.iter().chain([&member.typed]).chain(member.person.texts());
        self.find_by_names(names.collect(), |it| it.may_pass_to(member, rebuild, now)).await
    }

    async fn find_by_names(
        &mut self,
        names: Vec<&String>,
        is_wanted: impl Fn(&Account) -> bool,
    ) -> Result<Option<Account>> {
        for name in names {
            if let Some(account) = self.account(Key::Name(name)).await?.filter(&is_wanted) {
                return Ok(Some(account));
            }
        }
        Ok(None)
    }

    /// Returns all accounts. The index cannot list their names, because its keys are hashes.
    pub(super) async fn accounts(&self) -> Result<Vec<Account>> {
        let view: &dyn View = &PeekView(self.view);
        let folder = format!("{}{ACCOUNTS}", LoginRecord::FOLDER);
        let ids = view.list(&folder, "", 0).await?.keys;

        let keys: Vec<_> = ids.iter().map(|id| format!("{folder}{id}")).collect();
        sdk::read_each(keys, |key| async move {
            view.get(&key).await?.map(|value| sdk::decode(&key, &value)).transpose()
        })
        .await
    }

    pub(super) async fn put_account(&mut self, account: &Account) -> Result<()> {
        self.put(format!("{ACCOUNTS}{}", account.id), account).await
    }

    pub(super) async fn bind(&mut self, key: Key<'_>, account: &Account) -> Result<()> {
        self.put(key.text(), &Pointer { account: Some(account.id.clone()) }).await
    }

    /// Moves the names and IDs of `other` to `account`.
    pub(super) async fn join(&mut self, account: &mut Account, other: Account) -> Result<()> {
        for name in other.names.iter().chain(&other.aliases) {
            self.bind(Key::Name(name), account).await?;
        }
        for id in other.ids() {
            self.bind(Key::Entry(id), account).await?;
            account.other_ids.insert(0, id.clone());
        }

        account.names.extend(other.names);
        account.aliases.extend(other.aliases);
        account.seen_names.extend(other.seen_names);
        self.put_account(&Account { id: other.id, ..Account::default() }).await
    }

    /// Frees a name.
    pub(super) async fn release(&mut self, name: &str) -> Result<()> {
        self.put(Key::Name(name).text(), &Pointer { account: None }).await
    }

    pub(crate) async fn was_released(&mut self, name: &str) -> Result<bool> {
        Ok(matches!(self.get(&Key::Name(name).text()).await?, Some(Pointer { account: None })))
    }

    pub(super) async fn rebuild(&mut self) -> Result<Rebuild> {
        Ok(self.get(REBUILD).await?.unwrap_or_default())
    }

    pub(super) async fn count_rebuild(&mut self, now: Timestamp) -> Result<()> {
        let count = self.rebuild().await?.count.saturating_add(1);
        self.put(REBUILD.to_owned(), &Rebuild { count, last: now }).await
    }

    /// Returns the changes of a login, for the node to store.
    pub(super) fn into_writes(self) -> Vec<LoginRecord> {
        self.written.into_values().collect()
    }

    /// Stores the changes of a handler that may write shared data.
    pub(super) async fn store(self) -> Result<()> {
        for record in self.written.values() {
            record.store(self.view).await?;
        }
        Ok(())
    }

    async fn text(&mut self, key: &str) -> Result<Option<String>> {
        if let Some(text) = self.read.get(key) {
            return Ok(text.clone());
        }

        let value = self.view.peek(&format!("{}{key}", LoginRecord::FOLDER)).await?;
        let text = value.map(|it| String::from_utf8_lossy(&it).into_owned());
        self.read.insert(key.to_owned(), text.clone());
        Ok(text)
    }

    async fn get<T: Record>(&mut self, key: &str) -> Result<Option<T>> {
        self.text(key).await?.map(|text| sdk::decode(key, text.as_bytes())).transpose()
    }

    async fn put(&mut self, key: String, record: &impl Record) -> Result<()> {
        let old = self.text(&key).await?;
        let new = serde_json::to_string(record).map_err(Error::internal)?;
        if old.as_ref() != Some(&new) {
            self.written.insert(key.clone(), LoginRecord { key, old, new });
        }
        Ok(())
    }
}

/// Reports whether a request to rebind from `time` holds for an entry.
fn admits(time: Timestamp, person: &Person, now: Timestamp) -> bool {
    now.duration_since(time) < OPEN_TIME && account::was_set_until(&person.created, time)
}

/// Returns the type and the value with which a DN begins, in lower case.
fn first_component(dn: &str) -> Option<(String, String)> {
    let (kind, value) = names::components(dn)?.into_iter().next()?;
    Some((kind.to_ascii_lowercase(), names::lower_case(&value)))
}
