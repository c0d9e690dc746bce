//! Converts a certificate to the parameters that create a similar one, for `pki reissue`.

use keypair::{KeyKind, PublicKey};
use serde_json::{Map, Value};
use terminal::{Failure, Outcome};
use x509::{
    Certificate, GeneralName, KEY_USAGES, Oid,
    der::{self, FIELD_0, SEQUENCE},
    oid,
};

/// The attributes of a subject that can have several values, by the names of their parameters.
const ATTRIBUTES: [(&str, Oid); 7] = [
    ("ou", oid::ORGANIZATIONAL_UNIT),
    ("organization", oid::ORGANIZATION),
    ("country", Oid::new_unwrap("2.5.4.6")),
    ("locality", Oid::new_unwrap("2.5.4.7")),
    ("province", Oid::new_unwrap("2.5.4.8")),
    ("street_address", Oid::new_unwrap("2.5.4.9")),
    ("postal_code", Oid::new_unwrap("2.5.4.17")),
];
const SERIAL_NUMBER: Oid = Oid::new_unwrap("2.5.4.5");

/// Returns the parameters for the names, the lifetime, the usages and the constraints of a certificate.
pub(super) fn parameters(template: &Certificate) -> Outcome<Map<String, Value>> {
    let mut all = Map::new();
    for (name, id) in ATTRIBUTES {
        for value in template.subject.values(id) {
            push(&mut all, name, value);
        }
    }

    let mut hosts = Vec::new();
    for name in template.alt_names() {
        match &name {
            GeneralName::Dns(text) | GeneralName::Email(text) => hosts.push(text.clone()),
            GeneralName::Ip(_) => push(&mut all, "ip_sans", &name.to_string()),
            GeneralName::Uri(text) => push(&mut all, "uri_sans", text),
            GeneralName::Other(id, _) => {
                let id = Oid::from_bytes(id).map_err(|_| cannot_copy("an alternative name"))?;
                push(&mut all, "other_sans", &format!("{id};UTF8:{name}"));
            }
            _ => return Err(cannot_copy("an alternative name")),
        }
    }

    if let Some(value) = template.extension(oid::NAME_CONSTRAINTS) {
        add_constraints(&mut all, value).ok_or_else(|| cannot_copy("a name constraint"))?;
    }
    add_usages(&mut all, template).ok_or_else(|| cannot_copy("an extended key usage"))?;

    let mut set = |name: &str, value: Value| all.insert(name.to_owned(), value);
    set("common_name", template.subject.common_name().into());
    set("alt_names", hosts.join(",").into());
    set("exclude_cn_from_sans", true.into());
    set("ttl", format!("{}s", template.validity.end() - template.validity.start()).into());

    if let Some(number) = template.subject.values(SERIAL_NUMBER).last() {
        set("serial_number", number.into());
    }
    if let Some((_, Some(length))) = template.basic_constraints() {
        set("max_path_length", length.into());
    }
    Ok(all)
}

/// Returns the parameters that generate a key of the same type and size.
pub(super) fn key(template: &Certificate) -> Outcome<[(String, Value); 2]> {
    let key = PublicKey::from_der(&template.public_key).map_err(|_| cannot_copy("a key type"))?;
    let (name, bits) = match key.kind() {
        KeyKind::Rsa(bits) => ("rsa", bits),
        kind @ KeyKind::Ecdsa(_) => ("ec", kind.bits()),
        KeyKind::Ed25519 => ("ed25519", 0),
    };
    Ok([("key_type".to_owned(), name.into()), ("key_bits".to_owned(), bits.into())])
}

/// Returns the parameters that keep the key of a template, and its identifier. Clients find the
/// issuer of an earlier certificate by this identifier.
pub(super) fn same_key(template: &Certificate, key: &str) -> Map<String, Value> {
    let mut all = Map::new();
    all.insert("key_ref".to_owned(), key.into());
    if let Some(id) = template.subject_key_id() {
        let bytes: Vec<String> = id.iter().map(|byte| format!("{byte:02x}")).collect();
        all.insert("skid".to_owned(), bytes.join(":").into());
    }
    all
}

/// Adds the key usages and all extended key usages. Returns `None` if an extended usage cannot be
/// read.
fn add_usages(all: &mut Map<String, Value>, template: &Certificate) -> Option<()> {
    let bits = template.key_usage().unwrap_or_default();
    for (bit, name) in KEY_USAGES.into_iter().enumerate() {
        if bits & (1_u16 << bit) != 0 {
            push(all, "key_usage", name);
        }
    }

    let Some(extension) = template.extension(oid::EXT_KEY_USAGE) else { return Some(()) };
    for purpose in der::items(extension).filter(|list| !list.is_empty())? {
        let id = Oid::from_bytes(der::tagged(der::OID, purpose)?).ok()?;
        push(all, "ext_key_usage_oids", &id.to_string());
    }
    Some(())
}

/// Adds all name constraints. Returns `None` if one cannot be expressed, because the new issuer
/// would have more rights without it.
fn add_constraints(all: &mut Map<String, Value>, extension: &[u8]) -> Option<()> {
    for field in der::items(extension)? {
        // In RFC 5280, the field `[0]` has the permitted subtrees, and `[1]` the excluded ones.
        let effect = if field.starts_with(&[FIELD_0]) { "permitted" } else { "excluded" };
        // The field's tag replaces that of a `SEQUENCE`, which `der::items` needs.
        let subtrees = der::encode(SEQUENCE, &[der::content(field)?]);
        for subtree in der::items(&subtrees)? {
            let (kind, value) = match GeneralName::parse_all(subtree)?.into_iter().next()? {
                GeneralName::Dns(text) => ("dns_domains", text),
                GeneralName::Email(text) => ("email_addresses", text),
                GeneralName::Uri(text) => ("uri_domains", text),
                GeneralName::Ip(bytes) => ("ip_ranges", network(&bytes)?),
                _ => return None,
            };
            // An empty name stands for all names, but a parameter cannot express it.
            if value.is_empty() {
                return None;
            }
            push(all, &format!("{effect}_{kind}"), &value);
        }
    }
    Some(())
}

/// Formats an address and its mask in CIDR notation.
fn network(bytes: &[u8]) -> Option<String> {
    let (address, mask) = bytes.split_at_checked(bytes.len() / 2)?;
    let bits: u32 = mask.iter().map(|byte| byte.count_ones()).sum();
    Some(format!("{}/{bits}", GeneralName::Ip(address.to_vec()).address()?))
}

/// Appends a value to the list parameter `name`.
fn push(all: &mut Map<String, Value>, name: &str, value: &str) {
    if let Value::Array(list) = all.entry(name).or_insert_with(|| Value::Array(Vec::new())) {
        list.push(value.into());
    }
}

fn cannot_copy(what: &str) -> Failure {
    Failure::Local(format!("The template has {what} that cannot be copied; use \"pki issue\""))
}
