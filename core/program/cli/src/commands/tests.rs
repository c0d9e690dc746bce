//! Tests of the command lines and help texts of all commands.

use server::Catalog;
use terminal::Failure;

use super::{GROUPS, all, find};
use crate::help;

/// Parses a command line, and compares its arguments or the text of its error.
fn check(line: &str, expected: Result<&str, &str>) {
    let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
    let parsed = (1..=4).rev().find_map(|count| {
        let command = find(&words.get(..count)?.join(" "))?;
        Some(command.parse(words.get(count..)?, &Catalog::default()))
    });
    let found = match parsed {
        Some(Ok(args)) => Ok(args.arguments.join(" ")),
        Some(Err(failure)) => Err(failure.text().unwrap_or_default().to_owned()),
        None => Err("no such command".to_owned()),
    };
    assert_eq!(found, expected.map(str::to_owned).map_err(str::to_owned), "{line}");
}

#[test]
fn lines_of_general_commands() {
    check("version", Ok(""));
    check("print token", Ok(""));
    check("server -config=a.hcl -config b -log-level=warn -log-format=json", Ok(""));
    check("server -dev -dev-root-token-id=r -dev-listen-address=h:1 -dev-no-store-token", Ok(""));
    check("server -dev-ha -dev-latency=1 -address=http://h:1 -tls-skip-verify", Ok(""));
    check("server -dev-tls -dev-tls-cert-dir=d -dev-kv-v1 -dev-no-kv", Ok(""));
    check("status -address=http://h:1 -format=json", Ok(""));
    check(
        "login -method=userpass -path=up -no-store -no-print -token-only username=u",
        Ok("username=u"),
    );
    check("read -field=k -format=yaml cubbyhole/a", Ok("cubbyhole/a"));
    check("read cubbyhole/a -format=json", Ok("cubbyhole/a"));
    check("read -header=X-A=b -header X-C=d -wrap-ttl=60 a x=y", Ok("a x=y"));
    check("read -ns=team -mfa=m:1 -policy-override -unlock-key=k -non-interactive a", Ok("a"));
    check("read -ca-cert=a -ca-path=b -client-cert=c -client-key=d -tls-server-name=e x", Ok("x"));
    check("read -tls-skip-verify -disable-redirects -output-curl-string a", Ok("a"));
    check("write -f sys/tools/random/4", Ok("sys/tools/random/4"));
    check("write cubbyhole/s -", Ok("cubbyhole/s -"));
    check("patch a b=c", Ok("a b=c"));
    check("delete -output-policy a", Ok("a"));
    check("unwrap -field=a s.x", Ok("s.x"));
    check("path-help sys", Ok("sys"));
    check("list -detailed a", Ok("a"));
    check("scan a", Ok("a"));
}

#[test]
fn lines_of_kv_commands() {
    check("kv get -mount=secret -version=1 a", Ok("a"));
    check("kv put -cas=1 secret/a k=v", Ok("secret/a k=v"));
    check("kv patch -method=rw -cas=2 -remove-data=x secret/a k=v", Ok("secret/a k=v"));
    check("kv delete -versions=1,2 secret/a", Ok("secret/a"));
    check("kv undelete -versions=5 secret/a", Ok("secret/a"));
    check("kv destroy -versions=1 secret/a", Ok("secret/a"));
    check("kv rollback -version=3 secret/a", Ok("secret/a"));
    check("kv list secret", Ok("secret"));
    check("kv scan -mount=secret", Ok(""));
    check("kv enable-versioning kv1/", Ok("kv1/"));
    check("kv metadata get secret/a", Ok("secret/a"));
    check(
        "kv metadata put -max-versions=5 -delete-version-after=3h25m19s -custom-metadata=o=m \
         -cas-required=false secret/a",
        Ok("secret/a"),
    );
    check("kv metadata patch -custom-metadata=x=y -remove-custom-metadata=o a", Ok("a"));
    check("kv metadata delete a", Ok("a"));
}

