//! The methods of `Storage`, `HaLock` and `Seal`, through the C ABI and through WIT.

use std::time::Duration;

use plugin_api::{
    Check, Error, ErrorKind, HaLock, Op, Opened, Provider, Seal, Secret, Settings, Write,
};
use plugin_host::{Loader, ProviderKind};

use crate::{
    pair::{Compared, Pair, Round, as_logged, assert_same, load, report, rounds, storage},
    provider::{ScriptedProvider, UNLIMITED},
    values::Values,
};

const MILLISECOND: Duration = Duration::from_millis(1);

#[tokio::test]
async fn through_the_c_abi() {
    check_calls(Loader::Native).await;
}

#[tokio::test]
async fn through_wit() {
    check_calls(Loader::Wasm).await;
}

async fn check_calls(loader: Loader) {
    // Only this kind gives access to all contracts of a component.
    let plugin = load(loader, ProviderKind::Seal);

    for Round { mut settings, values } in rounds() {
        settings.set(UNLIMITED, "true");
        let direct = ScriptedProvider.open(settings.clone()).await.unwrap();
        let loaded = plugin.provider.open(settings.clone()).await.unwrap();
        let mut pair = Pair { direct, loaded, values };

        check_reads(&mut pair).await;
        check_apply(&mut pair).await;
        check_health(&mut pair, loader).await;
        check_lock(&mut pair, loader).await;
        check_seal(&mut pair).await;

        let closed = storage(&pair.direct).close().await.map_err(as_logged);
        assert_same("close", &closed, &storage(&pair.loaded).close().await);
    }
}

fn lock(opened: &Opened) -> &dyn HaLock {
    opened.ha_lock.as_deref().unwrap()
}

fn seal(opened: &Opened) -> &dyn Seal {
    opened.seal.as_deref().unwrap()
}

async fn check_reads(pair: &mut Pair) {
    let key = pair.values.key();
    pair.same("get", async |it, op| storage(it).get(op, &key).await).await;

    // A limit never grows, and never becomes the zero that means "no limit".
    let prefix = pair.values.pick(&["", "a/", "🔑/b/"]);
    let after = pair.values.text();
    let limit = pair.values.size();
    let got = pair.same("list", async |it, op| storage(it).list(op, prefix, &after, limit).await);
    assert_eq!(got.await.rounded, limit.min(u32::MAX as usize) as u128);
}

async fn check_apply(pair: &mut Pair) {
    let checks = pair.values.list(|it| match it.maybe(Values::version) {
        Some(version) => Check::VersionIs(it.key(), version),
        None => Check::Absent(it.key()),
    });
    let writes = pair.values.list(|it| match it.maybe(|it| it.bytes(1 << 20)) {
        Some(value) => Write::Put(it.key(), value.into()),
        None => Write::Delete(it.key()),
    });
    let applied = pair.call("apply", async |it, op| storage(it).apply(op, &checks, &writes).await);
    let Compared { direct, loaded, .. } = applied.await;

    // A conflict promises that nothing was written. With `maybe_applied`, the outcome is unknown.
    let direct = direct.map_err(|error| match error.kind {
        ErrorKind::Conflict if error.maybe_applied => {
            Error { kind: ErrorKind::Unavailable, failed_check: None, ..error }
        }
        _ => error,
    });
    assert_same("apply", &direct, &loaded);
}

async fn check_health(pair: &mut Pair, loader: Loader) {
    let checked = pair.call("health", async |it, op| storage(it).health(op).await).await;

    // In the C ABI, `unsupported` means that the plugin lacks the function. The default succeeds.
    let direct = match checked.direct {
        Err(error) if error.kind == ErrorKind::Unsupported && loader == Loader::Native => Ok(()),
        direct => direct,
    };
    assert_same("health", &direct, &checked.loaded);
}

async fn check_lock(pair: &mut Pair, loader: Loader) {
    let key = pair.values.key();
    let owner = pair.values.text();

    let ttl = pair.values.duration();
    let acquired =
        pair.call("acquire", async |it, op| lock(it).acquire(op, &key, &owner, ttl).await);
    check_grant(acquired.await, ttl, loader);

    let ttl = pair.values.duration();
    let renewed = pair.call("renew", async |it, op| lock(it).renew(op, &key, &owner, ttl).await);
    check_grant(renewed.await, ttl, loader);

    pair.same("release", async |it, op| lock(it).release(op, &key, &owner).await).await;
}

/// Checks that a time to live is rounded up to a millisecond, and that a grant is never rounded up.
/// So a grant under a millisecond may arrive as zero.
fn check_grant(compared: Compared<Option<Duration>>, ttl: Duration, loader: Loader) {
    let carried_max = Duration::from_millis(match loader {
        Loader::Native => u64::MAX,
        Loader::Wasm => u32::MAX.into(),
    });

    let whole_ttl = ttl.min(carried_max).as_nanos().next_multiple_of(MILLISECOND.as_nanos());
    assert_eq!(compared.report.rounded, whole_ttl, "the time to live was {ttl:?}");

    let (Ok(Some(direct)), Ok(Some(loaded))) = (&compared.direct, &compared.loaded) else {
        return assert_same("the grant", &compared.direct, &compared.loaded);
    };
    assert!(loaded <= direct, "a grant of {direct:?} has grown to {loaded:?}");
    assert!(carried_max.min(*direct) - *loaded < MILLISECOND, "{direct:?} became {loaded:?}");
}

async fn check_seal(pair: &mut Pair) {
    pair.same("status", async |it, op| seal(it).status(op).await).await;

    let plaintext = Secret::new(pair.values.bytes(64 << 10));
    let aad = pair.values.bytes(64 << 10);
    pair.same("wrap", async |it, op| seal(it).wrap(op, &plaintext, &aad).await).await;

    let blob = pair.values.blob();
    pair.same("unwrap", async |it, op| seal(it).unwrap(op, &blob, &aad).await).await;
}

/// Checks that a call with very little time either times out, or gets no more than that time.
#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_short_deadline_is_never_extended() {
    for loader in [Loader::Native, Loader::Wasm] {
        let plugin = load(loader, ProviderKind::Seal);
        let settings = [(UNLIMITED.to_owned(), "true".to_owned())];

        for nanoseconds in [0, 1, 1_000, 500_000, 999_999, 1_500_000] {
            let opened = plugin.provider.open(Settings::new(settings.clone().into()));
            let opened = opened.await.unwrap();

            let time = Duration::from_nanos(nanoseconds);
            let checked = storage(&opened).health(Op::within(time)).await;
            let got = report(storage(&opened)).await;

            assert!(got.remaining <= time.as_nanos(), "{loader} got {got:?} for {time:?}");
            assert!(checked.err().is_none_or(|error| error.kind == ErrorKind::Timeout));
        }
    }
}
