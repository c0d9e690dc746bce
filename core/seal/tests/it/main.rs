//! Tests of seals with a storage, and with stores of OpenBao.

#[cfg(test)]
#[path = "../../../../tests/golden/reader.rs"]
mod reader;

/// The test storage of the barrier, which can be made to fail at any write.
#[cfg(test)]
#[path = "../../../barrier/tests/it/support.rs"]
#[allow(dead_code, reason = "the barrier has more tests")]
mod flaky;

#[cfg(test)]
mod forgery;
#[cfg(test)]
mod golden;
#[cfg(test)]
mod join;
#[cfg(test)]
mod kms;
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
mod several;
#[cfg(test)]
mod support;
