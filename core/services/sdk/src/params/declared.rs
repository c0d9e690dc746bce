//! The rule that each parameter of a write or a deletion takes effect, or fails the request before
//! its handler runs.

use logical::{
    BARE_MARKER, Call, Data, Error, Operation, Pattern, QUERY_MARKER, REPEATED_MARKER, Result,
    is_blank, is_padding, repeats_path,
};
use serde_json::Value;

use crate::{
    Endpoint, Engine,
    params::{schema::Shape, unused::is_set},
    routes::Route,
};

/// What a handler does with the parameters that it does not declare.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum Undeclared {
    /// They fail the request.
    Rejected,
    /// The response warns of them.
    Reported,
    /// The handler uses them all, as the fields of a secret.
    Used,
}

/// The parameters of a request, and the declarations that they must match.
pub(crate) struct Given<'a, E> {
    pub(crate) endpoint: &'a Endpoint<E>,
    pub(crate) route: &'a Route<E>,
    pub(crate) pattern: Pattern,
    pub(crate) call: Call<'a>,
}

impl<'a, E: Engine> Given<'a, E> {
    /// Fails for each parameter without effect that no stored value can excuse. Returns the names of
    /// the others, for [`check_written_back`](Self::check_written_back).
    pub(crate) fn check(&self) -> Result<Vec<&'a str>> {
        let request = self.call.request;
        if self.route.undeclared == Undeclared::Reported {
            return Ok(Vec::new());
        }

        if let Some(name) = self.marked(QUERY_MARKER).next() {
            return Err(Error::query_parameter(name));
        }
        if self.route.undeclared == Undeclared::Used {
            return Ok(Vec::new());
        }

        if let Some(name) = self.marked(BARE_MARKER).find(|name| self.taken(name).is_none()) {
            return Err(self.unknown(name));
        }
        if let Some(name) = self.marked(REPEATED_MARKER).next() {
            return Err(Error::repeated_parameter(name));
        }

