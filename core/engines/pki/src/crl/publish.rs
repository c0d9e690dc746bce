//! The current CRLs of the issuers.
//!
//! The number, the times and the entries of a CRL follow from the stored journals and the clock. So
//! all nodes of a cluster sign the same content, and a read writes nothing.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use jiff::Timestamp;
use logical::{AHEAD_MAX, PeekView, is_ahead};
use sdk::{BackgroundCall, Context, Result, View};
use tokio::sync::Mutex;
use x509_cert::AlgorithmIdentifier;

use super::{
    config::Config,
    encode::{Draft, Revoked},
    journal::{Authority, DeltaBase, Entry, Journal},
};
use crate::{
    issuers::{Issuers, Signer, Usage},
    x509::{self, Extension},
};

/// Whether a CRL lists all revocations, or only those since its base CRL.
#[derive(Clone, Copy, Eq, Hash, PartialEq)]
pub(super) enum Scope {
    Complete,
    Delta,
}

/// The last signed CRLs, by the ID of their issuer. A CRL is reused only after its inputs have been
/// read from the storage again.
#[derive(Default)]
pub(crate) struct Cache(Mutex<HashMap<(String, Scope), CachedCrl>>);

/// A signed CRL, with the state from which it was built.
struct CachedCrl {
    inputs: Inputs,
    local: Journal,
    this_update: i64,
    der: Arc<Vec<u8>>,
}

/// Everything that decides the content of a CRL, except the local journal.
#[derive(PartialEq)]
struct Inputs {
    shared: Journal,
    renewed: i64,
    /// A request can read the settings before a change, and the shared journal after that change.
    config: Config,
    algorithm: AlgorithmIdentifier,
    delta_urls: Vec<String>,
}

/// The state of all CRLs of the mount at one time.
#[derive(Clone, Copy)]
struct Edition {
    local: Journal,
    shared: Journal,
    /// Time of the last periodic renewal, or of the last shared change if that is later, in Unix
    /// seconds. It never decreases, even after a change of the renewal interval, unless a wrong
    /// clock is corrected.
    renewed: i64,
}

impl Edition {
    async fn load(view: &dyn View, config: &Config, now: Timestamp) -> Result<Self> {
        let local = Journal::load(&view.local()).await?;
        let shared = Journal::load(view).await?;

        // Renewals are at multiples of the interval, so all nodes agree on them without a write.
        let due = now.as_second() - now.as_second().rem_euclid(config.renewal_interval()?);
        // A time far in the future comes from a wrong clock, and is ignored.
        let changed = if is_ahead(shared.changed, now) { 0 } else { shared.changed.as_second() };
        Ok(Self { local, shared, renewed: due.max(changed) })
    }

    /// Returns the CRL number, which grows with each renewal and each change.
    fn number(&self) -> u64 {
        self.renewed.unsigned_abs() + self.local.version + self.shared.version
    }

    /// Gives the CRLs a new number, and makes the new complete CRL the base of the delta CRLs.
    fn rotate(self, view: &dyn View, now: Timestamp) -> Result<()> {
        let delta_base = DeltaBase {
            crl_number: self.number() + 1,
            version: self.local.version + 1,
            time: now.as_second(),
        };
        Journal { delta_base, ..self.local }.save(&view.local(), now)
    }
}

/// One CRL of one issuer.
pub(super) struct Crl {
    config: Config,
    issuers: Arc<Issuers>,
    signer: Signer,
    edition: Edition,
    scope: Scope,
}

impl Crl {
    /// Finds the CRL of an issuer. Another issuer with the same name and key may sign it.
    pub(super) async fn load(cx: &Context<'_>, reference: &str, scope: Scope) -> Result<Self> {
        let issuers = Issuers::load(cx.view).await?;
        let config = Config::load(cx.view).await?;

        let named = issuers.get(reference)?;
        let mut equivalent = issuers.all.iter().filter(|it| it.is_equivalent(named));
        let signing = if named.allows(Usage::CrlSigning) {
            named
        } else {
            equivalent.find(|it| it.allows(Usage::CrlSigning)).unwrap_or(named)
        };
        let signer = Signer::load(cx.view, &issuers, &signing.record.id, Usage::CrlSigning).await?;

        // Peek here, because `signed` reads the local journal again. After a `get`, the transaction
        // would return the old value.
        let edition = Edition::load(&PeekView(cx.view), &config, cx.now).await?;
        Ok(Self { config, issuers, signer, edition, scope })
    }

    /// Returns the time of the last change, in Unix seconds. A new issuer had no CRL before its start.
    /// The time is never in the future, because clients would refuse the CRL until then.
    pub(super) fn this_update(&self, now: Timestamp) -> i64 {
        let not_before = self.signer.issuer.certificate.not_before;
        let start = if not_before <= now.as_second() { not_before } else { 0 };

        let Edition { local, shared, renewed } = self.edition;
        let changed = local.changed.max(shared.changed).as_second();
        renewed.max(changed).max(start).min(now.as_second())
    }

