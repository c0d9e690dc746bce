//! Tests of `transit import` and `transit import-version`.

use base64::{Engine, engine::general_purpose::STANDARD};

use super::{Case, Terminal, fails, ok};
use crate::support::TestServer;

const FIRST: &str = "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";
const SECOND: &str = "ZmVkY2JhOTg3NjU0MzIxMGZlZGNiYTk4NzY1NDMyMTA=";

const CASES: &[Case] = &[
    ok("secrets enable -path=team/keys transit", &["Success"]),
    ok("transit import team/keys/keys/a @first exportable=true", &["Success"]),
    ok("transit import-version team/keys/keys/a - hash_function=sha512", &["Success"])
        .stdin(SECOND),
    ok("read -field=keys team/keys/export/encryption-key/a", &[FIRST, SECOND]),
    ok("transit import team/keys/keys/signer @pair type=ecdsa-p256", &["Success"]),
    fails(3, "transit import team/keys/keys/d @first exportible=true", &["exportable"]),
    fails(3, "transit import team/keys/keys/a @first", &["400", "existing key"]),
    fails(3, "transit import-version team/keys/keys/none @first", &["Error importing"]),
    fails(3, "transit import none/keys/a @first", &["wrapping key", "404"]),
    fails(1, "transit import transit/a @first", &["MOUNT/keys/NAME"]),
    fails(1, "transit import team/keys/keys/b !!", &["not in base64"]),
    fails(1, "transit import team/keys/keys/b @pem", &["openssl pkcs8"]),
    fails(1, "transit import team/keys/keys/b @first hash_function=md5", &["hash_function"]),
];

#[tokio::test]
async fn imported_keys_arrive_unchanged() {
    let (server, root) = TestServer::dev().await;
    let (terminal, pair) =
        (Terminal::new(&server.url(), "root"), rcgen::KeyPair::generate().unwrap());
    terminal.write("first", format!("{}\r\n{}\n", &FIRST[..20], &FIRST[20..]));
    terminal.write("pair", STANDARD.encode(pair.serialize_der()));
    terminal.write("pem", pair.serialize_pem());
    terminal.check(CASES);
    // The printed policy is enough for the command.
    let line = "transit import team/keys/keys/c @first";
    terminal.write("import.hcl", terminal.output(&format!("{line} -output-policy")));
    terminal.output("policy write import import.hcl");
    let token = terminal.output("token create -policy=import -field=token");
    terminal.output(&format!("STRONGROOM_TOKEN={token} {line}"));
    let key = root.read("team/keys/keys/signer").await.unwrap().unwrap();
    let public = key.data().unwrap()["keys"]["1"]["public_key"].as_str().unwrap();
    assert_eq!(public.trim(), pair.public_key_pem().trim());
}
