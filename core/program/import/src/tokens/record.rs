//! The records of tokens and leases in the source.

use std::{collections::BTreeMap, time::Duration};

use access::TokenEntry;
use crypto::Secret;
use jiff::Timestamp;
use logical::{Alias, Data, Login};

use crate::{Error, Result, converter::OldLogin, record::Record};

/// Value of a token type that stands for batch tokens.
pub(super) const BATCH: u8 = 2;

/// Fields of a login's response that the token repeats, or that are computed for each request.
const REPEATED: &[&str] = &[
    "accessor",
    "bound_cidrs",
    "client_token",
    "creation_path",
    "display_name",
    "entity_created",
    "entity_id",
    "explicit_max_ttl",
    "external_namespace_policies",
    "http_request_priority",
    "identity_policies",
    "lease",
    "list_scan_response_keys_filter_path",
    "mfa_requirement",
    "no_default_policy",
    "orphan",
    "period",
    "policies",
    "policy_results",
    "token_policies",
    "token_type",
];

/// A service token of the source.
pub(super) struct OldToken {
    pub(super) text: Secret<String>,
    /// Text of the parent, or empty.
    pub(super) parent: Secret<String>,
    /// The new record, without the parent and without what the lease has.
    pub(super) entry: TokenEntry,
    /// Whether the token has a policy of its own, as access tokens of the OIDC provider have.
    pub(super) has_inline_policy: bool,
    /// The fields that are not converted.
    pub(super) rest: Record,
}

/// What all leases of the source have.
pub(super) struct OldLease {
    pub(super) issued: Timestamp,
    /// `None` for a root token that never expires.
    pub(super) expires: Option<Timestamp>,
    pub(super) renewed: Option<Timestamp>,
    /// The other fields.
    pub(super) rest: Record,
}

impl OldToken {
    pub(super) fn parse(json: &[u8]) -> Result<Self> {
        let mut record = Record::parse(json)?;
        let entry = take_entry(&mut record)?;

        let text = Secret::new(record.take::<String>("id")?);
        if text.expose().is_empty() || record.take::<u8>("type")? == BATCH {
            return Err(Error::item("it is no record of a service token"));
        }

        let parent = Secret::new(record.take::<String>("parent")?);
        let parent = access::import::stored_text(parent.expose());
        let has_inline_policy = !record.take::<String>("inline_policy")?.is_empty();
        record.ignore(&["namespace_id"]);
        Ok(Self { text, parent, entry, has_inline_policy, rest: record })
    }

    pub(super) fn is_wrapping(&self) -> bool {
        self.entry.policies == ["response-wrapping"]
    }

    /// Reports whether an auth method has issued the token. The path of a wrapping token can also be
    /// that of a login.
    pub(super) fn is_login(&self) -> bool {
        let path = &self.entry.path;
        path.starts_with("auth/") && !path.starts_with("auth/token/") && !self.is_wrapping()
    }

    /// Reports whether the token is valid without a lease.
    pub(super) fn never_expires(&self) -> bool {
        self.entry.policies == ["root"] && self.entry.ttl.is_zero()
    }
}

impl OldLease {
    pub(super) fn parse(json: &[u8]) -> Result<Self> {
        let mut record = Record::parse(json)?;
        let issued = record.take_time("issue_time")?;
        let issued = issued.ok_or_else(|| Error::item("its lease has no time of issue"))?;
        let expires = record.take_time("expire_time")?;
        let renewed = record.take_time("last_renewal_time")?;

        // The versions differ only in the place of an index.
        if record.take::<u32>("version")? > 1 {
            return Err(Error::item("its lease has an unknown format version"));
        }
        record.ignore(&["lease_id"]);
        Ok(Self { issued, expires, renewed, rest: record })
    }

