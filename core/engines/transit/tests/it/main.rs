//! Tests of the engine `transit`, on a storage in memory and beside a live Vault.

#[cfg(test)]
mod backup;
#[cfg(test)]
mod encryption;
#[cfg(test)]
mod import;
#[cfg(test)]
mod interchange;
#[cfg(test)]
mod keys;
#[cfg(test)]
mod rotation;
#[cfg(test)]
mod signing;
#[cfg(test)]
mod support;

#[cfg(test)]
use self::support::{b64, kit, refused};
