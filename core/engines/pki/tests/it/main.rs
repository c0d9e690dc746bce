//! Tests of the engine `pki`. `openssl` judges the certificates.

#[cfg(test)]
mod acme;
#[cfg(test)]
mod imports;
#[cfg(test)]
mod intermediates;
#[cfg(test)]
mod issuers;
#[cfg(test)]
mod leaves;
#[cfg(test)]
mod names;
#[cfg(test)]
mod requests;
#[cfg(test)]
mod revocation;
#[cfg(test)]
mod roles;
#[cfg(test)]
mod support;
#[cfg(test)]
mod warnings;