#[test]
fn lines_of_administration() {
    check(
        "token create -policy=a -policy=b -ttl=1h -metadata=a=b -display-name=x -use-limit=0 \
         -explicit-max-ttl=5h -orphan -period=30m -type=batch -role=r -id=i -renewable=false \
         -no-default-policy -entity-alias=e",
        Ok(""),
    );
    check("token lookup -accessor a", Ok("a"));
    check("token renew -increment=30m t", Ok("t"));
    check("token revoke -self", Ok(""));
    check("token revoke -mode=orphan t", Ok("t"));
    check("token capabilities t p", Ok("t p"));
    check("policy list", Ok(""));
    check("policy read default", Ok("default"));
    check("policy write p -", Ok("p -"));
    check("policy delete p", Ok("p"));
    check("policy fmt f.hcl", Ok("f.hcl"));
    check("secrets list -detailed -format=json", Ok(""));
    check("secrets enable -path=k2 -version=2 -description=d kv", Ok("kv"));
    check(
        "secrets enable -seal-wrap -local -force-no-cache -options=a=b -plugin-name=p x",
        Ok("x"),
    );
    check("secrets tune -default-lease-ttl=1h -max-lease-ttl=system transit/", Ok("transit/"));
    check("secrets move a b", Ok("a b"));
    check("secrets disable a", Ok("a"));
    check("auth list", Ok(""));
    check("auth enable -token-type=batch -path=p userpass", Ok("userpass"));
    check("auth tune -user-lockout-threshold=3 -user-lockout-duration=1m up", Ok("up"));
    check("auth move auth/a auth/b", Ok("auth/a auth/b"));
    check("auth disable a", Ok("a"));
    check("auth help userpass", Ok("userpass"));
    check("audit list -detailed", Ok(""));
    check("audit enable -path=f -local file file_path=x", Ok("file file_path=x"));
    check("audit disable f", Ok("f"));
    check("lease lookup a", Ok("a"));
    check("lease renew -increment=1h a", Ok("a"));
    check("lease revoke -force -prefix a", Ok("a"));
    check("lease revoke -sync a", Ok("a"));
}

#[test]
fn lines_of_operator_commands() {
    check("operator init -n 1 -t 1", Ok(""));
    check("operator init -recovery-shares=1 -recovery-threshold=1 -stored-shares=1", Ok(""));
    check("operator unseal -migrate k", Ok("k"));
    check("operator unseal -reset", Ok(""));
    check(
        "operator rekey -init -verify -target=recovery -n=2 -t=2 -pgp-keys=a,b -backup -nonce=x",
        Ok(""),
    );
    check("operator rekey -status -cancel -backup-retrieve -backup-delete", Ok(""));
    check("operator rotate-keys -key-shares=1 -key-threshold=1 k", Ok("k"));
    check("operator generate-root -init -status -cancel -otp=o -pgp-key=a -nonce=x k", Ok("k"));
    check("operator generate-root -generate-otp -decode=t", Ok(""));
    check("operator seal", Ok(""));
    check("operator rotate -format=json", Ok(""));
    check("operator key-status", Ok(""));
    check("operator step-down", Ok(""));
    check("operator members -format=json", Ok(""));
    check("operator connectivity", Ok(""));
}

#[test]
fn lines_of_raft_commands() {
    check("operator raft join https://node-1:8200", Ok("https://node-1:8200"));
    check(
        "operator raft join -auto-join-scheme=http -auto-join-port=8201 -leader-ca-cert=@ca.pem \
         -leader-client-cert=@c.pem -leader-client-key=@k.pem -retry -non-voter nodes",
        Ok("nodes"),
    );
    check("operator raft list-peers -format=json", Ok(""));
    check("operator raft remove-peer n2", Ok("n2"));
    check("operator raft promote n2", Ok("n2"));
    check("operator raft demote", Err("Not enough arguments (expected 1, got 0)"));
    check("operator raft snapshot save a.snap", Ok("a.snap"));
    check("operator raft snapshot restore -force a.snap", Ok("a.snap"));
    check("operator raft snapshot inspect -format=json a.snap", Ok("a.snap"));
    check("operator raft autopilot state -format=json", Ok(""));
    check("operator raft autopilot get-config", Ok(""));
    check(
        "operator raft autopilot set-config -cleanup-dead-servers=true -last-contact-threshold=10s \
         -dead-server-last-contact-threshold=24h -max-trailing-logs=1000 -min-quorum=3 \
         -server-stabilization-time=10s -disable-upgrade-migration",
        Ok(""),
    );
}

