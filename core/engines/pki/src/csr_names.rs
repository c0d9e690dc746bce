//! Shows the names in a CSR to the parameter constraints of policies, as if they were parameters.

use logical::{Compound, Implied};
use serde_json::Value;

use crate::x509::{AltNames, Csr, Subject};

/// The declaration of the parameter `csr`.
pub(crate) const SPLIT: &[Compound] = &[("csr", split)];

/// The parameters that a CSR can replace.
pub(crate) const PARAMETERS: &[&str] =
    &["common_name", "alt_names", "ip_sans", "uri_sans", "other_sans", "serial_number", "user_ids"];

/// The item of `other_sans` for a SAN that no parameter can express.
const UNSUPPORTED: &str = "unsupported";

/// Returns the parameters that ask for the names of a CSR, or `None` if the endpoint rejects it.
fn split(csr: &Value) -> Option<Implied> {
    let Csr { subject, alt_names, .. } = Csr::unverified(csr.as_str()?).ok()?;
    let AltNames { dns, emails, uris, ips, others, has_unsupported } = alt_names;
    let [common_names, serial_numbers, user_ids] = Subject::all_chosen(&subject);

    // The parameter `common_name` adds its value to the SANs too.
    let is_further = |name: &String| !common_names.iter().any(|it| it.eq_ignore_ascii_case(name));
    let hosts = dns.into_iter().chain(emails).filter(is_further);
    let others = others.iter().map(|it| format!("{};UTF8:{}", it.oid, it.value));

    let lists: [(&'static str, Vec<String>); 5] = [
        ("alt_names", hosts.collect()),
        ("ip_sans", ips.iter().map(|it| it.to_canonical().to_string()).collect()),
        ("uri_sans", uris),
        ("other_sans", others.chain(has_unsupported.then(|| UNSUPPORTED.to_owned())).collect()),
        ("user_ids", user_ids),
    ];
    let lists = lists.into_iter().filter(|(_, items)| !items.is_empty());

    let mut implied = Implied::new();
    implied.extend(common_names.into_iter().map(|it| ("common_name", Value::from(it))));
    implied.extend(serial_numbers.into_iter().map(|it| ("serial_number", Value::from(it))));
    implied.extend(lists.map(|(name, items)| (name, Value::from(items))));
    Some(implied)
}