        let mut suspects = Vec::new();
        for (name, value) in &request.data {
            if self.is_lacking(name, value)? {
                continue;
            }
            match self.taken(name) {
                Some(_) if self.overriding_name(name).is_some() => suspects.push(name.as_str()),
                Some(shape) if shape.members.is_empty() => {}
                Some(shape) => self.check_members(&format!("{name}."), shape, value)?,
                None if self.is_tolerated(name) || is_padding(name, value, &request.path) => {}
                None if self.is_set_by_path(name) && repeats_path(value, &request.path) => {}
                None => suspects.push(name.as_str()),
            }
        }
        Ok(suspects)
    }

    /// Fails unless each of these parameters is a field of the endpoint's read with the value that it
    /// has in `shown`, the result of that read.
    pub(crate) fn check_written_back(&self, names: &[&str], shown: &Data) -> Result<()> {
        let read = self.read();
        for &name in names {
            let given = member(&self.call.request.data, name);
            let is_edited = self.differs(name, given, member(shown, name));
            if let Some(current) = self.overriding_name(name) {
                if is_edited {
                    let text = format!(
                        "{name} is the legacy name of {current}, which has another value; \
                         send only {current}"
                    );
                    return Err(Error::rejected_parameter(text));
                }
                continue;
            }

            let is_field = shown.contains_key(name) || read.is_some_and(|it| it.returns(name));
            if is_field && !is_edited {
                continue;
            }

            let problem = if self.is_set_by_path(name) {
                "differs from the path, which sets it"
            } else if !is_field {
                return Err(self.unknown(name));
            } else if self.call.grant.may_read() {
                "is read-only, and differs from the value that a read returns"
            } else {
                "is read-only, and only a token that can read this path may write it back"
            };
            let text = format!("the parameter \"{name}\" {problem}; leave it out");
            return Err(Error::rejected_parameter(text));
        }
        Ok(())
    }

    /// Returns the names to which the HTTP layer has given this marker, without the tolerated ones.
    fn marked(&self, marker: &str) -> impl Iterator<Item = &'a str> {
        let headers = self.call.request.headers.iter().filter(move |(header, _)| header == marker);
        headers.map(|(_, name)| name.as_str()).filter(|name| !self.is_tolerated(name))
    }

    /// Returns the error for a name that the handler does not take.
    fn unknown(&self, name: &str) -> Error {
        let known = self.route.parameters.iter().map(|it| it.name.as_str());
        Error::unknown_parameter("", name, known.filter(|it| self.taken(it).is_some()))
    }

    /// Returns the current name of a legacy parameter, if the request has another value under it.
    fn overriding_name(&self, name: &str) -> Option<&'static str> {
        let (info, data) = (&self.endpoint.info, &self.call.request.data);
        let field = info.field(name)?;
        let current = field.alias_of?;
        let decoded = |name| field.decode(member(data, name), false).ok().flatten();
        // Typed clients send an empty legacy field in each request.
        let is_lost = is_set(member(data, name))
            && decoded(name) != decoded(current)
            && info.supersedes(field, data);
        is_lost.then_some(current)
    }

    /// Returns the handler whose result the client may write back. A deletion has none, because a
    /// field such as `version` would look like a condition.
    pub(crate) fn read(&self) -> Option<&'a Route<E>> {
        self.endpoint.route(Operation::Read).filter(|_| self.call.operation != Operation::Delete)
    }

    /// Checks the members of an object with fixed keys. `prefix` is its name with a final dot.
    fn check_members(&self, prefix: &str, shape: &Shape, value: &Value) -> Result<()> {
        // Clients can write an object as a list of objects.
        let objects = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);

        for (name, value) in objects.iter().filter_map(Value::as_object).flatten() {
            let full_name = format!("{prefix}{name}");
            if self.is_lacking(&full_name, value)? {
                continue;
            }
            match shape.members.iter().find(|it| it.name == *name) {
                Some(inner) if inner.members.is_empty() => {}
                Some(inner) => self.check_members(&format!("{full_name}."), inner, value)?,
                None if is_blank(value) || self.is_tolerated(&full_name) => {}
                None => {
                    let known = shape.members.iter().map(|it| it.name.as_str());
                    return Err(Error::unknown_parameter(prefix, name, known));
                }
            }
        }
        Ok(())
    }

    /// Reports whether a client has edited a value that it has read.
    fn differs(&self, name: &str, given: &Value, shown: &Value) -> bool {
        if self.is_tolerated(name) || !(is_set(given) || is_set(shown)) {
            return false;
        }

        let none = Data::new();
        let (given, shown) = match (given, shown) {
            (Value::Object(given), Value::Object(shown)) => (given, shown),
            (Value::Object(given), Value::Null) => (given, &none),
            // A form or a command line sends each value as a text.
            (Value::String(text), Value::Bool(_) | Value::Number(_)) => {
                return text.parse::<Value>().ok().as_ref() != Some(shown);
            }
            _ => return given != shown,
        };
        given.keys().chain(shown.keys()).any(|key| {
            self.differs(&format!("{name}.{key}"), member(given, key), member(shown, key))
        })
    }

    /// Returns the declaration of a parameter that the handler gets.
    fn taken(&self, name: &str) -> Option<&'a Shape> {
        let fields = self.endpoint.fields(self.pattern, self.call.operation);
        let field = fields.iter().find(|field| field.name == name && !field.is_ignored)?;
        self.route.parameters.iter().find(|it| it.name == field.name)
    }

    /// Reports whether the path sets a parameter that is not [`taken`](Self::taken).
    fn is_set_by_path(&self, name: &str) -> bool {
        self.pattern.names().any(|segment| segment == name)
            || self.route.parameters.iter().any(|it| it.name == name)
    }

    /// Reports whether the endpoint or the server's configuration lets the request ignore a name.
    fn is_tolerated(&self, name: &str) -> bool {
        (self.call.operation != Operation::Delete && self.endpoint.tolerated.contains(&name))
            || self.call.mount.ignored_parameters.iter().any(|it| it == name)
    }

    /// Reports whether a parameter belongs to a feature that the server lacks, and fails if it asks for
    /// that feature.
    fn is_lacking(&self, name: &str, value: &Value) -> Result<bool> {
        let is_lacking = self.endpoint.lacking.contains(&name);
        if is_lacking && is_set(value) && !self.is_tolerated(name) {
            let text = format!("{name} is not supported; leave it out");
            return Err(Error::rejected_parameter(text));
        }
        Ok(is_lacking)
    }
}

fn member<'d>(object: &'d Data, name: &str) -> &'d Value {
    object.get(name).unwrap_or(&Value::Null)
}