#[test]
fn lines_of_replication_commands() {
    check("operator replication status -kind=dr -wait=1m -dr-token=@f -format=json", Ok(""));
    check("operator replication add -kind=performance -deny=a/,b/ -field=token east", Ok("east"));
    check("operator replication add", Err("Not enough arguments (expected 1, got 0)"));
    check("operator replication join -yes -wait=0 -", Ok("-"));
    check("operator replication demote east", Err("Too many arguments (expected 0, got 1)"));
    check("operator generate-root -dr-token -init", Ok(""));
}

#[test]
fn lines_of_plugin_commands() {
    check("plugin new -kind=seal -lang=c -name=a -sdk=/s dir", Ok("dir"));
    check("plugin new --kind storage --lang rust", Ok(""));
    check("plugin build -target=wasm -format=json dir", Ok("dir"));
    check(
        "plugin test -config=t.hcl -class=full -seed=1 -only=S,L07 -except=L07=slow -report=a \
         -junit=b -volatile -ttl=2s -address-setting=x -password-setting=y -max-connections=3 f.so",
        Ok("f.so"),
    );
    check("plugin bench -n=10 -size=100 f.so", Ok("f.so"));
    check("plugin info -format=json f.so", Ok("f.so"));
    check("plugin doctor -config=s.hcl -load f.so", Ok("f.so"));
    check("plugin list -config=s.hcl", Ok(""));
    check("plugin test -list", Ok(""));
}

#[test]
fn invalid_arguments_are_rejected() {
    check("read", Err("Not enough arguments (expected at least 1, got 0)"));
    check("read -nosuch x", Err("flag provided but not defined: -nosuch"));
    check("read -format=zz x", Err("Invalid output format: zz"));
    check("list -format=raw x", Err("Only \"read\" supports the raw format"));
    check("status -field=sealed", Err("flag provided but not defined: -field"));
    check("operator key-status -field=term", Err("flag provided but not defined: -field"));
    check("secrets list x", Err("Too many arguments (expected 0, got 1)"));
    check("secrets move a", Err("Not enough arguments (expected 2, got 1)"));
    check("kv put", Err("Not enough arguments (expected at least 1, got 0)"));
    check("kv nosuch", Err("no such command"));
    check("nosuch", Err("no such command"));
}

#[test]
fn wrong_command_lines_exit_with_1() {
    let command = find("read").expect("it is listed");
    let failure = command.parse(&[], &Catalog::default()).map(drop).expect_err("a path is missing");
    assert!(matches!(failure, Failure::Local(_)) && failure.code() == 1);
}

#[test]
fn every_command_has_a_help_text() {
    for command in all() {
        let text = help::command(command);
        let name = command.name;
        assert!(text.starts_with(&format!("Usage: strongroom {name}")), "{name}");
        assert!(text.contains("\nExamples:\n"), "{name} has no example");
        assert!(command.examples.iter().all(|(what, _)| what.ends_with([':', '?'])), "{name}");
        assert!(!command.summary.ends_with('.') && !command.summary.is_empty(), "{name}");
        for line in text.lines().filter(|line| !line.contains("$ ")) {
            assert!(line.chars().count() <= 100, "{name}: {line}");
        }
    }
}

#[test]
fn every_command_is_in_a_help_page() {
    let top = help::top();
    for command in all() {
        let index = match command.name.rsplit_once(' ') {
            None => top.clone(),
            Some((group, _)) => {
                let group = GROUPS.iter().find(|known| known.name == group);
                help::group(group.expect("each group is listed"))
            }
        };
        let last = command.name.rsplit(' ').next().unwrap_or_default();
        assert!(index.contains(&format!("    {last} ")), "{}", command.name);
    }
}

#[test]
fn command_names_and_flags_are_unique() {
    let mut names: Vec<&str> = all().map(|command| command.name).collect();
    let count = names.len();
    names.sort_unstable();
    names.dedup();
    assert_eq!(names.len(), count);
    for command in all() {
        let flags = command.all_flags().flat_map(|flags| flags.iter());
        let mut flags: Vec<&str> = flags.flat_map(|flag| flag.names()).collect();
        let count = flags.len();
        flags.sort_unstable();
        flags.dedup();
        assert_eq!(flags.len(), count, "{}", command.name);
    }
}
