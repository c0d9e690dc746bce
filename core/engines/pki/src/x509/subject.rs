//! The attributes of a distinguished name.

use std::{collections::BTreeSet, slice::from_ref};

use sdk::{Error, Result};
use x509_cert::{
    attr::AttributeTypeAndValue,
    der::{
        Any, Decode, Tag, Tagged,
        asn1::{BmpString, PrintableStringRef},
    },
    name::{RdnSequence, RelativeDistinguishedName},
};

use super::{Name, Oid, encode};

/// Maximum number of values of one attribute.
const VALUES_MAX: usize = 64;
/// Maximum length of one value.
const VALUE_BYTES_MAX: usize = 1024;

const COMMON_NAME: Oid = Oid::new_unwrap("2.5.4.3");
const SERIAL_NUMBER: Oid = Oid::new_unwrap("2.5.4.5");
const COUNTRY: Oid = Oid::new_unwrap("2.5.4.6");
const LOCALITY: Oid = Oid::new_unwrap("2.5.4.7");
const PROVINCE: Oid = Oid::new_unwrap("2.5.4.8");
const STREET_ADDRESS: Oid = Oid::new_unwrap("2.5.4.9");
const ORGANIZATION: Oid = Oid::new_unwrap("2.5.4.10");
const UNIT: Oid = Oid::new_unwrap("2.5.4.11");
const POSTAL_CODE: Oid = Oid::new_unwrap("2.5.4.17");
const USER_ID: Oid = Oid::new_unwrap("0.9.2342.19200300.100.1.1");

/// The attributes that requests and roles can set. Empty values are left out.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Subject {
    pub(crate) common_name: String,
    pub(crate) serial_number: String,
    pub(crate) country: Vec<String>,
    pub(crate) province: Vec<String>,
    pub(crate) locality: Vec<String>,
    pub(crate) street_address: Vec<String>,
    pub(crate) postal_code: Vec<String>,
    pub(crate) organization: Vec<String>,
    pub(crate) ou: Vec<String>,
    pub(crate) user_ids: Vec<String>,
}

impl Subject {
    /// Reads the attributes that a CSR can choose: the common name, serial number and user IDs. Of
    /// several common names, the last one counts.
    pub(crate) fn of(name: &Name) -> Self {
        Self {
            common_name: texts_of(name, COMMON_NAME).pop().unwrap_or_default(),
            serial_number: texts_of(name, SERIAL_NUMBER).pop().unwrap_or_default(),
            user_ids: texts_of(name, USER_ID),
            ..Self::default()
        }
    }

    /// Returns all common names, serial numbers and user IDs, as `sign-verbatim` copies them. A value
    /// of an unusual type is read as UTF-8.
    pub(crate) fn all_chosen(name: &Name) -> [Vec<String>; 3] {
        let read = |value: &Any| {
            text(value).unwrap_or_else(|| String::from_utf8_lossy(value.value()).into_owned())
        };
        [COMMON_NAME, SERIAL_NUMBER, USER_ID]
            .map(|oid| name.iter().filter(|it| it.oid == oid).map(|it| read(&it.value)).collect())
    }

    /// Returns the parameters with a value that `name` lacks, apart from the common name.
    pub(crate) fn missing_in(&self, name: &Name) -> Vec<&'static str> {
        let sets: [(&'static str, Oid, &[String]); 9] = [
            ("country", COUNTRY, &self.country),
            ("province", PROVINCE, &self.province),
            ("locality", LOCALITY, &self.locality),
            ("street_address", STREET_ADDRESS, &self.street_address),
            ("postal_code", POSTAL_CODE, &self.postal_code),
            ("organization", ORGANIZATION, &self.organization),
            ("ou", UNIT, &self.ou),
            ("serial_number", SERIAL_NUMBER, from_ref(&self.serial_number)),
            ("user_ids", USER_ID, &self.user_ids),
        ];

        let missing = sets.into_iter().filter(|(_, oid, values)| {
            // A comma in a parameter separates values, but is a part of the value in a CSR.
            let present = texts_of(name, *oid);
            let parts = present.iter().flat_map(|text| sdk::comma_separated(text));
            let known: BTreeSet<&str> = parts.chain(present.iter().map(String::as_str)).collect();
            values.iter().any(|value| !value.is_empty() && !known.contains(value.as_str()))
        });
        missing.map(|(parameter, ..)| parameter).collect()
    }

    /// Returns the name with Vault's order and string types. A reissued CA needs the same bytes.
    pub(crate) fn to_name(&self) -> Result<Name> {
        if self.user_ids.len() > VALUES_MAX {
            return Err(too_many("user_ids"));
        }

        let sets: [(&str, Oid, &[String]); 9] = [
            ("country", COUNTRY, &self.country),
            ("province", PROVINCE, &self.province),
            ("locality", LOCALITY, &self.locality),
            ("street_address", STREET_ADDRESS, &self.street_address),
            ("postal_code", POSTAL_CODE, &self.postal_code),
            ("organization", ORGANIZATION, &self.organization),
            ("ou", UNIT, &self.ou),
            ("common_name", COMMON_NAME, from_ref(&self.common_name)),
            ("serial_number", SERIAL_NUMBER, from_ref(&self.serial_number)),
        ];
        let users = self.user_ids.iter().map(|it| ("user_ids", USER_ID, from_ref(it)));

        let mut sequence = RdnSequence::default();
        for (field, oid, values) in sets.into_iter().chain(users) {
            let set = attribute_set(field, oid, values)?;
            if !set.is_empty() {
                sequence.push(set);
            }
        }

        Name::from_der(&encode(&sequence)?).map_err(Error::internal)
    }
}

fn attribute_set(field: &str, oid: Oid, values: &[String]) -> Result<RelativeDistinguishedName> {
    if values.len() > VALUES_MAX {
        return Err(too_many(field));
    }

    let mut set = RelativeDistinguishedName::default();
    for value in values.iter().filter(|it| !it.is_empty()) {
        if value.len() > VALUE_BYTES_MAX || value.contains(char::is_control) {
            return Err(Error::invalid(format!(
                "{field} must have at most {VALUE_BYTES_MAX} bytes and no control character"
            )));
        }

        let is_printable = PrintableStringRef::new(value).is_ok();
        let tag = if is_printable { Tag::PrintableString } else { Tag::Utf8String };
        let value = Any::new(tag, value.as_bytes()).map_err(Error::internal)?;
        if !set.iter().any(|known| known.value == value) {
            set.insert(AttributeTypeAndValue { oid, value }).map_err(Error::internal)?;
        }
    }
    Ok(set)
}

fn too_many(field: &str) -> Error {
    Error::invalid(format!("{field} has more than {VALUES_MAX} values; remove some"))
}

/// Returns the values of one attribute that have a string type.
fn texts_of(name: &Name, oid: Oid) -> Vec<String> {
    name.iter().filter(|it| it.oid == oid).filter_map(|it| text(&it.value)).collect()
}

/// Returns the text of a value that has one of the string types.
fn text(value: &Any) -> Option<String> {
    match value.tag() {
        Tag::Utf8String | Tag::PrintableString | Tag::Ia5String | Tag::NumericString => {
            String::from_utf8(value.value().to_vec()).ok()
        }
        // A TeletexString is Latin-1 in practice.
        Tag::TeletexString => Some(value.value().iter().copied().map(char::from).collect()),
        Tag::BmpString => value.decode_as::<BmpString>().ok().map(|it| it.to_string()),
        _ => None,
    }
}
