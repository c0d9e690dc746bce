//! Tests of the minimum limits, and of the errors about limits.

use plugin_api::{Write, settings::optional};

use super::*;

const RAFT: &[Setting] = &[optional("max_entry_size", ""), optional("max_transaction_size", "")];
const ETCD: &[Setting] = &[optional("max_txn_ops", ""), optional("max_request_bytes", "")];

fn provider(settings: &'static [Setting]) -> ProviderLimits {
    ProviderLimits::new("zk", Declaration::new("", settings))
}

fn limits(key: usize, value: usize, writes: usize, bytes: usize) -> Capabilities {
    Capabilities::basic().with_entry_limits(key, value).with_batches(writes, bytes)
}

#[test]
fn each_limit_is_accepted_from_its_minimum() {
    let (key, value) = (KEY_BYTES_MIN, VALUE_BYTES_MIN);
    let clustered = |writes, bytes| {
        let mut declared = limits(key, value, writes, bytes);
        declared.clustered = true;
        declared
    };
    for declared in [
        limits(key, value, 1, key + value),
        limits(key, value, 2, key + value),
        clustered(BATCH_OPS_MIN, BATCH_BYTES_MIN),
    ] {
        assert_eq!(provider(&[]).check(declared), Ok(()));
    }

    for (declared, cause, remedy) in [
        (limits(key - 1, value, 1, usize::MAX), "max_key_bytes of 254", "another storage backend"),
        (limits(key, value - 1, 1, usize::MAX), "max_value_bytes of 65535", "max_entry_size"),
        (limits(key, value, 1, key + value - 1), "at least 65791", "max_transaction_size"),
        (clustered(BATCH_OPS_MIN - 1, usize::MAX), "max_batch_ops of 31", "storage backend"),
        (clustered(BATCH_OPS_MIN, BATCH_BYTES_MIN - 1), "at least 131072", "max_transaction_size"),
    ] {
        let error = provider(RAFT).check(declared).unwrap_err();
        assert!(error.starts_with("the storage \"zk\""), "{error}");
        assert!(error.contains(cause) && error.ends_with(remedy), "{error}");
    }
}

#[test]
fn an_error_about_a_limit_names_the_provider_and_only_its_own_setting() {
    let put = |key: &str, bytes| Write::Put(key.to_owned(), vec![0; bytes].into());
    let error = |writes: &[Write]| limits(5, 8, 2, 10).check_batch(&[], writes).unwrap_err();

    assert_eq!(
        provider(&[]).explain(error(&[put("a", 9)])).message,
        "put failed due to value being too large: 9, the limit is 8; the storage \"zk\" has this \
         limit, so store less data"
    );
    for (settings, writes, end) in [
        (RAFT, vec![put("a", 9)], "or raise its setting max_entry_size"),
        (ETCD, vec![put("a", 9)], "or raise its setting max_request_bytes"),
        (RAFT, vec![put("a", 8); 2], "or raise its setting max_transaction_size"),
        (ETCD, vec![put("a", 0); 3], "or raise its setting max_txn_ops"),
        (RAFT, vec![put("a", 0); 3], "so change less in one request"),
        (ETCD, vec![put("abcdef", 0)], "so use a shorter path"),
    ] {
        let message = provider(settings).explain(error(&writes)).message;
        assert!(message.ends_with(end), "{message}");
    }

    let other = Error::new(ErrorKind::Timeout, "no answer");
    assert_eq!(provider(RAFT).explain(other.clone()), other);
}
