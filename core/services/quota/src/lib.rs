//! Quotas: limits on the rate of requests and on the number of leases.
//!
//! A [`Record`] is the stored form of a quota, and its [`Scope`] says where it applies. [`Quotas`]
//! stores the records and keeps a copy in memory, so that a request finds its quota without a read.
//! Only the most specific quota of each [`Kind`] applies to a request.
//!
//! Start with `record.rs` and `quotas.rs`. The counting is in `rate.rs` and `leases.rs`.

mod config;
mod index;
mod leases;
mod migration;
mod quotas;
mod rate;
mod record;
#[cfg(test)]
mod tests;

pub use crate::{
    config::Config,
    index::{Place, Quota},
    leases::{Admission, Uncounted},
    migration::Meaning,
    quotas::{QUOTAS_MAX, Quotas},
    rate::RateDecision,
    record::{Kind, Limit, RateLimit, Record, Scope},
};
