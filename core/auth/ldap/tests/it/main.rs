//! Tests of the auth method `ldap`, against OpenLDAP and against a scripted server.

#[cfg(test)]
mod active_directory;
#[cfg(test)]
mod aliases;
#[cfg(test)]
mod bindings;
mod configuration;
#[cfg(test)]
mod connections;
#[cfg(test)]
mod logins;
#[cfg(test)]
mod names;
#[cfg(test)]
mod renewals;
#[cfg(test)]
mod scripted;
#[cfg(test)]
mod servers;
#[cfg(test)]
mod support;
#[cfg(test)]
mod without_bindings;
