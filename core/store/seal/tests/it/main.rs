//! Tests of seals with a storage, and with stores of OpenBao.

#[cfg(test)]
mod anonymous;
#[cfg(test)]
mod conformance;
#[cfg(test)]
mod faults;
#[cfg(test)]
mod forgery;
#[cfg(test)]
mod golden;
#[cfg(test)]
mod independence;
#[cfg(test)]
mod join;
#[cfg(test)]
mod kms;
#[cfg(test)]
mod log;
#[cfg(test)]
mod lost_keys;
#[cfg(test)]
mod migration;
#[cfg(test)]
mod opened;
#[cfg(test)]
#[cfg(feature = "pgp")]
mod pgp;
#[cfg(test)]
mod protection;
#[cfg(test)]
mod races;
#[cfg(test)]
mod rekey;
#[cfg(test)]
mod reload;
#[cfg(test)]
mod retired;
#[cfg(test)]
mod several;
#[cfg(test)]
mod stored_keys;
#[cfg(test)]
mod support;
