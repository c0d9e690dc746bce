//! Tests of forwarded client certificates, from the keys of a listener to the peer of a request.

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use config::Config;
use http::HeaderMap;
use logical::Peer;

const TRUSTED: &str = "x_forwarded_for_authorized_addrs = \"192.0.2.1\"";
const FORWARDED: (&str, &str) = ("x-forwarded-for", "192.0.2.1");
const OWN: &[u8] = b"certificate of the connection";

/// Returns the joined certificates of a request from 192.0.2.1, or `None` if it is rejected.
fn seen(keys: &str, lines: &[(&'static str, &str)]) -> Option<Vec<u8>> {
    let text = format!(
        "storage \"inmem\" {{}} listener \"tcp\" {{ tls_disable = true {keys} \
         x_forwarded_for_client_cert_header = \"Cert\" }}"
    );
    let config = Config::from_texts("test", &[&text], &|_| None).unwrap().config;
    let mut headers = HeaderMap::new();
    for (name, value) in lines {
        headers.append(*name, value.parse().unwrap());
    }
    let mut peer = Peer {
        address: "192.0.2.1:1".parse().unwrap(),
        certificate_serial: Some("01".to_owned()),
        certificates: vec![Bytes::from_static(OWN)].into(),
        tls: None,
    };
    let rules = config.listeners[0].certificate_header.as_ref().unwrap();
    super::apply(rules, &mut peer, &headers).ok()?;
    let joined: Vec<u8> = peer.certificates.iter().flatten().copied().collect();
    assert_eq!(peer.certificate_serial.is_some(), joined == OWN);
    Some(joined)
}

fn certificate() -> Vec<u8> {
    rcgen::generate_simple_self_signed(vec!["a.test".to_owned()]).unwrap().cert.der().to_vec()
}

#[test]
fn the_decoders_of_vault_and_openbao_read_the_formats_of_proxies() {
    let der = certificate();
    let (base64, pem) = (STANDARD.encode(&der), tls::certificates_pem(&der).unwrap());
    let form = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
    for (key, value, count) in [
        ("header_decoders = \"BASE64\"", base64.clone(), 1),
        ("header_decoders = \"URL,BASE64\"", form(&base64), 1),
        ("header_decoders = \"BASE64,DER\"", STANDARD.encode(&pem), 1),
        ("header_decoders = \"URL,DER\"", form(&pem), 1),
        ("header_decoders = \"URL,DER\"", pem.replace('\n', "%0A").repeat(2), 2),
        ("decoders = [\"URL\", \"PEM\"]", form(&pem), 1),
        ("decoders = [\"URL\"]", form(&base64), 1),
        ("decoders = [\"RFC9440\"]", format!(":{base64}:"), 1),
    ] {
        let keys = format!("{TRUSTED} x_forwarded_for_client_cert_{key}");
        assert_eq!(seen(&keys, &[FORWARDED, ("cert", &value)]), Some(der.repeat(count)), "{key}");
        assert_eq!(seen(&keys, &[FORWARDED, ("cert", "AAAA")]), None, "{key}");
    }
}

#[test]
fn only_trusted_proxies_name_a_certificate_and_no_proxy_lends_its_own() {
    let (der, none) = (certificate(), Some(Vec::new()));
    let base64 = STANDARD.encode(&der);
    let header = ("cert", base64.as_str());
    assert_eq!(seen(TRUSTED, &[FORWARDED, header]), Some(der));
    assert_eq!(seen(TRUSTED, &[FORWARDED, header, header]), None);
    for lines in [vec![], vec![FORWARDED], vec![header], vec![FORWARDED, ("cert", "")]] {
        assert_eq!(seen(TRUSTED, &lines), none, "{lines:?}");
    }
    let other = TRUSTED.replace(".1", ".2");
    assert_eq!(seen(&other, &[]), Some(OWN.to_vec()));
    for lines in [vec![FORWARDED], vec![header], vec![FORWARDED, header]] {
        assert_eq!(seen(&other, &lines), none, "{lines:?}");
    }
    let proxied = "proxy_protocol_behavior = \"allow_authorized\" \
                   proxy_protocol_authorized_addrs = \"192.0.2.3\"";
    let keys = format!("{other} {proxied}");
    assert_eq!(seen(&keys, &[]), none);
    assert_eq!(seen(&keys, &[FORWARDED, header]), none);
}

/// Returns what [`seen`] returns for one header of a trusted proxy.
fn decoded(decoders: &str, value: &str) -> Option<Vec<u8>> {
    let keys = format!("{TRUSTED} x_forwarded_for_client_cert_header_decoders = \"{decoders}\"");
    seen(&keys, &[FORWARDED, ("cert", value)])
}

/// Returns PEM as an AWS load balancer encodes it, which leaves `+`, `=` and `/` as they are.
fn escaped(der: &[u8]) -> String {
    tls::pem_encode("CERTIFICATE", der).replace('\n', "%0A").replace(' ', "%20")
}

#[test]
fn pem_yields_its_first_certificate_or_an_error() {
    let ders = [certificate(), certificate()];
    let [leaf, other] = ders.each_ref().map(|der| escaped(der));

    for line_end in ["%0A", "%0D%0A", " ", "\t", "\\n", ""] {
        let chain = format!("{leaf}{other}").replace("%0A", line_end);
        for value in [format!("\"{chain}\""), chain] {
            assert_eq!(decoded("URL,DER", &value), Some(ders.concat()), "{value}");
        }
    }

    for first in [
        format!("#{leaf}"),
        format!("text%0A{leaf}"),
        format!("{leaf},"),
        format!("{leaf}text%0A"),
        format!("\"{leaf}\",\""),
        leaf.replacen('-', "", 1),
        leaf.replace("CERTIFICATE", "TRUSTED CERTIFICATE"),
        leaf.replace("END", "FIN"),
        leaf.replacen("%0A", "%0AName: value%0A", 1),
        leaf.replacen("%0A", "%0A%00", 1),
        escaped(b""),
    ] {
        assert_eq!(decoded("URL,DER", &format!("{first}{other}")), None, "{first}");
    }
    assert_eq!(decoded("URL,DER", &format!("{leaf}text")), None);
}

#[test]
fn base64_yields_no_embedded_or_unrelated_certificate() {
    let other = certificate();
    let pem = tls::pem_encode("CERTIFICATE", &other);
    let embedded = [&certificate()[..40], b"\n", pem.as_bytes()].concat();
    assert_eq!(decoded("BASE64", &STANDARD.encode(embedded)), None);

    let mut params = rcgen::CertificateParams::default();
    params.distinguished_name.push(rcgen::DnType::CommonName, "client");
    let own = params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap();
    let own = STANDARD.encode(own.der());
    let other = STANDARD.encode(other);
    for value in [format!("{other},{own}"), format!("{other},"), format!(",{other}")] {
        assert_eq!(decoded("BASE64", &value), None, "{value}");
    }
}

#[test]
fn envoy_names_the_certificate_with_its_hash_or_none() {
    let ders = [certificate(), certificate()];
    let encode = |der| escaped(der).replace('+', "%2B").replace('/', "%2F").replace('=', "%3D");
    let [leaf, other] = ders.each_ref().map(|der| encode(der));
    let hash = format!("Hash={}", crypto::sha256_hex(&ders[0]));
    let own = format!("{hash};Cert=\"{leaf}\"");
    let forged = format!("Hash={};Cert=\"{other}\"", crypto::sha256_hex(&ders[1]));

    for (value, count) in [
        (own.clone(), 1),
        (format!("{hash};Chain=\"{leaf}{other}\""), 2),
        (format!("By=spiffe://a;By=spiffe://b;{own};Chain=\"{leaf}{other}\";URI="), 2),
        (format!(r#"{own};Subject="CN=a\,b\";Chain=\"{other},O=c";DNS=a;DNS=b"#), 1),
        (format!("{own};URI=a:b;Chain=\"{other}\""), 1),
    ] {
        assert_eq!(decoded("URL,DER", &value), Some(ders[..count].concat()), "{value}");
    }

    for value in [
        format!("{hash};Subject=\"CN=%0A{other}\""),
        format!("{hash};URI=a:b;Cert=\"{other}\""),
        format!("{hash};DNS=a,{forged}"),
        format!("{hash};Chain=\"{other}{leaf}\""),
        format!("{own};Chain=\"{other}\""),
        format!("{forged},{own}"),
        format!("{forged};Subject=\",By=a:b;{own}"),
        format!("Chain=\"{leaf}{other}\""),
        hash,
    ] {
        assert_eq!(decoded("URL,DER", &value), None, "{value}");
    }
}
