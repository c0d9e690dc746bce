//! Tests of the ACME server with a client of their own. `tests/it` runs certbot and lego.

mod accounts;
mod advisories;
mod client;
mod orders;
mod settings;
mod web;
