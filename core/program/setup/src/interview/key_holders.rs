//! The questions for the keys of a new cluster.

use std::path::PathBuf;

use crypto::pgp::PgpKey;
use terminal::{Outcome, pgp_key, unseal_keys::SHARES_DEFAULT};

use super::Interview;
use crate::{
    keys,
    plan::KeyPlan,
    questions::{KEY_SHARES, KEY_THRESHOLD, KEYS_FILE, PGP_KEYS, Question, ROOT_TOKEN_PGP_KEY},
};

impl Interview<'_> {
    /// Asks for the number of key shares and the threshold, and reads the PGP keys of the key
    /// holders.
    pub(super) fn key_holders(&self) -> Outcome<KeyPlan> {
        let files = self.answers.list(PGP_KEYS).iter();
        let pgp_keys =
            files.map(|path| self.pgp_key(PGP_KEYS, path)).collect::<Outcome<Vec<_>>>()?;

        let default = match pgp_keys.len() {
            0 => SHARES_DEFAULT.to_string(),
            count => count.to_string(),
        };
        let shares =
            self.checked_answer(KEY_SHARES, &default, |text| match number(text, 1, u8::MAX)? {
                shares if pgp_keys.is_empty() || pgp_keys.len() == usize::from(shares) => {
                    Ok(shares)
                }
                _ => Err(format!("the number must be that of the PGP keys, which is {default}")),
            })?;

        let threshold = match shares {
            1 if !self.answers.has(KEY_THRESHOLD) => 1,
            // The default is a majority of the shares. With several shares, the threshold must be
            // at least 2.
            _ => self.checked_answer(KEY_THRESHOLD, &(shares / 2 + 1).to_string(), |text| {
                number(text, shares.min(2), shares)
            })?,
        };

        let token_key = self.answers.text(ROOT_TOKEN_PGP_KEY);
        let token_key = token_key.map(|path| self.pgp_key(ROOT_TOKEN_PGP_KEY, path)).transpose()?;
        let file = self.keys_file()?;
        Ok(KeyPlan { shares, threshold, pgp_keys, root_token_pgp_key: token_key, file })
    }

    fn pgp_key(&self, question: &Question, path: &str) -> Outcome<String> {
        let key = pgp_key::read(path)?;
        PgpKey::parse(&key).map_err(|it| self.answers.refuse(question, format!("{path}: {it}")))?;
        Ok(key)
    }

    /// Returns the path of `-keys-file`, if it is given. The file must not exist yet.
    fn keys_file(&self) -> Outcome<Option<PathBuf>> {
        let Some(text) = self.answers.text(KEYS_FILE) else { return Ok(None) };
        let refuse = |problem| self.answers.refuse(KEYS_FILE, problem);

        let path = keys::check_file(self.layout, text).map_err(refuse)?;
        if path.exists() {
            return Err(refuse(format!(
                "{} exists and may hold keys; give a new file",
                path.display()
            )));
        }
        Ok(Some(path))
    }
}

fn number(text: &str, min: u8, max: u8) -> Result<u8, String> {
    let number = text.parse().ok().filter(|number| (min..=max).contains(number));
    number.ok_or_else(|| format!("must be a whole number from {min} to {max}"))
}
