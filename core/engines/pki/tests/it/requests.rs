//! Signing requests for tests, and the contents of issued certificates.

use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair, SanType};
use sdk::testing::Kit;
use serde_json::{Value, json};
use x509_cert::{
    Certificate,
    der::{Decode, DecodePem, oid::AssociatedOid},
    ext::pkix::{SubjectAltName, name::GeneralName},
};

use crate::support::merged;

/// Writes the role `r` with P-256 keys, a lifetime of one hour, and further settings.
pub(crate) async fn put_role(kit: &mut Kit, settings: Value) {
    let role = merged(json!({"key_type": "ec", "ttl": "1h"}), settings);
    kit.send(logical::Operation::Delete, "roles/r", json!({})).await.unwrap();
    kit.write("roles/r", role).await.unwrap();
}

/// Returns the content of a CSR. An empty common name is left out.
pub(crate) fn content(common_name: &str, names: Vec<SanType>) -> CertificateParams {
    let mut content = CertificateParams::default();
    content.distinguished_name = DistinguishedName::new();
    if !common_name.is_empty() {
        content.distinguished_name.push(DnType::CommonName, common_name);
    }
    content.subject_alt_names = names;
    content
}

/// Returns a CSR in PEM for a new P-256 key.
pub(crate) fn csr(content: &CertificateParams) -> String {
    content.serialize_request(&KeyPair::generate().unwrap()).unwrap().pem().unwrap()
}

/// Parses the certificate of a response.
pub(crate) fn parsed(response: &Value) -> Certificate {
    Certificate::from_pem(response["certificate"].as_str().unwrap()).unwrap()
}

/// Returns an extension of the certificate of a response.
pub(crate) fn extension<T: AssociatedOid + for<'a> Decode<'a>>(response: &Value) -> Option<T> {
    let certificate = parsed(response);
    let found =
        certificate.tbs_certificate().extensions()?.iter().find(|it| it.extn_id == T::OID)?;
    Some(T::from_der(found.extn_value.as_bytes()).ok().unwrap())
}

/// Returns the subject of the certificate of a response, as RFC 4514 writes it.
pub(crate) fn subject(response: &Value) -> String {
    parsed(response).tbs_certificate().subject().to_string()
}

/// Returns the alternative names of the certificate of a response, each after its type.
pub(crate) fn alt_names(response: &Value) -> Vec<String> {
    let names = extension::<SubjectAltName>(response).map(|names| names.0).unwrap_or_default();
    let text = |name: &GeneralName| match name {
        GeneralName::DnsName(name) => format!("DNS:{name}"),
        GeneralName::Rfc822Name(address) => format!("email:{address}"),
        GeneralName::UniformResourceIdentifier(uri) => format!("URI:{uri}"),
        GeneralName::IpAddress(address) => format!("IP:{:?}", address.as_bytes()),
        GeneralName::OtherName(name) => {
            format!("{}:{}", name.type_id, String::from_utf8_lossy(name.value.value()))
        }
        other => format!("{other:?}"),
    };
    names.iter().map(text).collect()
}
