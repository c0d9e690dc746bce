//! Compares the Rust types with the C header: sizes, offsets and constants.

use std::{mem::offset_of, path::Path, process::Command};

use super::*;
use crate::ErrorKind;

/// A C expression and its expected value.
type Expected = (String, i64);

macro_rules! layout {
    ($lines:ident, $($rust:ident = $c:ident { $($field:ident),* })*) => {$(
        $lines.push((concat!("sizeof(", stringify!($c), ")").to_owned(),
            std::mem::size_of::<$rust>() as i64));
        $(
            $lines.push((format!("offsetof({}, {})", stringify!($c), stringify!($field)),
                offset_of!($rust, $field) as i64));
        )*
    )*};
}

fn layouts() -> Vec<Expected> {
    let mut lines = Vec::new();
    layout!(lines,
        SrBytes = sr_bytes { ptr, len }
        SrSetting = sr_setting { name, value }
        SrCall = sr_call { struct_size, flags, op_id, deadline_ns }
        SrAnswer = sr_answer { struct_size, kind, flags, failed_check, message, out }
        SrHost = sr_host { struct_size, abi_major, abi_minor, ctx, done, log_enabled, log, metric,
            now_ns, random, worker_threads, reserved }
        SrOpened = sr_opened { struct_size, interfaces, handle, caps, reserved, max_batch_ops,
            max_batch_bytes, max_key_bytes, max_value_bytes }
        SrValue = sr_value { struct_size, found, value, version }
        SrPage = sr_page { struct_size, count, more, reserved, packed }
        SrApplied = sr_applied { struct_size, count, packed }
        SrChanges = sr_changes { struct_size, count, overflow, reserved, cursor, packed }
        SrGranted = sr_granted { struct_size, held, exclusive_ms }
        SrSealStatus = sr_seal_status { struct_size, healthy, key_id, detail }
        SrSecret = sr_secret { struct_size, reserved, bytes }
        SrCheck = sr_check { kind, reserved, key, version }
        SrWrite = sr_write { kind, reserved, key, value }
        SrBatch = sr_batch { struct_size, reserved, checks, n_checks, writes, n_writes }
        SrStorage = sr_storage { struct_size, reserved, get, list, apply, changes, health }
        SrHaLock = sr_ha_lock { struct_size, reserved, acquire, renew, release }
        SrBlob = sr_blob { struct_size, reserved, mechanism, ciphertext, iv, key_id }
        SrSeal = sr_seal { struct_size, reserved, status, wrap, unwrap, random }
        SrMessage = sr_message { struct_size, kind, call, object, timeout_ns, error, flags, method,
            json, blobs, n_blobs, objects, n_objects }
        SrPort = sr_port { struct_size, reserved, ctx, deliver }
        SrChannel = sr_channel { struct_size, reserved, connect, open_object }
        SrPlugin = sr_plugin { struct_size, abi_major, abi_minor, flags, reserved, manifest, open,
            close, cancel, query }
    );
    lines
}

fn constants() -> Vec<Expected> {
    let line = |name: &str, number: u32| (name.to_owned(), i64::from(number));
    vec![
        line("SR_ABI_MAJOR", ABI_MAJOR.into()),
        line("SR_ABI_MINOR", ABI_MINOR.into()),
        line("SR_INVALID_ARGUMENT", ErrorKind::InvalidArgument as u32),
        line("SR_CONFIG_INVALID", ErrorKind::ConfigInvalid as u32),
        line("SR_UNAVAILABLE", ErrorKind::Unavailable as u32),
        line("SR_TIMEOUT", ErrorKind::Timeout as u32),
        line("SR_CANCELLED", ErrorKind::Cancelled as u32),
        line("SR_CONFLICT", ErrorKind::Conflict as u32),
        line("SR_FULL", ErrorKind::Full as u32),
        line("SR_TOO_LARGE", ErrorKind::TooLarge as u32),
        line("SR_UNAUTHENTICATED", ErrorKind::Unauthenticated as u32),
        line("SR_PERMISSION_DENIED", ErrorKind::PermissionDenied as u32),
        line("SR_RATE_LIMITED", ErrorKind::RateLimited as u32),
        line("SR_UNSUPPORTED", ErrorKind::Unsupported as u32),
        line("SR_CORRUPT", ErrorKind::Corrupt as u32),
        line("SR_INTERNAL", ErrorKind::Internal as u32),
        line("SR_PANICKED", ErrorKind::Panicked as u32),
        line("SR_RETRYABLE", RETRYABLE),
        line("SR_MAYBE_APPLIED", MAYBE_APPLIED),
        line("SR_NONBLOCKING", NONBLOCKING),
        line("SR_HAS_CHANNEL", HAS_CHANNEL),
        line("SR_STORAGE", STORAGE),
        line("SR_HA_LOCK", HA_LOCK),
        line("SR_SEAL", SEAL),
        line("SR_CAP_CHECKS", CAP_CHECKS),
        line("SR_CAP_CHANGES", CAP_CHANGES),
        line("SR_CAP_RENEWS_IN_ANY_ORDER", CAP_RENEWS_IN_ANY_ORDER),
        line("SR_LOG_ERROR", LOG_ERROR),
        line("SR_LOG_TRACE", LOG_TRACE),
        line("SR_COUNTER", COUNTER),
        line("SR_GAUGE", GAUGE),
        line("SR_HISTOGRAM", HISTOGRAM),
        line("SR_CHECK_ABSENT", CHECK_ABSENT),
        line("SR_CHECK_VERSION_IS", CHECK_VERSION_IS),
        line("SR_WRITE_PUT", WRITE_PUT),
        line("SR_WRITE_DELETE", WRITE_DELETE),
        line("SR_MESSAGE_CALL", CALL),
        line("SR_MESSAGE_ANSWER", ANSWER),
        line("SR_MESSAGE_CANCEL", CANCEL),
        line("SR_MESSAGE_RELEASE", RELEASE),
    ]
}

#[test]
fn header_and_rust_types_agree() {
    let lines = [layouts(), constants()].concat();
    let prints: String =
        lines.iter().map(|(c, _)| format!("  printf(\"%lld\\n\", (long long)({c}));\n")).collect();
    let program = format!(
        "#include <stdio.h>\n#include \"strongroom_plugin.h\"\nint main(void) {{\n{prints}  \
         puts(SR_ABI);\n  return 0;\n}}\n"
    );
    let folder = tempfile::tempdir().unwrap();
    let (source, binary) = (folder.path().join("layout.c"), folder.path().join("layout"));
    std::fs::write(&source, program).unwrap();
    let include = Path::new(env!("CARGO_MANIFEST_DIR")).join("include");
    let compiled = Command::new("cc")
        .args(["-std=c11", "-pedantic", "-Wall", "-Wextra", "-Werror", "-I"])
        .args([&include, &source])
        .arg("-o")
        .arg(&binary)
        .status();
    let status = compiled.unwrap();
    assert!(status.success(), "the header does not compile");
    let output = String::from_utf8(Command::new(binary).output().unwrap().stdout).unwrap();
    let mut printed = output.lines();
    for (c, rust) in &lines {
        assert_eq!(printed.next().unwrap(), rust.to_string(), "{c}");
    }
    assert_eq!(printed.next(), Some(ABI));
    assert_eq!(ENTRY, format!("sr_plugin_entry_v{ABI_MAJOR}"));
}
