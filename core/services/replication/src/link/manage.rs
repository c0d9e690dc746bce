//! Changes that operators make to links.
//!
//! Each function works in the caller's transaction, on the view of the whole storage. It may run again
//! after a conflict.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use crypto::Secret;
use jiff::Timestamp;
use logical::{Error, Result, View};

use crate::link::{
    Kind, Links, Registration,
    addresses::{ADDRESSES_MAX, check_id, is_id, parse_address, printable, usable},
    records::{self, LinkSecret, Member, Own, Records, Side},
    token::{self, Token},
};

/// Maximum number of secondaries of one kind, with those that have not used their token.
const SECONDARIES_MAX: usize = 64;
const TOKEN_TTL: Duration = Duration::from_secs(30 * 60);
/// Maximum lifetime of an activation token, which grants all data while it is unused.
const TOKEN_TTL_MAX: Duration = Duration::from_secs(32 * 24 * 3600);

/// The parameters of a new activation token.
#[derive(Clone, Copy, Debug)]
pub struct TokenRequest<'a> {
    /// ID of the new secondary.
    pub id: &'a str,
    /// Lifetime of the token. `None` and zero mean 30 minutes.
    pub ttl: Option<Duration>,
    /// The result of [`Links::generate_public_key`] on the secondary.
    pub public_key: Option<&'a str>,
    /// Whether the DR secondary relays the requests of its clients, like a cluster that has moved.
    pub relays: bool,
}

/// A new activation token.
#[derive(Debug)]
pub struct IssuedToken {
    /// The text that the operator gives to the secondary.
    pub token: Secret<String>,
    /// Time after `created` for which the token works.
    pub ttl: Duration,
    /// Time at which the primary has created the token.
    pub created: Timestamp,
}

impl Links {
    /// Makes this cluster the primary of a new replication, and opens its cluster port.
    pub async fn enable_primary(
        &self,
        view: &dyn View,
        kind: Kind,
        primary_cluster_addr: Option<&str>,
    ) -> Result<()> {
        let name = Some(self.host.identity().cluster_name).filter(|name| is_id(name));
        let id = name.unwrap_or_else(|| "first-primary".to_owned());
        let mut own = Own::new(Side::Primary, id, LinkSecret::generate(), crypto::random::uuid());
        own.advertised = parse_advertised_address(primary_cluster_addr)?;
        self.require_own_addresses(&own).await?;

        let mut members = BTreeMap::new();
        if kind == Kind::Dr {
            // The DR table lists the primary itself, so that it needs no token after a demotion.
            members.insert(own.id.clone(), Member::new(own.secret.clone()));
        }
        Records { kind, own, members }.write(view, None)
    }

    /// Creates an activation token. It replaces an unused token with the same ID.
    pub async fn issue_token(
        &self,
        view: &dyn View,
        kind: Kind,
        request: TokenRequest<'_>,
    ) -> Result<IssuedToken> {
        let TokenRequest { id, ttl, public_key, relays } = request;
        check_id(id)?;
        if relays && kind != Kind::Dr {
            return Err(Error::invalid("relay: only a DR secondary can relay requests"));
        }

        let created = self.host.now();
        let ttl = ttl.filter(|ttl| !ttl.is_zero()).unwrap_or(TOKEN_TTL);
        if ttl > TOKEN_TTL_MAX {
            return Err(Error::invalid("ttl: an activation token can live for at most 768h"));
        }

        let before = require_records(view, kind).await?;
        let mut records = before.clone();
        records.members.retain(|_, member| !member.is_expired(created));
        check_new_secondary(&records, id)?;

        let secret = LinkSecret::generate();
        let addresses = self.require_own_addresses(&records.own).await?;
        let token_expires = Some(created.checked_add(ttl).map_err(Error::internal)?);
        let member = Member { token_expires, relays, ..Member::new(secret.clone()) };
        records.members.insert(id.into(), member);

        let token = Token { kind, id: id.into(), secret, addresses };
        let token = token.encode(public_key.filter(|key| !key.is_empty()))?;
        records.write(view, Some(&before))?;
        Ok(IssuedToken { token, ttl, created })
    }

    /// Deletes a secondary or its unused token. The commit closes its connections.
    pub async fn revoke(&self, view: &dyn View, kind: Kind, id: &str) -> Result<()> {
        let before = require_records(view, kind).await?;
        let mut records = before.clone();
        if id == records.own.id || records.members.remove(id).is_none() {
            return Err(unknown_secondary("id", id));
        }

        let state = Arc::clone(&self.state);
        let id = id.to_owned();
        view.on_commit(Box::new(move || state.forget(kind, &id)));
        records.write(view, Some(&before))
    }

