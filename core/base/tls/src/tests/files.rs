//! Tests of reading certificates and keys.

use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};

use super::{Pki, SERVER, assert_refused};
use crate::{
    Identity, Trust, certificates, certificates_pem, is_pem, private_key, private_key_pem, read,
    serial_number,
};

/// Returns a text in the forms in which editors, shells and templates save it.
fn forms(text: &str) -> Vec<Vec<u8>> {
    let marked = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let mut all = vec![
        marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ];
    let others = [
        marked,
        text.replace("-----BEGIN", "\u{feff}-----BEGIN"),
        text.replace("-----\n-----", "----------"),
        text.replace('\n', "\r"),
        text.replace('\n', " \n    "),
        text.replace('\n', " "),
        format!("\"{}\"", text.replace('\n', "\\n")),
        format!("Bag Attributes\n  friendlyName: Müller\n{}", text.trim_end()),
    ];
    all.extend(others.map(String::into_bytes));
    all
}

#[test]
fn chains_and_keys_are_read_in_every_form() {
    let pki = Pki::new();
    pki.issue("server", "ca", SERVER);
    let chain = pki.text("server.pem") + &pki.text("ca.pem");
    let expected: Vec<_> = CertificateDer::pem_slice_iter(chain.as_bytes()).flatten().collect();
    assert_eq!(expected.len(), 2);
    let key = PrivateKeyDer::from_pem_slice(&pki.read("server.key")).unwrap();
    for form in forms(&(pki.text("server.key") + &chain)) {
        assert!(is_pem(&form));
        assert_eq!(certificates(&form).unwrap(), expected);
        assert_eq!(certificates_pem(&form).unwrap(), chain);
        assert_eq!(*private_key_pem(&form, None).unwrap(), pki.text("server.key"));
    }
    assert_eq!(certificates(&expected[0]).unwrap(), expected[..1]);
    assert_eq!(private_key(key.secret_der(), None).unwrap(), key);
    assert_eq!(serial_number(&expected[0]).unwrap(), "c8");
}

#[test]
fn a_certificate_in_a_comment_is_skipped() {
    let pki = Pki::new();
    pki.issue("server", "ca", SERVER);
    let comment: String = pki.text("ca.pem").lines().map(|line| format!("# {line}\n")).collect();
    let file = comment + &pki.text("server.pem");
    assert_eq!(certificates_pem(file.as_bytes()).unwrap(), pki.text("server.pem"));
}

#[test]
fn damaged_and_wrong_files_are_refused_with_their_cause() {
    let pki = Pki::new();
    pki.issue("server", "ca", SERVER);
    let (ca, server, key) = (pki.text("ca.pem"), pki.text("server.pem"), pki.read("server.key"));
    let line = ca.lines().count() + 1;
    let cut = format!("{ca}{}\n{ca}", &server[..200]);
    assert_refused(certificates(cut.as_bytes()), &format!("in line {line} has no END line"));
    assert_refused(certificates(ca.replace("MII", "M?I").as_bytes()), "is not valid base64");
    assert_refused(Trust::from_pem(ca.replace("MII", "AAA").as_bytes()), "number 1 is damaged");
    assert_refused(certificates(b""), "no line that starts with -----BEGIN");
    assert_refused(certificates(&key), "no certificate, but the PEM block PRIVATE KEY");
    assert_refused(certificates(&pki.read("csr")), "use the certificate that was issued");
    assert_refused(private_key(ca.as_bytes(), None), "no private key, but the PEM block CERT");
    assert_refused(Identity::from_pem(ca.as_bytes(), &key, None), "does not belong");
    assert_refused(Identity::from_pem((ca + &server).as_bytes(), &key, None), "number 2; move");
    assert_refused(read("/dev/zero".as_ref()), "larger than 16 MiB");
    pki.self_signed("short", "-newkey rsa:1024");
    let short = Identity::from_pem(&pki.read("short.pem"), &pki.read("short.key"), None);
    assert_refused(short, "RSA key of 1024 bits");
}

#[test]
fn keys_with_a_passphrase_are_decrypted() {
    let pki = Pki::new();
    pki.self_signed("rsa", "-newkey rsa:2048");
    let commands = [
        "pkey -traditional -aes128",
        "pkey -traditional -aes192",
        "pkey -traditional -aes256",
        "pkey -traditional -des3",
        "pkey -aes256",
        "pkey -des3",
        "pkcs8 -topk8 -v2 aes128 -v2prf hmacWithSHA1",
        "pkcs8 -topk8 -scrypt -scrypt_N 16",
    ];
    for (name, command) in ["ca", "rsa"].into_iter().flat_map(|n| commands.map(|c| (n, c))) {
        pki.openssl(&format!("{command} -in {name}.key -passout pass:sécret -out locked"));
        let certificate = pki.read(&format!("{name}.pem"));
        for form in forms(&pki.text("locked")) {
            Identity::from_pem(&certificate, &form, Some("sécret")).expect(command);
        }
        assert_refused(private_key(&pki.read("locked"), None), "no passphrase was given");
        assert_refused(private_key(&pki.read("locked"), Some("secret")), "is wrong");
    }
    pki.openssl("pkcs8 -topk8 -v1 PBE-SHA1-3DES -in ca.key -passout pass:secret -out locked");
    assert_refused(private_key(&pki.read("locked"), Some("secret")), "openssl pkey -aes256");
}

#[test]
fn a_key_with_a_salt_of_64_bytes_is_decrypted() {
    let key = b"-----BEGIN ENCRYPTED PRIVATE KEY-----
MIHUMIGPBgkqhkiG9w0BBQ0wgYEwYAYJKoZIhvcNAQUMMFMEQPWE6iz5ETyYcS4+
R0zRWUJwPhcplJF31Zwzhh80lTjDU+r5MW7eZob9JBqGqEnTijP7oqRFquxRC4ek
XUJ9MLQCARAwDAYIKoZIhvcNAgsFADAdBglghkgBZQMEASoEEBxqAYCYnBJnJY0u
dzSeJuoEQPLNt2NLBMVaR7uNAlNFgao8zxafnBYXqeH3XLpqiGKpwud1r8lZEdsQ
fcOH+DIx8K2Tk+i5+NXhdDNeIxZcOQY=
-----END ENCRYPTED PRIVATE KEY-----
";
    private_key(key, Some("secret")).unwrap();
}

#[test]
fn truncated_or_changed_input_never_panics() {
    let pki = Pki::new();
    let der = certificates(&pki.read("ca.pem")).unwrap().remove(0).to_vec();
    for end in 0..der.len() {
        assert!(Trust::from_pem(&der[..end]).is_err());
        let mut changed = der.clone();
        changed[end] ^= 0x81;
        assert!(pki.trust("ca").verify_client(&[changed.into()]).is_err(), "byte {end}");
    }
}

#[test]
fn a_path_names_a_file_or_the_files_in_a_folder() {
    let pki = Pki::new();
    let [key, file, folder] = ["ca.key", "ca.pem", "more"].map(|name| pki.0.path().join(name));
    assert_refused(crate::files(&folder), "No such file");
    std::fs::create_dir(folder).unwrap();
    assert_eq!(crate::files(&file).unwrap(), [file.as_path()]);
    assert_eq!(crate::files(pki.0.path()).unwrap(), [key, file]);
}
