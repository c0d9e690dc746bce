//! The engine `totp` in an import: the keys give the same codes afterwards.

use std::process::Command;

use serde_json::{Value, json};

use super::harness::{Api, Area, Seen};

/// A period so long that its code stays valid during the test.
const LONG_PERIOD: u64 = 86_400;

/// The secret of the key `strict`, which has no skew.
const STRICT: &str = "JBSWY3DPEHPK3PXP";

pub(super) struct Totp {
    /// A code of each key with a long period, as Vault has given it.
    codes: Vec<(&'static str, Value)>,
}

impl Area for Totp {
    async fn fill(vault: &Api) -> Self {
        vault.mount("totp", "totp").await;
        let url = "otpauth://totp/Shop:ada?secret=Y64VEVMBTSXCYIWRSHRNDZW62MPGVU2G&issuer=Shop\
                   &algorithm=SHA512&period=86400";
        let generated = json!({
            "generate": true, "issuer": "Shop", "account_name": "ada@example.com", "key_size": 33,
            "algorithm": "SHA256", "digits": 8, "period": LONG_PERIOD,
        });
        let keys = [
            ("ada@example.com", generated),
            ("from-url", json!({ "url": url })),
            ("from-key", json!({ "key": "jbswy3dpehpk3pxpjbswy", "period": LONG_PERIOD })),
        ];
        let mut codes = Vec::new();
        for (name, parameters) in keys {
            vault.write(&format!("totp/keys/{name}"), parameters).await;
            codes.push((name, vault.read(&format!("totp/code/{name}")).await["code"].clone()));
        }
        let strict = json!({ "key": STRICT, "skew": 0, "period": LONG_PERIOD });
        vault.write("totp/keys/strict", strict).await;
        Self { codes }
    }

    async fn observe(&self, api: &Api, seen: &Seen) {
        seen.list(api, "totp/keys").await;
        for name in self.codes.iter().map(|(name, _)| *name).chain(["strict"]) {
            seen.read(api, &format!("totp/keys/{name}")).await;
        }
    }

    async fn after(&self, strongroom: &Api) {
        // The skew of 1 also accepts the code if its period has just ended.
        for (name, code) in &self.codes {
            let checked =
                strongroom.write(&format!("totp/code/{name}"), json!({ "code": code })).await;
            assert_eq!(checked["valid"], true, "{name}");
        }
        let arguments =
            ["--totp", "--base32", "--time-step-size=86400s", "--now=24 hours ago", STRICT];
        let late = Command::new("oathtool").args(arguments).output().unwrap();
        assert!(late.status.success());
        let code = String::from_utf8(late.stdout).unwrap();
        let checked = strongroom.write("totp/code/strict", json!({ "code": code.trim() })).await;
        assert_eq!(checked["valid"], false);
    }
}