    /// Returns the public key for which a primary can encrypt an activation token. The key stays the
    /// same until this cluster has used a token.
    pub async fn generate_public_key(&self, view: &dyn View, kind: Kind) -> Result<String> {
        let key = records::token_key(kind);
        if let Some(private_key) = records::read(view, &key).await? {
            return token::public_key(&private_key);
        }

        let private_key = LinkSecret::generate();
        records::write(view, &key, &private_key)?;
        token::public_key(&private_key)
    }

    /// Stores the result of [`register`](Self::register) as the link of this cluster. The old data
    /// of this cluster may be deleted after the commit.
    pub async fn become_secondary(
        &self,
        view: &dyn View,
        registration: Registration,
    ) -> Result<()> {
        let Registration { kind, mut own, .. } = registration;
        let before = Records::read(view, kind).await?;
        own.advertised = before.and_then(|before| before.own.advertised);
        records::write(view, records::own_key(kind), &own)?;

        // A DR secondary gets the table of its primary.
        if kind == Kind::Performance {
            view.delete(&records::members_key(kind))?;
        }

        self.reconnect_on_commit(view, kind);
        view.delete(&records::pending_key(kind))?;
        view.delete(&records::token_key(kind))
    }

    /// Replaces the addresses of the primary, unless the list is empty. The next primary that knows
    /// the link is accepted, whatever its epoch.
    pub async fn update_addresses(
        &self,
        view: &dyn View,
        kind: Kind,
        addresses: &[String],
    ) -> Result<()> {
        let field = "update_primary_addrs";
        if addresses.len() > ADDRESSES_MAX {
            return Err(Error::invalid(format!("{field}: give at most {ADDRESSES_MAX} addresses")));
        }
        let given = addresses.iter().map(|text| parse_address(field, text));
        let given = usable(&given.collect::<Result<Vec<_>>>()?);

        let Records { mut own, .. } = require_records(view, kind).await?;
        if !given.is_empty() {
            own.given = given;
            own.learned = Vec::new();
            own.successor = None;
        }
        own.accepts_any_epoch = true;
        own.serial = crypto::random::uuid();

        self.reconnect_on_commit(view, kind);
        records::write(view, records::own_key(kind), &own)
    }

    /// Records a demotion. The cluster then looks for its new primary at `successor`, or among all
    /// its secondaries.
    pub async fn demote(&self, view: &dyn View, kind: Kind, successor: Option<&str>) -> Result<()> {
        let records = require_records(view, kind).await?;
        if let Some(id) = successor {
            check_successor(&records, id)?;
        }

        let own = Own {
            side: Side::Demoted,
            serial: crypto::random::uuid(),
            given: Vec::new(),
            learned: Vec::new(),
            successor: successor.map(str::to_owned),
            ..records.own
        };
        records::write(view, records::own_key(kind), &own)
    }

    /// Records a promotion, which begins a new epoch. If the data of a DR secondary is that of a
    /// performance primary, this epoch increases too.
    pub async fn promote(
        &self,
        view: &dyn View,
        kind: Kind,
        primary_cluster_addr: Option<&str>,
    ) -> Result<()> {
        let before = require_records(view, kind).await?;
        let mut records = before.clone();
        let own = &mut records.own;
        own.advertised = parse_advertised_address(primary_cluster_addr)?.or(own.advertised.take());

        // The table depends on the side that this cluster had before.
        update_members_for_promotion(&mut records);

        let own = &mut records.own;
        own.side = Side::Primary;
        own.epoch = own.epoch.saturating_add(1);
        own.successor = None;
        own.accepts_any_epoch = false;
        own.serial = crypto::random::uuid();

        if kind == Kind::Dr {
            take_over_performance_link(view, own).await?;
        }

        let state = Arc::clone(&self.state);
        let note = move || state.of(kind).is_just_promoted.store(true, Ordering::SeqCst);
        view.on_commit(Box::new(note));
        records.write(view, Some(&before))
    }

    /// Deletes all links of one kind. The commit closes their connections.
    pub async fn disable(&self, view: &dyn View, kind: Kind) -> Result<()> {
        let state = Arc::clone(&self.state);
        view.on_commit(Box::new(move || state.close_all(kind)));
        self.reconnect_on_commit(view, kind);
        view.delete(records::own_key(kind))?;
        view.delete(&records::pending_key(kind))?;
        view.delete(&records::members_key(kind))
    }

    /// Makes a secondary close its connection and connect again at once.
    pub fn reconnect(&self, kind: Kind) {
        self.state.reconnect(kind);
    }

