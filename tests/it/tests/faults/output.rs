//! Tests of output that cannot be written, and of the texts of I/O errors.

use std::path::Path;

use client::InitRequest;

use super::mount::Disk;
use crate::support::{FILE, TestServer, binary, free_address, isolated};

/// Opens descriptor 3 as a pipe without a reader. `fails CODE TEXT ARGS` expects an error.
const PRELUDE: &str = r#"
    exec 3> >(:)
    wait $! || true # Bash may have reaped the reader already.
    s() { "$PROGRAM" "$@"; }
    fails() {
        local code=0
        error=$("$PROGRAM" "${@:3}" 2>&1 >&4) || code=$?
        [[ $code == "$1" && $error == *$2* ]]
    } 4>&1
"#;

/// Runs a script in `folder`, without the terminal of the test run.
fn run(server: &TestServer, token: &str, folder: &Path, script: &str) {
    let mut bash = isolated("setsid");
    bash.args(["-w", "bash", "-exo", "pipefail", "-c", &format!("{PRELUDE}{script}")]);
    bash.current_dir(folder).env("HOME", server.folder()).env("SHELL", "/bin/bash");
    bash.env("PROGRAM", binary()).env("FREE_ADDRESS", free_address());
    bash.env("STRONGROOM_ADDR", server.url()).env("STRONGROOM_TOKEN", token);

    let output = bash.env("STRONGROOM_MAX_RETRIES", "0").output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[tokio::test]
async fn initialization_needs_an_output_that_works() {
    let server = TestServer::with_config(FILE).await;
    let script = r#"
        fails 1 '/dev/full): no space*Nothing was changed' operator init > /dev/full
        fails 1 'Nothing was changed' write sys/init secret_shares=1 secret_threshold=1 > /dev/full
        fails 1 'broken pipe' operator init >&3
        (ulimit -f 0; fails 1 '/keys): file too large' operator init > keys)
        fails 1 'bad file descriptor' operator init 1< keys
        echo 'storage "file" { path = "dev" }' > dev.hcl
        fails 1 'Nothing was changed' server -dev -config=dev.hcl -dev-listen-address="$FREE_ADDRESS" >&3

        echo first > keys
        s operator init >> keys
        [[ $(< keys) == $'first\nUnseal Key 1: '* && $(tail -c 6 keys) == lost. ]]
    "#;
    run(&server, "", server.folder(), script);
}

#[tokio::test]
async fn a_closed_pipe_fails_only_if_a_secret_is_lost() {
    let (server, _) = TestServer::dev().await;
    let script = r#"
        for line in 'kv put secret/a n=1' 'kv list secret' 'kv get secret/a' 'login root' -h \
            'write cubbyhole/a n=1'; do
            s $line >&3 2> errors
            if grep Cannot errors; then exit 1; fi
            fails 1 'no space left' $line > /dev/full
        done

        wrapped=$(s read -wrap-ttl=1h -field=wrapping_token cubbyhole/a)
        s namespace create team
        for line in "unwrap $wrapped" 'token create -policy=root' 'login -token-only root' \
            'namespace lock team' 'operator generate-root -init' 'operator seals create spare' \
            'operator peer create' 'operator replication add east'; do
            fails 1 'broken pipe. Nothing was changed' $line >&3
        done
        [[ $(s unwrap -field=n "$wrapped") == 1 ]]

        for line in 'write -f auth/token/create' 'kv get -wrap-ttl=1h secret/a' 'kv export secret/a'; do
            fails 1 'broken pipe. The output is incomplete' $line >&3
        done
    "#;
    run(&server, "root", server.folder(), script);
}

#[tokio::test]
async fn harmless_redirections_succeed() {
    let empty = TestServer::with_config(FILE).await;
    run(&empty, "", empty.folder(), "fails 0 'WARNING*/dev/null' operator init > /dev/null");

    let (server, _) = TestServer::dev().await;
    let script = r#"
        fails 0 'WARNING*/dev/null' operator seals create spare > /dev/null
        "$PROGRAM" token create -policy=root -ttl= > /dev/null 2> /dev/full
        "$PROGRAM" token create -policy=root -ttl= 2>&-
        "$PROGRAM" token create -policy=root -ttl= 2>&3
        s login -no-store root | grep -q .

        s secrets enable transit
        s write transit/encrypt/a plaintext="$(printf %0100000d 0)" | head -1

        s kv put secret/a n=1
        ulimit -f 100000
        trap '' XFSZ
        s run -path=secret/a -- sh -c 'kill -XFSZ $$'
    "#;
    run(&server, "root", server.folder(), script);
}

#[tokio::test]
async fn a_rekey_survives_lost_output() {
    let (mut server, _, keys) = TestServer::unsealed(FILE).await;
    std::fs::write(server.folder().join("old"), &keys.keys[0]).unwrap();
    let script = r#"
        nonce=$(s operator rekey -init -n=1 -t=1 | awk '/^Nonce/ { print $2 }')
        fails 1 'Nothing was changed' operator rekey -nonce="$nonce" @old > /dev/full
        fails 1 'Nothing was changed' operator rekey -nonce="$nonce" @old > /dev/null

        # The reader ends after the write, without reading.
        fails 1 "broken pipe*same key with -nonce=$nonce" operator rekey -nonce="$nonce" @old |
            until read -t 0; do :; done 2> /dev/null
        s operator rekey -nonce="$nonce" @old | awk '/^Key 1/ { print $3 }' > new
    "#;
    run(&server, &keys.root_token, server.folder(), script);

    server.restart().await;
    run(&server, "", server.folder(), "s operator unseal @new; s status");
}

#[tokio::test]
async fn the_terminal_offers_a_secret_that_was_written_in_part() {
    let (server, _) = TestServer::dev().await;
    let script = r#"
        s write cubbyhole/a long="$(printf %04000d 0)" word=canary
        unwrap() {
            wrapped=$(s read -wrap-ttl=1h -field=wrapping_token cubbyhole/a)
            line="ulimit -f 2; \"\$PROGRAM\" unwrap $2 $wrapped > part 2> errors"
            if printf "$1" | script -qec "$line" /dev/null > screen; then exit 1; fi
            [[ $(< errors) == *'/part): file too large'* && $(< errors) != *canary* ]]
        }

        unwrap 'pasted command\nyes\n'
        [[ $(< screen) == *'Show it'*canary* ]]
        unwrap 'no\n'
        [[ $(< screen) != *canary* && $(< errors) == *'nobody has received'* ]]
        unwrap '' -non-interactive
        [[ $(< screen) != *'Show it'* ]]
    "#;
    run(&server, "root", server.folder(), script);
}

#[tokio::test]
async fn errors_of_a_full_disk_name_their_files() {
    let Some(disk) = Disk::mount("size=1m") else { return };
    let temporary = disk.path().join("tmp").display().to_string();
    let (server, _) =
        TestServer::dev_with(vec![("TMPDIR", disk.path().display().to_string())]).await;
    run(&server, "root", server.folder(), "s operator snapshot save a.snap");

    let filler = disk.fill();
    let script = r#"
        fails 1 "$PWD/keys): no space*Nothing was changed" operator seals create spare > keys
        fails 2 "temporary file in $PWD: No space*TMPDIR" operator snapshot save ~/b.snap
        fails 2 "temporary file in $PWD: No space*TMPDIR" operator snapshot restore ~/a.snap
        STRONGROOM_TOKEN_PATH=$PWD/token fails 1 "storing token*$PWD/token" login root
    "#;
    run(&server, "root", disk.path(), script);

    let (mut other, _, keys) = TestServer::unsealed(FILE).await;
    let script = r#"fails 2 "$PWD/a.snap*o space" operator snapshot save "$PWD/a.snap""#;
    run(&other, &keys.root_token, disk.path(), script);

    filler.remove();
    other.variables.push(("TMPDIR", temporary));
    other.restart().await;
    other.unseal(&keys).await;
    let script = r#"fails 2 "file in $PWD/tmp: No such*TMPDIR" operator snapshot save a.snap"#;
    run(&other, &keys.root_token, disk.path(), script);
}

#[tokio::test]
async fn only_a_root_token_sees_the_path_of_a_storage_error() {
    let server = TestServer::with_ulimit("-f 32768", FILE).await;
    let keys = server.client(None).init(&InitRequest::shamir(1, 1)).await.unwrap();
    server.unseal(&keys).await;

    let pid = server.process().file_name().unwrap().to_str().unwrap().to_owned();
    let script = r#"
        user=$(s token create -policy=default -field=token)
        value=$(printf %0100000d 0)
        prlimit --pid "$pid" --fsize=65536
        fails 2 "the storage*$PWD/data" write cubbyhole/a n="$value"
        STRONGROOM_TOKEN=$user fails 2 'the storage' write cubbyhole/a n="$value"
        [[ $error != *$PWD* ]]
    "#;
    run(&server, &keys.root_token, server.folder(), &format!("pid={pid}{script}"));
}