    /// Returns the signed CRL in DER. It may also have revocations that were made after `load`.
    pub(super) async fn signed(mut self, cx: &Context<'_>, cache: &Cache) -> Result<Arc<Vec<u8>>> {
        let key = (self.signer.issuer.record.id.clone(), self.scope);
        let inputs = self.inputs()?;

        // Clients need no token to read a CRL. The lock limits a mount to building one CRL at a
        // time.
        let mut cache = cache.0.lock().await;
        let latest = cx.now.as_second() + AHEAD_MAX.as_secs();
        let cached = cache
            .get(&key)
            .filter(|signed| signed.inputs == inputs && signed.this_update <= latest);
        if let Some(signed) = cached.filter(|signed| signed.local == self.edition.local) {
            return Ok(Arc::clone(&signed.der));
        }

        // A build uses the newest journal, so that its CRL serves all requests that wait for the
        // lock. A cached CRL is good enough if its journal lies between that of `load` and the
        // newest.
        let newest = Journal::load(&PeekView(cx.view).local()).await?;
        let is_current = |it: &Journal| self.edition.local.leads_to(it) && it.leads_to(&newest);
        if let Some(signed) = cached.filter(|signed| is_current(&signed.local)) {
            return Ok(Arc::clone(&signed.der));
        }

        self.edition.local = newest;
        let entries = self.entries(cx.view).await?;
        // A listing is no snapshot: tidy may have deleted entries since the journal was read. A CRL
        // with missing entries is returned, but not cached.
        let is_exact = self.scope == Scope::Delta
            || self.config.disable
            || entries.len() as u64 == self.edition.local.entries + self.edition.shared.entries;
        let der = cx.compute(self.draft(entries, cx.now)?, Draft::sign).await?;

        cache.retain(|(id, _), _| self.issuers.find(id).is_some());
        if is_exact {
            let this_update = self.this_update(cx.now);
            cache.insert(
                key,
                CachedCrl { inputs, local: newest, this_update, der: Arc::clone(&der) },
            );
        }
        Ok(der)
    }

    fn inputs(&self) -> Result<Inputs> {
        Ok(Inputs {
            shared: self.edition.shared,
            renewed: self.edition.renewed,
            config: self.config.clone(),
            algorithm: self.signer.algorithm(self.signer.issuer.revocation_scheme())?,
            delta_urls: self.signer.urls.delta_crl_distribution_points.clone(),
        })
    }

    /// Lists the entries of all issuers. A delta CRL repeats the revoked issuers, which are few.
    async fn entries(&self, view: &dyn View) -> Result<Vec<Entry>> {
        let Edition { local, shared, .. } = &self.edition;
        // A disabled CRL is empty, and so is a delta CRL without `enable_delta`.
        let after = match self.scope {
            _ if self.config.disable => return Ok(Vec::new()),
            Scope::Complete => 0,
            Scope::Delta if self.config.enable_delta => local.delta_base.version,
            Scope::Delta => return Ok(Vec::new()),
        };

        let mut entries = local.list(&view.local(), after).await?;
        entries.extend(shared.list(view, 0).await?);
        Ok(entries)
    }

    fn draft(&self, entries: Vec<Entry>, now: Timestamp) -> Result<Draft> {
        let authority = Authority::of(&self.signer.issuer.certificate)?;
        let this_update = self.this_update(now);

        Ok(Draft {
            extensions: self.extensions()?,
            signer: self.signer.clone(),
            number: self.edition.number(),
            base_number: self.base_number(),
            this_update,
            next_update: this_update + self.config.expiry()?,
            revoked: revoked_by(authority, entries),
        })
    }

    /// Returns the number of the complete CRL to which a delta CRL refers.
    fn base_number(&self) -> Option<u64> {
        match self.scope {
            Scope::Complete => None,
            Scope::Delta if self.config.enable_delta => {
                Some(self.edition.local.delta_base.crl_number)
            }
            Scope::Delta => Some(self.edition.number()),
        }
    }

    /// Returns the extension with which a complete CRL points to the delta CRLs, if they have URLs.
    fn extensions(&self) -> Result<Vec<Extension>> {
        if self.scope == Scope::Delta {
            return Ok(Vec::new());
        }

        let urls = &self.signer.urls.delta_crl_distribution_points;
        Ok(Vec::from_iter(x509::distribution_points(x509::oid::FRESHEST_CRL, urls)?))
    }
}

/// Returns the entries that belong on the CRL of an authority, ordered by their serial numbers.
fn revoked_by(authority: Authority, entries: Vec<Entry>) -> Vec<Revoked> {
    // A certificate that was revoked, imported and revoked as an issuer has two entries.
    let mut times = BTreeMap::new();
    for entry in entries.into_iter().filter(|entry| authority.covers(entry.authority)) {
        times.entry(entry.serial).or_insert(entry.time);
    }

    times
        .into_iter()
        .map(|(serial, time)| Revoked { serial, time, extensions: Vec::new() })
        .collect()
}

/// Renews all CRLs of this cluster, and empties the delta CRLs.
pub(super) async fn rotate(view: &dyn View, now: Timestamp) -> Result<()> {
    Edition::load(view, &Config::load(view).await?, now).await?.rotate(view, now)
}

/// Empties the delta CRLs as often as the complete CRLs are renewed.
pub(super) async fn advance_delta_base(call: BackgroundCall<'_>) -> Result<()> {
    let config = Config::load(call.view).await?;
    if !config.enable_delta {
        return Ok(());
    }

    let edition = Edition::load(call.view, &config, call.now).await?;
    let age = call.now.as_second() - edition.local.delta_base.time;
    // A base from the future comes from a wrong clock, and is replaced too.
    if age >= config.renewal_interval()? || age < -AHEAD_MAX.as_secs() {
        edition.rotate(call.view, call.now)?;
    }
    Ok(())
}
