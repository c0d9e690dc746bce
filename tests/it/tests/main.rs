//! The integration tests, in one binary.

#[cfg(test)]
mod acme;
#[cfg(test)]
mod advisories;
#[cfg(test)]
mod alerts;
#[cfg(test)]
mod approle;
#[cfg(test)]
mod auto_unseal;
#[cfg(test)]
mod aws_engine;
#[cfg(test)]
mod buckets;
#[cfg(test)]
mod certificates;
#[cfg(test)]
mod cli;
#[cfg(test)]
mod clients;
#[cfg(test)]
mod clouds;
#[cfg(test)]
mod cluster;
#[cfg(test)]
mod connections;
#[cfg(test)]
mod consul;
#[cfg(test)]
mod database_engine;
#[cfg(test)]
mod databases;
#[cfg(test)]
mod day_two;
#[cfg(test)]
mod diagnose;
#[cfg(test)]
mod directory;
#[cfg(test)]
mod dynamodb;
#[cfg(test)]
mod external;
#[cfg(test)]
mod faults;
#[cfg(test)]
mod formats;
#[cfg(test)]
mod github;
#[cfg(test)]
mod guards;
#[cfg(test)]
mod import;
#[cfg(test)]
mod integrate;
#[cfg(test)]
mod jwt;
#[cfg(test)]
mod kubernetes;
#[cfg(test)]
mod large;
#[cfg(test)]
mod life;
#[cfg(test)]
mod linked;
#[cfg(test)]
mod logins;
#[cfg(test)]
mod machines;
#[cfg(test)]
mod manual;
#[cfg(test)]
mod mfa;
#[cfg(test)]
mod migration;
#[cfg(test)]
mod monitoring;
#[cfg(test)]
mod namespaces;
#[cfg(test)]
mod oidc_provider;
#[cfg(test)]
mod openapi;
#[cfg(test)]
mod overload;
#[cfg(test)]
mod packages;
#[cfg(test)]
mod page;
#[cfg(test)]
mod peers;
#[cfg(test)]
mod pki_issuers;
#[cfg(test)]
mod pki_revocation;
#[cfg(test)]
mod plugin;
#[cfg(test)]
mod procedures;
#[cfg(test)]
mod recovery;
#[cfg(test)]
mod replication;
#[cfg(test)]
mod requests;
#[cfg(test)]
mod revocation;
#[cfg(test)]
mod server;
#[cfg(test)]
mod setup;
#[cfg(test)]
mod snapshots;
#[cfg(test)]
mod ssh;
#[cfg(test)]
mod support;
#[cfg(test)]
mod sys;
#[cfg(test)]
mod terraform;
#[cfg(test)]
mod tidy;
#[cfg(test)]
mod tools;
#[cfg(test)]
mod totp;
#[cfg(test)]
mod transit;
#[cfg(test)]
mod valkey;
#[cfg(test)]
mod walk_throughs;
