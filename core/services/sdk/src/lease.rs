//! Secrets with a lease, such as database users.

use std::time::Duration;

use logical::{Data, Error, LeaseCall, LeaseTerms, Result};
use serde_json::Value;

use crate::{Engine, Record, Reply, Routes, routes::LeaseKind};

/// Member of a lease's stored data that names its kind.
const KIND: &str = "kind";
/// Member of a lease's stored data that holds the engine's record.
const RECORD: &str = "record";

/// The record that an engine keeps with a lease, to renew and to revoke its secret. A renewal and a
/// revocation may write only local data.
pub trait Leased: Record {
    /// The engine that issues the lease.
    type Engine: Engine;

    /// Name of this kind of lease. It is stored, so it must never change.
    const KIND: &'static str;

    /// The warning that a revocation returns if [`revoke`](Self::revoke) cannot invalidate the
    /// secret.
    const SURVIVOR: Option<&'static str> = None;

    /// Returns a name for the system that [`revoke`](Self::revoke) calls. Each name gets its own queue.
    fn destination(&self) -> &str {
        Self::KIND
    }

    /// Returns the terms for a renewal by `increment`, which is zero if the client has named none.
    /// The node limits them to the mount's maximum. By default, a lease is not renewable.
    fn renew(
        self,
        engine: &Self::Engine,
        call: LeaseCall<'_>,
        increment: Duration,
    ) -> impl Future<Output = Result<LeaseTerms>> + Send {
        let _ = (engine, call, increment);
        async { Err(Error::invalid("lease is not renewable")) }
    }

    /// Revokes the secret. The node repeats the call if its outcome is unknown. If another system
    /// fails, the error must have the code `Upstream`.
    fn revoke(
        self,
        engine: &Self::Engine,
        call: LeaseCall<'_>,
    ) -> impl Future<Output = Result<()>> + Send;
}

impl<E: Engine> Routes<E> {
    /// Declares a kind of lease that the handlers return with [`Reply::with_lease`].
    pub fn lease<L: Leased<Engine = E>>(&mut self) {
        self.leases.push(LeaseKind {
            name: L::KIND,
            survivor: L::SURVIVOR,
            destination: |internal| Ok(record::<L>(internal)?.destination().to_owned()),
            renew: |engine, call, increment| {
                Box::pin(
                    async move { record::<L>(call.internal)?.renew(engine, call, increment).await },
                )
            },
            revoke: |engine, call| {
                Box::pin(async move { record::<L>(call.internal)?.revoke(engine, call).await })
            },
        });
    }

    /// Returns the kind of a stored lease.
    pub(crate) fn lease_kind(&self, internal: &Data) -> Result<&LeaseKind<E>> {
        let name = internal.get(KIND).and_then(Value::as_str).unwrap_or_default();
        let found = self.leases.iter().find(|kind| kind.name == name);
        found.ok_or_else(|| Error::internal(format!("the engine has no lease of kind \"{name}\"")))
    }
}

impl<T> Reply<T> {
    /// Gives the data a lease. The endpoint must declare `Writes::Local`.
    pub fn with_lease<L: Leased>(self, leased: &L, terms: LeaseTerms) -> Result<Self> {
        let lease = LeaseTerms { internal: Some(lease_data(leased)?), ..terms };
        Ok(self.edit(|response| response.lease = Some(lease)))
    }
}

/// Returns the data that a lease stores, so that its renewal and revocation get this record.
pub fn lease_data<L: Leased>(leased: &L) -> Result<Data> {
    let record = serde_json::to_value(leased).map_err(Error::internal)?;
    Ok(Data::from_iter([(KIND.into(), L::KIND.into()), (RECORD.into(), record)]))
}

fn record<L: Leased>(internal: &Data) -> Result<L> {
    let record = internal.get(RECORD).and_then(|record| L::deserialize(record).ok());
    record.ok_or_else(|| Error::internal(format!("a lease of kind \"{}\" is corrupt", L::KIND)))
}
