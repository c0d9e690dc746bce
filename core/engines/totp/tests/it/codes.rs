//! Tests of the generation and the verification of codes.

use jiff::Timestamp;
use logical::Operation;
use sdk::testing::Kit;
use serde_json::{Value, json};

use crate::{SECRET, generate, mount, oathtool, refuses};

/// The start of a period of 30 s.
const START: i64 = 1_800_000_000;

fn set_time(kit: &mut Kit, second: i64) {
    kit.now = Timestamp::from_second(second).unwrap();
}

async fn is_valid(kit: &mut Kit, code: &str) -> bool {
    kit.write("code/k", json!({"code": code})).await.unwrap()["valid"].as_bool().unwrap()
}

#[tokio::test]
async fn codes_are_those_of_oathtool() {
    let mut kit = mount();
    for (algorithm, digits, period) in [("SHA1", 8, 30), ("SHA256", 6, 45), ("SHA512", 8, 1)] {
        let settings = json!({"algorithm": algorithm, "digits": digits, "period": period});
        let url = generate(&mut kit, settings).await["url"].clone();
        let (_, secret) = url.as_str().unwrap().split_once("secret=").unwrap();
        let options = format!("--totp={algorithm} --digits={digits} --time-step-size={period}");
        for second in [59, 1_111_111_109, 20_000_000_000] {
            set_time(&mut kit, second);
            let code = oathtool(secret, second, &options.split(' ').collect::<Vec<_>>());
            assert_eq!(kit.read("code/k").await.unwrap()["code"], code, "{options} {second}");
            assert!(is_valid(&mut kit, &code).await);
        }
    }
}

/// The code is from appendix B of RFC 6238.
#[tokio::test]
async fn a_code_keeps_its_leading_zero_and_tells_its_end() {
    let mut kit = mount();
    kit.write("keys/k", json!({"key": SECRET, "digits": 8})).await.unwrap();
    set_time(&mut kit, 1_111_111_109);
    let expected = json!({
        "code": "07081804", "generated": 1_111_111_109, "expire_time": 1_111_111_110, "period": "30s",
    });
    assert_eq!(kit.read("code/k").await.unwrap(), expected);
    for wrong in ["7081804", "007081804", "+7081804", "0708 1804", "081804", "x"] {
        assert!(!is_valid(&mut kit, wrong).await, "{wrong}");
    }
    refuses(&mut kit, "code/k", json!({}), "the code value is required").await;
    refuses(&mut kit, "code/other", json!({"code": "1"}), "unknown key: other").await;
}

#[tokio::test]
async fn skew_decides_which_periods_count() {
    for (skew, expected) in [(0, [2].as_slice()), (1, &[1, 2, 3])] {
        let (mut kit, mut accepted) = (mount(), Vec::new());
        kit.write("keys/k", json!({"key": SECRET, "skew": skew})).await.unwrap();
        set_time(&mut kit, START + 60);
        for period in 0..5 {
            if is_valid(&mut kit, &oathtool(SECRET, START + 30 * period, &["--totp"])).await {
                accepted.push(period);
            }
        }
        assert_eq!(accepted, expected);
    }
}

#[tokio::test]
async fn a_code_works_once_in_its_whole_life() {
    let (mut kit, code) = (mount(), oathtool(SECRET, START, &["--totp"]));
    kit.write("keys/k", json!({"key": SECRET})).await.unwrap();
    set_time(&mut kit, START - 30);
    assert!(is_valid(&mut kit, &code).await);
    // Neither a restart nor a new write of the same key forgets the code.
    kit.backend = engine_totp::open();
    kit.write("keys/k", json!({"key": SECRET})).await.unwrap();
    for second in [START - 30, START, START + 59] {
        set_time(&mut kit, second);
        refuses(&mut kit, "code/k", json!({"code": code}), "code already used").await;
    }
    set_time(&mut kit, START + 90);
    assert!(!is_valid(&mut kit, &code).await);
}

#[tokio::test]
async fn a_used_code_outlives_its_key_until_it_expires() {
    let (mut kit, code) = (mount(), oathtool(SECRET, START, &["--totp"]));
    kit.write("keys/k", json!({"key": SECRET})).await.unwrap();
    set_time(&mut kit, START);
    assert!(is_valid(&mut kit, &code).await);
    for second in [START, START + 59] {
        kit.send(Operation::Delete, "keys/k", Value::Null).await.unwrap();
        set_time(&mut kit, second);
        kit.work().await.unwrap();
        kit.write("keys/k", json!({"key": SECRET})).await.unwrap();
        refuses(&mut kit, "code/k", json!({"code": code}), "code already used").await;
    }
    kit.send(Operation::Delete, "keys/k", Value::Null).await.unwrap();
    set_time(&mut kit, START + 90);
    kit.work().await.unwrap();
    assert!(kit.storage.keys().is_empty());
}

#[tokio::test]
async fn a_used_code_does_not_work_with_another_length() {
    let code = |digits: u32| oathtool(SECRET, START, &["--totp", &format!("--digits={digits}")]);
    for (first, second) in [(8, 6), (6, 8)] {
        let mut kit = mount();
        set_time(&mut kit, START);
        kit.write("keys/k", json!({"key": SECRET, "digits": first})).await.unwrap();
        assert!(is_valid(&mut kit, &code(first)).await);
        kit.write("keys/k", json!({"key": SECRET, "digits": second})).await.unwrap();
        refuses(&mut kit, "code/k", json!({"code": code(second)}), "code already used").await;
    }
}

#[tokio::test]
async fn the_storage_does_not_grow_with_usage() {
    let (mut kit, mut sizes) = (mount(), Vec::new());
    kit.write("keys/k", json!({"key": SECRET})).await.unwrap();
    for period in 0..20 {
        set_time(&mut kit, START + 30 * period);
        let code = kit.read("code/k").await.unwrap()["code"].clone();
        assert!(is_valid(&mut kit, code.as_str().unwrap()).await);
        assert!(!is_valid(&mut kit, &period.to_string()).await);
        sizes.push(kit.storage.entries().values().map(|value| value.len()).sum::<usize>());
    }
    assert_eq!(sizes[5], sizes[19]);
}
