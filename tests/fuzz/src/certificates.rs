//! Target for the crate `x509`: certificates and their chains, CRLs and OCSP messages.

use std::{fs, process::Command, sync::LazyLock};

use jose::Algorithm;
use x509::{
    Certificate, Crl, Purpose, Signed, Validation,
    der::{BIT_STRING, SEQUENCE, encode, items},
    ocsp::{self, Answer, Query, Request, ResponseData, Status},
};

use crate::tokens::{KEY, pkcs8};

const ED25519: &[u8] = &[SEQUENCE, 5, 6, 3, 0x2b, 0x65, 0x70];
/// A time in the year 2100, at which the seeds are valid.
const NOW: i64 = 4_110_000_000;

/// Writes the seeds. All certificates have the same key.
const SCRIPT: &str = r"
issue() {
  name=$1 options=$2; shift 2
  for extension; do options=$options\ -addext\ $extension; done
  openssl req -config /dev/null -x509 -days 36500 -key key -set_serial 1 $options \
    -subj /O=shop/CN=$name.a.test/emailAddress=me@a.test -outform DER -out $name
}
issue root '' basicConstraints=CA:TRUE,pathlen:1 keyUsage=keyCertSign,cRLSign \
  'nameConstraints=permitted;DNS:a.test,permitted;URI:.a.test,excluded;IP:10.0.0.0/255.0.0.0'
issue middle '-CA root -CAkey key' basicConstraints=critical,CA:TRUE inhibitAnyPolicy=1 \
  certificatePolicies=1.2.3,anyPolicy policyMappings=1.2.3:1.2.4 \
  policyConstraints=requireExplicitPolicy:0,inhibitPolicyMapping:1 \
  'nameConstraints=permitted;email:me@a.test,excluded;DNS:x.b.a.test'
issue leaf '-CA middle -CAkey key' extendedKeyUsage=clientAuth,OCSPSigning \
  certificatePolicies=1.2.4 'authorityInfoAccess=OCSP;URI:http://a.test' \
  'subjectAltName=DNS:*.a.test,IP:::1,URI:s://u@w.a.test:1/p,otherName:1.2.3;UTF8:x'
printf 'R\t491231000000Z\t200101000000Z,keyCompromise\t01\t-\t/CN=x\n' >index
printf '[ca]\ndefault_ca=it\n[it]\ndatabase=index\n' >config
openssl ca -config config -gencrl -crldays 7 -md default -cert middle -keyfile key |
  openssl crl -outform DER -out crl
openssl ocsp -issuer middle -cert leaf -reqout request
openssl ocsp -index index -CA middle -rsigner leaf -rkey key -ndays 1 -noverify \
  -reqin request -respout response
";

static FILES: LazyLock<[Vec<u8>; 6]> = LazyLock::new(|| {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("key"), pkcs8()).unwrap();
    let status = Command::new("sh").args(["-efc", SCRIPT]).current_dir(&folder).status();
    assert!(status.unwrap().success());
    let names = ["leaf", "middle", "root", "crl", "request", "response"];
    names.map(|name| fs::read(folder.path().join(name)).unwrap())
});
static CHAIN: LazyLock<Vec<Certificate>> =
    LazyLock::new(|| FILES.iter().filter_map(|der| Certificate::parse(der)).collect());

pub(crate) fn run(input: &[u8]) {
    Crl::parse(input);
    if let Some(it) = Certificate::parse(input) {
        drop((it.ocsp_urls(), it.constrained_names(true), it.check(Purpose::Server, NOW)));
    }
    status(input);
    is_valid_chain(input);
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let chain = CHAIN.iter().flat_map(|it| Signed::parse(&it.der).unwrap().data);
    let chain: Vec<u8> = chain.copied().collect();
    assert!(is_valid_chain(&chain));
    [FILES.as_slice(), &[chain]].concat()
}

/// Reads the input as an OCSP response, and answers it as a request.
fn status(input: &[u8]) {
    let [leaf, issuer, _] = CHAIN.as_slice() else { unreachable!() };
    let query = Query::new(leaf, issuer).unwrap();
    if let Ok(answer) = query.verify(input, &[], NOW) {
        assert!(matches!(answer.status, Status::Revoked(_)));
    }
    let Some(Request { ids, nonce }) = Request::parse(input) else { return };
    let is_asked = ids.iter().any(|id| {
        id.has_issuer(&issuer.subject.der, &issuer.public_key) && id.serial == leaf.serial
    });
    let answer = Answer { status: Status::Revoked(1), this_update: 2, next_update: Some(NOW) };
    let answers = ids.into_iter().map(|id| (id, answer)).collect();
    let data =
        ResponseData { responder: issuer.subject.der.clone(), produced_at: NOW, answers, nonce };
    let read = query.verify(&ocsp::successful(&sign(&data.encode())), &[], NOW);
    assert_eq!(read.ok(), is_asked.then_some(answer));
}

/// Validates a series of unsigned certificates, of which the last is trusted. They are signed here,
/// because the fuzzer could not reach the checks behind a signature.
fn is_valid_chain(input: &[u8]) -> bool {
    let list = encode(SEQUENCE, &[input]);
    let parts = items(&list).filter(|it| (2..=8).contains(&it.len())).unwrap_or_default();
    let all: Vec<_> = parts.iter().filter_map(|it| Certificate::parse(&sign(it))).collect();
    let [own, intermediates @ .., root] = all.as_slice() else { return false };
    let (trusted, purpose) = (std::slice::from_ref(root), Purpose::Client);
    let validation = Validation { trusted, intermediates, purpose, implied_name: None, now: NOW };
    let Ok(path) = validation.path(own).map_err(|refusal| refusal.to_string()) else {
        return false;
    };
    assert!(path.starts_with(&[own]) && path.ends_with(&[root]));
    for (certificate, issuer) in path.iter().zip(path.iter().skip(1)) {
        assert!(certificate.is_issued_by(issuer) && issuer.can_be_root());
    }
    true
}

fn sign(data: &[u8]) -> Vec<u8> {
    let signature = KEY.sign(Algorithm::EdDsa, data).unwrap();
    encode(SEQUENCE, &[data, ED25519, &encode(BIT_STRING, &[&[0], &signature])])
}
