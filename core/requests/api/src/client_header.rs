//! The headers in which a standby names the client of a request that it forwards, and the limits of
//! its listener. Only the cluster port reads them.

use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use config::RequestLimits;
use http::{HeaderMap, HeaderName, HeaderValue, header::PROXY_AUTHORIZATION};
use logical::Peer;

/// HTTP header that names the client of a forwarded request by address and certificate serial
/// number, as in `192.0.2.1:50000 0a:bc`. Without a certificate, the serial number is `-`.
///
/// Each further value of the header is a certificate of the client's chain, in Base64.
pub(crate) const CLIENT: HeaderName = HeaderName::from_static("x-strongroom-client");

/// Start of the header value with the ID of a forwarded request.
const REQUEST_ID: &str = "Standby request-id=";
/// Start of the header value with the process for which a request is meant.
const RECEIVER: &str = "Standby receiver=";
/// Start of the header value with the limits of the client's listener.
const LIMITS: &str = "Standby limits=";

/// Sets the header that names the original client, and replaces one that the client has sent.
pub(crate) fn set(headers: &mut HeaderMap, client: &Peer) {
    headers.remove(&CLIENT);

    let serial = client.certificate_serial.as_deref().unwrap_or("-");
    let chain = client.certificates.iter().map(|der| STANDARD.encode(der));
    let values = std::iter::once(format!("{} {serial}", client.address)).chain(chain);
    for value in values.map_while(|value| HeaderValue::try_from(value).ok()) {
        headers.append(CLIENT, value);
    }
}

/// Removes the header that names the original client, and returns that client.
pub(crate) fn take(headers: &mut HeaderMap) -> Option<Peer> {
    let chain = headers.get_all(&CLIENT).iter().skip(1);
    let chain = chain.map(|value| STANDARD.decode(value).ok().map(Bytes::from));
    let certificates = chain.collect::<Option<_>>()?;

    let value = headers.remove(&CLIENT)?;
    let (address, serial) = value.to_str().ok()?.split_once(' ')?;
    let certificate_serial = if serial == "-" { None } else { Some(serial.to_owned()) };
    Some(Peer { address: address.parse().ok()?, certificate_serial, certificates, tls: None })
}

/// Sets the ID that a forwarded request has on the standby, so that both audit logs use it.
///
/// Standbys remove `Proxy-Authorization` from the requests of clients, so no client can choose the
/// ID in the audit log.
pub(crate) fn set_request_id(headers: &mut HeaderMap, id: &str) {
    if let Ok(value) = HeaderValue::try_from(format!("{REQUEST_ID}{id}")) {
        headers.insert(PROXY_AUTHORIZATION, value);
    }
}

/// Returns the ID that a standby has given to a forwarded request.
pub(crate) fn request_id(headers: &HeaderMap) -> Option<String> {
    Some(headers.get(PROXY_AUTHORIZATION)?.to_str().ok()?.strip_prefix(REQUEST_ID)?.to_owned())
}

/// Adds the ID of the process that the standby believes to be the active node. Another process at
/// the same address, perhaps active on another storage, then refuses the request. Call this after
/// [`set_request_id`], which replaces all values of the header.
pub(crate) fn add_receiver(headers: &mut HeaderMap, id: &str) {
    if let Ok(value) = HeaderValue::try_from(format!("{RECEIVER}{id}")) {
        headers.append(PROXY_AUTHORIZATION, value);
    }
}

/// Returns the ID of the process to which a standby has addressed a request.
pub(crate) fn receiver(headers: &HeaderMap) -> Option<&str> {
    let mut values = headers.get_all(PROXY_AUTHORIZATION).iter();
    values.find_map(|value| value.to_str().ok()?.strip_prefix(RECEIVER))
}

/// Adds the limits that the standby cannot apply itself: the duration in milliseconds, and those for
/// JSON. Call this after [`set_request_id`], which replaces all values of the header.
pub(crate) fn add_limits(headers: &mut HeaderMap, mut limits: RequestLimits) {
    let duration = u64::try_from(limits.max_request_duration.as_millis()).unwrap_or(u64::MAX);
    let of_json = json_limits(&mut limits).map(|limit| limit.to_string()).join(" ");

    if let Ok(value) = HeaderValue::try_from(format!("{LIMITS}{duration} {of_json}")) {
        headers.append(PROXY_AUTHORIZATION, value);
    }
}

/// Returns `limits`, lowered to those that a standby has added to a request.
pub(crate) fn lowered_limits(headers: &HeaderMap, mut limits: RequestLimits) -> RequestLimits {
    let mut values = headers.get_all(PROXY_AUTHORIZATION).iter();
    let text = values.find_map(|value| value.to_str().ok()?.strip_prefix(LIMITS));
    let mut sent = text.unwrap_or_default().split(' ').map_while(|it| it.parse::<u64>().ok());

    if let Some(duration) = sent.next().map(Duration::from_millis) {
        limits.max_request_duration = limits.max_request_duration.min(duration);
    }
    for (own, sent) in json_limits(&mut limits).into_iter().zip(sent) {
        *own = sent.min(*own);
    }
    limits
}

/// Returns the limits for JSON in the order of the header. A new limit goes to the end.
const fn json_limits(limits: &mut RequestLimits) -> [&mut u64; 7] {
    [
        &mut limits.max_request_json_memory,
        &mut limits.max_request_json_strings,
        &mut limits.max_json_depth,
        &mut limits.max_json_string_value_length,
        &mut limits.max_json_object_entry_count,
        &mut limits.max_json_array_element_count,
        &mut limits.max_json_token,
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_the_same_on_the_other_node() {
        let chain = vec![Bytes::from_static(b"own\0\xff"), Bytes::from_static(b"issuer")];
        for (address, certificate_serial, chain) in [
            ("192.0.2.1:50000", None, Vec::new()),
            ("[2001:db8::1]:1", Some("0a:bc".to_owned()), chain),
        ] {
            let (address, certificates) = (address.parse().unwrap(), chain.into());
            let client = Peer { address, certificate_serial, certificates, tls: None };
            let mut headers = HeaderMap::new();
            headers.append(CLIENT, HeaderValue::from_static("10.0.0.1:1 00"));
            headers.append(CLIENT, HeaderValue::from_static("10.0.0.2:1 00"));
            set(&mut headers, &client);
            let got = take(&mut headers).unwrap();
            assert_eq!(got.address, client.address);
            assert_eq!(got.certificate_serial, client.certificate_serial);
            assert_eq!(got.certificates, client.certificates);
            assert!(headers.is_empty());
        }
    }
}
