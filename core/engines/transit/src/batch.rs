//! What the operations on data share: base64 as Vault reads it, and the status of a batch.

use std::sync::LazyLock;

use base64::{
    DecodeError, Engine as _,
    engine::{self, GeneralPurposeConfig},
};
use sdk::{Data, Error, Outcome, Reply, Result};
use serde::Serialize;
use zeroize::Zeroizing;

/// Maximum number of items in `batch_input`.
pub(crate) const ITEMS_MAX: usize = 10_000;

const CONFIG: GeneralPurposeConfig =
    GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true);

/// The base64 encoding of the clients' data. Without SIMD instructions, it costs more than AES.
#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
pub(crate) static BASE64: LazyLock<engine::Simd> = LazyLock::new(|| engine::Simd::standard(CONFIG));
#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
pub(crate) static BASE64: LazyLock<engine::GeneralPurpose> =
    LazyLock::new(|| engine::GeneralPurpose::new(&base64::alphabet::STANDARD, CONFIG));

/// Decodes base64. A byte order mark, line breaks and blanks at both ends are ignored.
pub(crate) fn decode(text: &str) -> Result<Zeroizing<Vec<u8>>> {
    if text.is_empty() {
        return Ok(Zeroizing::default());
    }

    let decoded = BASE64.decode(text).or_else(|_| {
        let text = sdk::trim(text);
        crypto::base64::decode_with(text, |line| BASE64.decode(line))
    });
    decoded.map(Zeroizing::new).map_err(|error| {
        let position = match error {
            DecodeError::InvalidByte(position, _) => position,
            _ => text.len() / 4 * 4,
        };
        Error::invalid(format!("illegal base64 data at input byte {position}"))
    })
}

/// Fails if a request with `batch_input` has one of the parameters `names`, and an item does not
/// repeat it. A batch takes these parameters only from its items.
pub(crate) fn refuse_shared(request: &Data, names: &[&str]) -> Result<()> {
    let items = request.get("batch_input").and_then(|batch| batch.as_array());
    let is_repeated = |name: &str| {
        let Some(value) = request.get(name) else { return true };
        items.is_some_and(|items| items.iter().all(|item| item.get(name) == Some(value)))
    };

    let unused: Vec<&str> = names.iter().copied().filter(|name| !is_repeated(name)).collect();
    sdk::refuse_unused(request, &unused, "each item of batch_input needs its own")
}

/// Returns the results of a batch in which items have failed, with this HTTP status.
pub(crate) fn failed<T: Serialize>(status: u16, results: &T) -> Result<Reply<T>> {
    Ok(Reply::new(results)?.with_outcome(Outcome::FailedItems(status)))
}
