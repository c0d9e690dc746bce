//! The rule that a write must not loosen a stored restriction by omitting it.

use logical::{Data, Error, MountInfo, Operation, Result};
use serde::Serialize;
use serde_json::Value;

use crate::{Context, Seconds, params::schema};

mod command;

/// Reports whether a request lacks a parameter, or has `null` for it.
pub fn is_omitted(given: &Data, parameter: &str) -> bool {
    given.get(parameter).is_none_or(Value::is_null)
}

impl Context<'_> {
    /// Fails if a write loosens a restriction that its request does not name. Each handler that
    /// replaces a record calls this function. A patch always passes.
    ///
    /// `restrictions` has the name of each parameter that can restrict, and whether the new record is
    /// looser in it than the stored one. A name such as `pairs/0/ca` is a member of a parameter.
    /// `new` has the values of the new record under these names. The error shows them, so they must
    /// not come from the stored record, which the caller may not be allowed to read.
    pub fn check_omissions<'n>(
        &self,
        new: &impl Serialize,
        restrictions: impl IntoIterator<Item = (&'n str, bool)>,
    ) -> Result<()> {
        let loosened: Vec<&str> = restrictions
            .into_iter()
            .filter_map(|(name, is_looser)| is_looser.then_some(name))
            .collect();
        if loosened.is_empty() || self.operation == Operation::Patch {
            return Ok(());
        }

        self.check_loosened(&serde_json::to_value(new).map_err(Error::internal)?, loosened)
    }

    /// The part of `check_omissions` that is compiled only once.
    fn check_loosened(&self, new: &Value, mut names: Vec<&str>) -> Result<()> {
        let input = (self.input)();
        let given = &self.request.data;
        names.retain(|name| match name.split_once('/') {
            Some((parameter, member)) => {
                let value = given.get(parameter).and_then(|it| it.pointer(&format!("/{member}")));
                value.is_none_or(Value::is_null)
            }
            None => schema::aliases(&input, name).chain([*name]).all(|it| is_omitted(given, it)),
        });
        if names.is_empty() {
            return Ok(());
        }

        let mut cleared = Data::new();
        let mut settings = Vec::new();
        for name in &names {
            let value = |name: &str| clearing_value(new.pointer(&format!("/{name}")));
            let parameter = name.split('/').next().unwrap_or(name);
            cleared.insert(parameter.to_owned(), value(parameter));
            settings.push(format!("{name}={}", value(name)));
        }

        Err(Error::invalid(format!(
            "this write omits {}, and would loosen what is stored. To keep a restriction, send its \
             value again. To lift it, send {}. {}",
            names.join(", "),
            settings.join(", "),
            command::describe(self, &input, cleared)
        )))
    }
}

/// Returns a value of a new record in the form that a command line can send.
fn clearing_value(value: Option<&Value>) -> Value {
    match value {
        None | Some(Value::Null) => "".into(),
        Some(Value::Array(items)) if items.iter().all(Value::is_string) => {
            items.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(",").into()
        }
        Some(value) => value.clone(),
    }
}

/// Returns the restrictions `ttl` and `max_ttl` for [`Context::check_omissions`]. `old` and `new` have
/// these two values of a role, where 0 stands for the mount's setting.
pub fn ttl_restrictions(
    mount: &MountInfo,
    old: [Seconds; 2],
    new: [Seconds; 2],
) -> [(&'static str, bool); 2] {
    let effective = |[ttl, max_ttl]: [Seconds; 2]| {
        let max_ttl = if max_ttl.0 > 0 { max_ttl } else { mount.max_ttl.into() };
        let ttl = if ttl.0 > 0 { ttl } else { mount.default_ttl.into() };
        (ttl.min(max_ttl), max_ttl)
    };

    let [stored_ttl, _] = old;
    let ((old_ttl, old_max), (new_ttl, new_max)) = (effective(old), effective(new));
    [("ttl", stored_ttl.0 > 0 && new_ttl > old_ttl), ("max_ttl", new_max > old_max)]
}