    /// Adds the times, the alias and the groups in a token's lease to its `entry`. Returns what the
    /// lease knows about the login.
    pub(super) fn complete(self, entry: &mut TokenEntry) -> Result<OldLogin> {
        let Self { issued, expires, renewed, mut rest } = self;
        let mut auth = rest.take_record("auth")?;

        // Vault reads the clock once for the token and once for its lease. A lookup must keep
        // showing the token's time.
        let token_second = entry.created.as_second();
        entry.creation_second =
            if token_second == issued.as_second() { None } else { Some(token_second) };
        entry.created = issued;
        entry.expires = expires;
        entry.renewed = renewed;

        entry.max_ttl = duration(&mut auth, "max_ttl")?;
        entry.renewable = auth.take::<bool>("renewable")? && expires.is_some();
        entry.given_uses = auth.take::<i64>("num_uses")?.max(entry.num_uses);
        entry.login_role = rest.take("login_role")?;

        let user: Data = auth.take("alias")?;
        entry.alias = convert_alias(user.clone())?;
        for group in auth.take::<Vec<Option<Data>>>("group_aliases")?.into_iter().flatten() {
            entry.groups.extend(convert_alias(group)?);
        }

        let login = OldLogin {
            internal: auth.take("internal_data")?,
            metadata: auth.take("metadata")?,
            alias: user,
            issued,
            terms: Login {
                ttl: entry.ttl,
                max_ttl: entry.max_ttl,
                period: entry.period,
                explicit_max_ttl: entry.explicit_max_ttl,
                alias: entry.alias.clone(),
                ..Login::default()
            },
        };

        auth.ignore(REPEATED);
        auth.finish()?;
        rest.ignore(&["client_token", "token_type", "path"]);
        rest.finish().map(|_| login)
    }
}

/// Takes the fields of a token that its new record has.
fn take_entry(record: &mut Record) -> Result<TokenEntry> {
    let created = Timestamp::from_second(take_either(record, "creation_time", "CreationTime")?)
        .map_err(|_| Error::item("its creation time is not valid"))?;
    let path = without_empty_segments(&record.take::<String>("path")?);
    let policies = record.take("policies")?;
    let explicit_max = take_either(record, "explicit_max_ttl", "ExplicitMaxTTL")?;
    // Old releases have stored the count under another name. Zero means no limit.
    let uses: [i64; 2] = [record.take("num_uses")?, record.take("NumUses")?];

    Ok(TokenEntry {
        accessor: record.take("accessor")?,
        display_name: take_either(record, "display_name", "DisplayName")?,
        meta: record.take("meta")?,
        ttl: duration(record, "ttl")?,
        explicit_max_ttl: Duration::from_secs(Duration::from_nanos(explicit_max).as_secs()),
        period: duration(record, "period")?,
        num_uses: uses.into_iter().filter(|&uses| uses != 0).min().unwrap_or_default(),
        cubbyhole_id: record.take("cubbyhole_id")?,
        entity_id: record.take("entity_id")?,
        bound_cidrs: record.take("bound_cidrs")?,
        role: Some(record.take::<String>("role")?).filter(|role| !role.is_empty()),
        ..TokenEntry::new(&path, policies, created)
    })
}

/// Returns the path of a request as the key of its lease has it: without empty segments and `.`.
fn without_empty_segments(path: &str) -> String {
    let segments = path.split('/').filter(|segment| !["", "."].contains(segment));
    segments.collect::<Vec<_>>().join("/")
}

/// Takes a duration of Go, in whole seconds. A negative one counts as zero.
pub(super) fn duration(record: &mut Record, name: &str) -> Result<Duration> {
    Ok(Duration::from_secs(record.take_unsigned_seconds(name)?))
}

/// Takes a field that old releases have stored under another name.
fn take_either<T>(record: &mut Record, name: &str, older: &str) -> Result<T>
where
    T: serde::de::DeserializeOwned + Default + PartialEq,
{
    let value: T = record.take(name)?;
    let older_value = record.take(older)?;
    Ok(if value == T::default() { older_value } else { value })
}

/// Converts the alias of a user or a group. The identity store has its other fields.
fn convert_alias(fields: Data) -> Result<Option<Alias>> {
    let mut record = Record::new(fields);
    let name: String = record.take("name")?;
    let metadata: BTreeMap<String, String> = record.take("metadata")?;
    Ok(if name.is_empty() { None } else { Some(Alias { name, metadata }) })
}
