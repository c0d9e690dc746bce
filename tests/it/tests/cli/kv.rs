//! Tests of the command `kv` with both versions of the engine.

use super::{Case, Terminal, fails, ok};
use crate::support::TestServer;

const CASES: &[Case] = &[
    ok(
        "kv put secret/a k=v n=1",
        &[
            "== Secret Path ==\nsecret/data/a\n\n======= Metadata =======\n\
             Key                Value\n---                -----\ncreated_time       20",
            "\ncustom_metadata    <nil>\ndeletion_time      n/a\ndestroyed          false\n\
             version            1\n",
        ],
    ),
    ok("kv put -format=json -mount=secret a k=v2", &["\"lease_duration\": 0", "\"version\": 2\n"]),
    fails(
        2,
        "kv put -cas=1 secret/a k=v",
        &[
            "Error writing data to secret/data/a",
            "PUT {url}/v1/secret/data/a\nCode: 400",
            "check-and-set",
        ],
    ),
    ok("kv put secret/b -", &["secret/data/b"])
        .stdin("{\"x\":{\"y\":[1,2]},\"z\":null,\"t\":true}"),
    fails(1, "kv put secret/a k=@/nosuch", &["open /nosuch: no such file or directory"]),
    fails(1, "kv put secret/a", &["Must supply data"]),
    fails(1, "kv put", &["Not enough arguments"]),
    ok(
        "kv get secret/a",
        &[
            "== Secret Path ==",
            "= Metadata =",
            "version            2\n\n== Data ==\nKey    Value\n",
        ],
    ),
    ok("kv get secret/b", &["t      true\nx      map[y:[1 2]]\nz      <nil>\n"]),
    ok(
        "kv get -format=json -version=1 secret/a",
        &["\"data\": {", "\"k\": \"v\",", "\"version\": 1\n"],
    ),
    ok(
        "kv get -format=yaml secret/a",
        &["data:\n  data:\n    k: v2\n  metadata:\n", "warnings: null\n"],
    ),
    ok("kv get -field=k secret/a", &["v2"]),
    ok("kv get -field=x secret/b", &["map[y:[1 2]]"]),
    fails(1, "kv get -field=nosuch secret/a", &["Field \"nosuch\" not present in secret"]),
    fails(2, "kv get secret/nosuch", &["No value found at secret/data/nosuch"]),
    fails(2, "kv get -format=json secret/nosuch", &["No value found"]),
    fails(2, "kv get nosuch/a", &["Code: 403", "preflight capability check returned 403"]),
    fails(2, "STRONGROOM_TOKEN=bad kv get secret/a", &["Code: 403", "* permission denied"]),
    ok("kv patch secret/a extra=1", &["version            3"]),
    ok("kv patch -method=rw secret/a extra=2", &["version            4"]),
    fails(2, "kv patch secret/nosuch a=b", &["Code: 404"]),
    fails(
        1,
        "kv metadata delete -mount=secret/team a",
        &["write -mount=secret, and add \"team/\""],
    ),
    ok("kv list secret", &["Keys\n----\na\nb\n"]),
    ok("kv list -wrap-ttl=1m secret", &["wrapping_token:"]),
    ok("kv list -format=json secret/", &["[\n  \"a\",\n  \"b\"\n]\n"]),
    fails(2, "kv list secret/nosuch", &["No value found at secret/metadata/nosuch"]),
    fails(2, "kv list -format=json secret/nosuch", &[]).out(&["{}\n"]),
    ok("kv delete secret/a", &["Success! Data deleted (if it existed) at: secret/data/a\n"]),
    // A deleted version has metadata and no data. The exit code is 0.
    ok("kv get secret/a", &["deletion_time      20", "version            4\n"]),
    ok("kv get -format=json secret/a", &["\"data\": null,"]),
    ok("kv undelete -versions=4 secret/a", &["Success! Data written to: secret/undelete/a\n"]),
    fails(1, "kv undelete secret/a", &["No versions provided, use the \"-versions\" flag"]),
    ok("kv destroy -versions=1 secret/a", &["Success! Data written to: secret/destroy/a\n"]),
    ok("kv undelete -versions=1,2,9 secret/a", &["Success!"]).err(&["are destroyed", "[1, 9]"]),
    ok("kv destroy -versions=1,9 secret/a", &["Success!"]).err(&["do not exist", "[9]"]),
    ok("kv destroy -versions=1 secret/nosuch", &["Success!"]).err(&["No secret has this path"]),
    ok(
        "kv rollback -output-policy -version=2 secret/a",
        &["[\"read\"]", "[\"create\", \"update\"]"],
    ),
    ok("kv rollback -version=2 secret/a", &["version            5"]),
    ok(
        "kv metadata get secret/a",
        &["= Metadata Path =\nsecret/metadata/a", "== Version 1 ==", "destroyed        true"],
    ),
    ok(
        "kv metadata put -max-versions=5 -custom-metadata=o=me secret/a",
        &["Success! Data written"],
    ),
    ok("kv metadata get -format=json secret/a", &["\"o\": \"me\"", "\"max_versions\": 5"]),
    ok(
        "kv metadata delete secret/b",
        &["Success! Data deleted (if it existed) at: secret/metadata/b"],
    ),
    ok("secrets enable -path=kv1 kv", &["Success! Enabled the kv secrets engine at: kv1/\n"]),
    ok("kv put kv1/a k=v", &["Success! Data written to: kv1/a\n"]),
    ok("kv get kv1/a", &["== Data ==\nKey    Value\n---    -----\nk      v\n"]),
    ok("kv delete kv1/*", &["if it existed"]).err(&["nothing was deleted"]),
    ok("kv delete secret/*", &["if it existed"]).err(&["nothing was deleted"]),
    ok("kv metadata delete secret/b", &["if it existed"]).err(&["nothing was deleted"]),
    fails(2, "kv metadata delete secret/", &["Errors:", "* Non-listing operations on the root"]),
    fails(1, "kv metadata get kv1/a", &["Metadata not supported on KV Version 1"]),
    fails(2, "kv patch kv1/a k=v", &["must be version 2 for patch support"]),
    ok("kv enable-versioning kv1/", &["Success! Tuned the secrets engine at: kv1/\n"]),
];

