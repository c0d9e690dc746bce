//! Tests that `plugin test` finds bugs which appear only when an instance or a process ends.

use crate::plugin::projects::Projects;

#[test]
fn a_lock_must_outlast_the_close_of_its_instance() {
    let projects = Projects::new();
    // A static variable stands for the lock service. The template's `close` removes all locks.
    let service = "static locks service = { .mutex = PTHREAD_MUTEX_INITIALIZER };\n\
                   locks *all = &service;";
    let changes = [
        ("locks *all = calloc(1, sizeof *all);", service),
        ("pthread_mutex_init(&all->mutex, NULL);", ""),
        ("while (all->first) {", "pthread_mutex_lock(&all->mutex);\n  while (all->first) {"),
        ("pthread_mutex_destroy(", "pthread_mutex_unlock("),
        ("free(all);", ""),
    ];
    let file = projects.modified("ha-lock", "lock.c", &changes);
    // The case ends as soon as the lock is free. The long time allows for a slow `close`.
    let tested = projects.plugin(&format!("test -ttl=60s -only=H20 {file}")).exits(2);
    tested.prints(&["H20 FAIL", "after the holder's instance was closed"]);
}

#[test]
fn a_seal_is_restarted_and_rotated() {
    let projects = Projects::new();
    let unseeded = "for (int i = 0; i < NONCE; i++) nonce[i] = (uint8_t)rand();";
    // After the rotation, a new instance has only the new key.
    let derive = "derive(key, \"stream\", s->stream_key);";
    let rotate = format!("if (remove(\"rotated\") == 0) {{ key[0]++; s->id[0]++; }}\n  {derive}");
    let changes = [("host->random(host->ctx, nonce, NONCE);", unseeded), (derive, rotate.as_str())];
    let file = projects.modified("seal", "seal.c", &changes);
    let test = |flags: &str| {
        projects.plugin(&format!("test -config=c-seal/test.hcl {flags} {file}")).exits(2)
    };
    test("-only=K18,K19,K20").prints(&["K18 pass", "processes repeat a nonce", "K20 skip"]);
    test("-only=K20 -rotate-command=true").prints(&["the key ID is the same after the rotation"]);
    test("-only=K20 -rotate-command=:>rotated")
        .prints(&["older than the rotation cannot be decrypted"]);
}

#[test]
fn a_seal_must_decrypt_saved_blobs_and_report_a_disabled_key() {
    let projects = Projects::new();
    let derive = "derive(key, \"stream\", s->stream_key);";
    let change = format!("if (remove(\"changed\") == 0) key[0]++;\n  {derive}");
    let file = projects.modified("seal", "seal.c", &[(derive, change.as_str())]);
    let test =
        |flags: &str| projects.plugin(&format!("test -config=c-seal/test.hcl {flags} {file}"));

    test("-only=K01 -blobs=old").exits(0).prints(&["no blobs are saved"]);
    test("-only=K06 -blobs=old").exits(0).prints(&["K06 skip", "saved old/0.1.0.blobs"]);
    test("-only=K06 -blobs=old").exits(0).prints(&["K06 pass"]);

    std::fs::write(projects.path("changed"), "").unwrap();
    test("-only=K06 -blobs=old").exits(2).prints(&["a blob of 0.1.0 cannot be decrypted"]);

    std::fs::write(projects.path("old/0.0.1.blobs"), "[").unwrap();
    test("-only=K06 -blobs=old").exits(1).prints(&["cannot read old/0.0.1.blobs"]);

    test("-disable-command=true").exits(1).prints(&["need each other"]);
    test("-only=K08 -disable-command=:>off -enable-command=cat<off>on")
        .exits(2)
        .prints(&["unwrap succeeds with a disabled key"]);
    assert!(projects.path("on").exists());

    test("-only=K08 -disable-command=false -enable-command=:>again")
        .exits(2)
        .prints(&["-disable-command has failed"]);
    assert!(projects.path("again").exists());
}