    fn reconnect_on_commit(&self, view: &dyn View, kind: Kind) {
        let state = Arc::clone(&self.state);
        view.on_commit(Box::new(move || state.reconnect(kind)));
    }

    /// Returns the addresses at which other clusters reach this one, and opens the cluster port.
    pub(super) async fn own_addresses(&self, own: &Own) -> Result<Vec<String>> {
        let nodes = self.host.addresses().await?;
        Ok(match &own.advertised {
            Some(address) => vec![address.clone()],
            None => usable(&nodes),
        })
    }

    /// Works like [`own_addresses`](Self::own_addresses), but fails if there is no address.
    async fn require_own_addresses(&self, own: &Own) -> Result<Vec<String>> {
        let addresses = self.own_addresses(own).await?;
        if addresses.is_empty() {
            return Err(Error::invalid(
                "this server knows no address at which secondaries can reach it; set cluster_addr \
                 in its configuration, or give primary_cluster_addr when you enable the primary",
            ));
        }
        Ok(addresses)
    }
}

/// Reads the records of one kind. Fails if replication of this kind is disabled.
pub(super) async fn require_records(view: &dyn View, kind: Kind) -> Result<Records> {
    let disabled = || Error::invalid(format!("{kind} replication is not enabled on this cluster"));
    Records::read(view, kind).await?.ok_or_else(disabled)
}

/// Checks that a secondary is registered, and that other clusters can find it.
fn check_successor(records: &Records, id: &str) -> Result<()> {
    let found = records.registered().find(|(known, _)| *known == id);
    let (_, member) = found.ok_or_else(|| unknown_secondary("successor", id))?;

    if member.addresses.is_empty() {
        return Err(Error::invalid(format!(
            "successor: the secondary {id} has not named an address, so no cluster could follow it; \
             set cluster_addr in its configuration, and check its log"
        )));
    }
    Ok(())
}

/// Prepares the table of a cluster that is about to become the primary.
fn update_members_for_promotion(Records { kind, own, members }: &mut Records) {
    let was_secondary = own.side == Side::Secondary;

    // One member of the table gets the secret of this cluster's own link. In DR replication, that
    // member is this cluster. In performance replication, it is the former primary, which knows the
    // secret and can connect with it.
    let holder_of_secret = match kind {
        Kind::Dr => Some(&own.id),
        Kind::Performance if was_secondary => Some(&own.primary_id),
        Kind::Performance => None,
    };
    if let Some(id) = holder_of_secret {
        let member = members.entry(id.clone()).or_insert_with(|| Member::new(own.secret.clone()));
        member.secret = own.secret.clone();
        member.token_expires = None;
        member.relays = false;
    }

    // If this cluster is demoted later, it looks for its new primary at these addresses.
    if was_secondary && let Some(former) = members.get_mut(&own.primary_id) {
        former.addresses = usable(&own.primary_addresses());
    }
}

/// Adapts the performance link that a promoted DR secondary has received from its primary.
async fn take_over_performance_link(view: &dyn View, dr: &Own) -> Result<()> {
    let Some(Records { mut own, .. }) = Records::read(view, Kind::Performance).await? else {
        return Ok(());
    };

    if own.side == Side::Primary {
        own.epoch = own.epoch.saturating_add(1);
    }
    own.advertised.clone_from(&dr.advertised);
    records::write(view, records::own_key(Kind::Performance), &own)
}

/// Parses the parameter `primary_cluster_addr`. A blank value counts as not set.
fn parse_advertised_address(text: Option<&str>) -> Result<Option<String>> {
    let text = text.filter(|text| !text.trim().is_empty());
    text.map(|text| parse_address("primary_cluster_addr", text)).transpose()
}

/// Checks that the table can take a token for this ID.
fn check_new_secondary(records: &Records, id: &str) -> Result<()> {
    let problem = if id == records.own.id {
        format!("id: {id} is the ID of this cluster itself; choose another one")
    } else if records.registered().any(|(known, _)| known == id) {
        format!("id: the secondary {id} already exists; choose another ID, or revoke it first")
    } else if records.others().filter(|(known, _)| *known != id).count() >= SECONDARIES_MAX {
        format!("a primary can have at most {SECONDARIES_MAX} secondaries; revoke one first")
    } else {
        return Ok(());
    };
    Err(Error::invalid(problem))
}

fn unknown_secondary(field: &str, id: &str) -> Error {
    Error::invalid(format!(
        "{field}: this primary has no secondary {:?}; \"strongroom operator replication status\" \
         lists the IDs",
        printable(id)
    ))
}