#[tokio::test]
async fn kv_commands_work_with_both_versions() {
    let (server, _client) = TestServer::dev().await;
    Terminal::new(&server.url(), "root").check(CASES);
}

#[tokio::test]
async fn a_folder_is_not_taken_for_the_secret_of_its_name() {
    let (server, _client) = TestServer::dev().await;
    let terminal = Terminal::new(&server.url(), "root");
    terminal.output("secrets enable -path=kv1/ kv");
    terminal.output("kv put kv1/shop k=kept");
    terminal.output("kv put secret/shop k=kept");
    terminal.output("token create -policy=root -id=limited -use-limit=1");
    let lines = [
        "kv metadata delete secret/shop/",
        "kv delete -mount=secret shop/",
        "kv destroy -versions=1 secret/shop/.",
        "delete secret/metadata/shop/",
        "write secret/destroy/shop/ versions=1",
        "delete kv1/shop//",
        "STRONGROOM_TOKEN=limited delete kv1/shop/",
    ];
    terminal.check(
        &lines.map(|line| fails(1, line, &["shop/ is a folder", "remove the trailing", "kv list"])),
    );
    terminal.check(&[
        ok("kv get -field=k secret/shop/", &["kept"]),
        ok("STRONGROOM_TOKEN=limited read -field=k kv1/shop", &["kept"]),
    ]);
    terminal.output("token create -policy=root -id=once -use-limit=1");
    let writes = [
        "kv put secret/shop/ k=v",
        "kv patch secret/shop/ k=w",
        "kv undelete -versions=1 secret/shop/",
        "kv metadata put -max-versions=5 secret/shop/",
        "kv rollback -version=1 secret/shop/",
        "kv put -mount=kv1 shop/. k=new",
        "patch secret/data/shop/ k=w",
        "STRONGROOM_TOKEN=once write kv1/shop/ k=new",
    ];
    terminal.check(&writes.map(|line| fails(1, line, &["shop/ is a folder", "was written"])));
    terminal.check(&[
        ok("kv get -format=json secret/shop", &["kept", "\"version\": 1"]),
        ok("STRONGROOM_TOKEN=once read -field=k kv1/shop", &["kept"]),
        ok("write secret/config/ max_versions=3", &["Success!"]),
        ok("delete sys/mounts/kv1/", &["Success!"]),
    ]);
}

#[tokio::test]
async fn the_deletion_of_a_folder_succeeds_and_deletes_nothing() {
    let (server, _client) = TestServer::dev().await;
    let root = Terminal::new(&server.url(), "root");
    root.output("kv put secret/team/db k=kept");
    root.output("kv put secret/shop k=kept");
    let cases = [
        ok("kv metadata delete secret/team/", &["existed) at: secret/metadata/team\n"]),
        ok("delete secret/metadata/team/", &["existed) at: secret/metadata/team\n"]),
        ok("kv destroy -versions=1 secret/team/", &["written to: secret/destroy/team\n"]),
        ok("delete cubbyhole/team/", &["existed) at: cubbyhole/team\n"]),
    ];
    root.check(&cases.map(|case| case.err(&["Nothing was deleted"])));

    for (capability, code) in [("list", 0), ("read", 0), ("delete", 1)] {
        let policy = format!(r#"path "secret/*" {{ capabilities = ["delete", "{capability}"] }}"#);
        root.write("p.hcl", policy);
        root.output("policy write p p.hcl");
        let user =
            Terminal::new(&server.url(), &root.output("token create -policy=p -field=token"));

        user.check(&[fails(1, "kv delete secret/shop/", &["Nothing was deleted"])]);
        assert_eq!(user.run("kv delete secret/team/", "").status.code(), Some(code));
    }

    root.check(&[ok("kv get secret/shop", &["kept"]), ok("kv get secret/team/db", &["kept"])]);
}
