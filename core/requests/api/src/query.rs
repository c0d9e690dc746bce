//! Parameters of a query string or form. Names can occur several times.

use logical::{Data, Error, boolean};
use serde_json::Value;

/// Maximum number of parameters in a query string or form.
pub(crate) const PARAMETERS_MAX: usize = 1000;

/// Query or form parameters in the order of the request.
#[derive(Debug, Default)]
pub(crate) struct Query(Vec<(String, String)>);

impl Query {
    pub(crate) fn parse(query: Option<&str>) -> Result<Self, Error> {
        let Some(query) = query.filter(|query| !query.is_empty()) else {
            return Ok(Self::default());
        };
        let pairs: Vec<_> = form_urlencoded::parse(query.as_bytes())
            .take(PARAMETERS_MAX + 1)
            .map(|(name, value)| (name.into_owned(), value.into_owned()))
            .collect();
        if pairs.len() > PARAMETERS_MAX {
            return Err(Error::invalid(format!(
                "the query string or form data of the request \
                has more than {PARAMETERS_MAX} parameters"
            )));
        }

        for (name, _) in &pairs {
            exact_json::check_key(name).map_err(|error| Error::invalid(error.to_string()))?;
        }
        Ok(Self(pairs))
    }

    /// Returns the first value of a query or form parameter, or an empty string.
    pub(crate) fn first(&self, name: &str) -> &str {
        self.0.iter().find(|(n, _)| n == name).map_or("", |(_, value)| value)
    }

    /// Returns the value of a boolean parameter, or `None` if it is missing or empty. A value that
    /// is not a boolean is an error without a text.
    pub(crate) fn flag(&self, name: &str) -> Result<Option<bool>, Error> {
        match self.first(name) {
            "" => Ok(None),
            text => boolean(text).map(Some).ok_or_else(|| Error::invalid("")),
        }
    }

    pub(crate) fn remove(&mut self, name: &str) {
        self.0.retain(|(n, _)| n != name);
    }

    /// Converts the parameters of a query to request data. Repeated parameters become a list.
    pub(crate) fn into_data(self) -> Data {
        let mut data = Data::new();
        for (name, value) in self.0 {
            match data.get_mut(&name) {
                None => {
                    data.insert(name, value.into());
                }
                Some(Value::Array(values)) => values.push(value.into()),
                Some(one) => *one = Value::from(vec![one.take(), value.into()]),
            }
        }
        data
    }

    /// Converts the fields of a form to request data. The values of repeated fields are joined by
    /// commas.
    pub(crate) fn into_fields(self) -> Data {
        let mut data = Data::new();
        for (name, value) in self.0 {
            match data.get_mut(&name) {
                Some(Value::String(values)) => {
                    values.push(',');
                    values.push_str(&value);
                }
                _ => {
                    data.insert(name, value.into());
                }
            }
        }
        data
    }
}
