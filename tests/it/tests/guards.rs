//! Guards against actions that lose data or grant access by surprise.

mod engines;
mod fields;
mod logins;
mod moves;
mod omissions;
mod paths;
mod people;
mod replicas;
mod restore;
mod reused_names;
