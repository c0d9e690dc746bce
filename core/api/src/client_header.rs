//! The header in which a standby names the client of a request that it forwards. Only the cluster
//! port reads it.

use http::{HeaderMap, HeaderName, HeaderValue};
use logical::Peer;

/// HTTP header that names the client of a forwarded request by address and certificate serial
/// number, as in `192.0.2.1:50000 0a:bc`. Without a certificate, the serial number is `-`.
pub(crate) const CLIENT: HeaderName = HeaderName::from_static("x-strongroom-client");

/// Sets the header that names the original client, and replaces one that the client has sent.
pub(crate) fn set(headers: &mut HeaderMap, client: &Peer) {
    let serial = client.certificate_serial.as_deref().unwrap_or("-");
    headers.remove(&CLIENT);
    if let Ok(value) = HeaderValue::try_from(format!("{} {serial}", client.address)) {
        headers.insert(CLIENT, value);
    }
}

/// Removes the header that names the original client, and returns that client.
pub(crate) fn take(headers: &mut HeaderMap) -> Option<Peer> {
    let value = headers.remove(&CLIENT)?;
    let (address, serial) = value.to_str().ok()?.split_once(' ')?;
    let certificate_serial = (serial != "-").then(|| serial.to_owned());
    Some(Peer { address: address.parse().ok()?, certificate_serial, ..Peer::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_the_same_on_the_other_node() {
        for (address, certificate_serial) in
            [("192.0.2.1:50000", None), ("[2001:db8::1]:1", Some("0a:bc".to_owned()))]
        {
            let client =
                Peer { address: address.parse().unwrap(), certificate_serial, ..Peer::default() };
            let mut headers = HeaderMap::new();
            headers.append(CLIENT, HeaderValue::from_static("10.0.0.1:1 00"));
            headers.append(CLIENT, HeaderValue::from_static("10.0.0.2:1 00"));
            set(&mut headers, &client);
            let got = take(&mut headers).unwrap();
            assert_eq!(got.address, client.address);
            assert_eq!(got.certificate_serial, client.certificate_serial);
            assert!(headers.is_empty());
        }
    }
}
