//! The rules of a role for the critical options and extensions of certificates.

use std::collections::BTreeSet;

use logical::{Caller, Reason};
use sdk::{Error, Result};

use crate::{
    certificate::Options,
    limits::check_options,
    role::{CaSettings, items},
};

/// Returns the critical options of a certificate: those of the role, and further requested ones.
pub(crate) fn critical_options(role: &CaSettings, requested: &Options) -> Result<Options> {
    if requested.is_empty() {
        return Ok(role.default_critical_options.clone());
    }

    check_options("critical_options", requested)?;
    if !role.allowed_critical_options.is_empty()
        && let Some(names) = unlisted(requested, &role.allowed_critical_options)
    {
        return Err(Error::invalid(format!("critical options not on allowed list: [{names}]")));
    }

    let mut options = requested.clone();
    for (name, value) in &role.default_critical_options {
        if options.insert(name.clone(), value.clone()).is_some_and(|it| it != *value) {
            return Err(Error::invalid(format!(
                "the role enforces the critical option {name}; remove it from critical_options"
            )));
        }
    }
    check_options("critical_options", &options)?;
    Ok(options)
}

/// Returns the extensions of a certificate. Requested extensions replace all defaults. A default
/// with a template is left out if the token has no entity.
pub(crate) fn extensions(
    role: &CaSettings,
    caller: Option<&Caller>,
    requested: &Options,
) -> Result<Options> {
    if !requested.is_empty() {
        check_options("extensions", requested)?;
        return match unlisted(requested, &role.allowed_extensions) {
            Some(names) if role.allowed_extensions != "*" => {
                Err(Error::invalid(format!("extensions [{names}] are not on allowed list"))
                    .with_reason(Reason::ExtensionsNotAllowed))
            }
            _ => Ok(requested.clone()),
        };
    }
    if !role.default_extensions_template {
        return Ok(role.default_extensions.clone());
    }

    let templates = sdk::Templates::new(caller);
    let mut filled = Options::new();
    for (name, template) in &role.default_extensions {
        // An extension accepts any value of a template.
        let value = templates.fill(template, |_| true);
        templates.check_size()?;
        if let Some(value) = value {
            filled.insert(name.clone(), value);
        } else if caller.is_some_and(|caller| !caller.entity_id.is_empty()) {
            return Err(Error::invalid(format!(
                "the template of the extension {name} cannot be filled in: the token's entity \
                 needs a value for it"
            )));
        }
    }
    check_options("default_extensions", &filled)?;
    Ok(filled)
}

/// Returns the names of the options that a list lacks, separated by spaces.
fn unlisted(options: &Options, list: &str) -> Option<String> {
    let allowed: BTreeSet<&str> = items(list).collect();
    let names = options.keys().map(String::as_str).filter(|name| !allowed.contains(name));
    let names: Vec<&str> = names.collect();
    (!names.is_empty()).then(|| names.join(" "))
}
