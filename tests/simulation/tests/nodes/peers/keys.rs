//! The work of the key holder: unsealing, rekeying and rotating.

use serde_json::json;
use simulation::{Machine, note};

use super::Operator;

impl Operator {
    pub(super) async fn enter_key(&self, machine: Machine) {
        self.server(machine).unseal(&self.key).await;
    }

    /// Changes the keys while a standby is down or cut off. If that standby is still unsealed, it may
    /// then have to unseal all others.
    pub(super) async fn change_keys_without_one(&mut self) {
        let absent = self.any_standby();
        let is_down = self.faults.random.percent(50);
        if is_down {
            self.faults.cut_power(&self.servers, absent);
        } else {
            self.faults.isolate(absent);
        }

        for _ in 0..=self.faults.random.below(4) {
            match self.faults.random.below(4) {
                0 => drop(self.write("sys/rotate", json!({})).await),
                1 => drop(self.write("sys/rotate/root", json!({})).await),
                _ => self.rekey().await,
            }
        }

        if !is_down && self.faults.random.percent(70) {
            note(format_args!("only {absent} stays unsealed"));
            self.all_but(absent).into_iter().for_each(|it| self.restart(it));
        }
    }

    async fn rekey(&mut self) {
        let one = json!({"secret_shares": 1, "secret_threshold": 1});
        let begun = self.write("sys/rotate/root/init", one).await;

        let entry = json!({"key": self.key, "nonce": begun["nonce"]});
        let done = self.write("sys/rotate/root/update", entry).await;
        done["keys"][0].as_str().unwrap().clone_into(&mut self.key);
    }
}
