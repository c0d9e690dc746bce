//! The sentences of the seal contract, with their cases and faulty providers.

use super::Rule;

pub(super) const RULES: &[Rule] = &[
    Rule::tested(ENCRYPTION, "K10", "OnlyEncodes ShowsKey QuotesSecret"),
    Rule::untested(ENCRYPTION, "the suite cannot judge a cipher, or see where a key is kept"),
    Rule::note("An open seal provider."),
    Rule::note(
        "The server passes only small secrets, such as a 32-byte data key. It encrypts larger data \
         itself with such a data key.",
    ),
    Rule::tested(
        "A new release of a provider must unwrap the blobs of all earlier releases.",
        "K06",
        "ChangesFormat",
    ),
    Rule::tested(
        "`open` may contact the service. In an outage it then returns a retryable error, and \
         never `config_invalid`.",
        "K22",
        "BlamesSettings",
    ),
    Rule::tested(
        "An error has `maybe_applied` set if the service responded, and not if no connection was \
         made.",
        "K21 K22",
        "MarksNoError MarksEachError",
    ),
    Rule::note("With the flag, a sealed server waits longer before it retries."),
    Rule::tested(
        "Returns the health of the seal and the current version of its key.",
        "K05 K07 K08",
        "NamesNoKey AlwaysHealthy ReportsLastCall StaysUnhealthy IgnoresDisabledKey",
    ),
    Rule::tested("Reason for the operator if the seal is not healthy.", "K08", "GivesNoReason"),
    Rule::tested(
        "Encrypts a secret with the seal's key.",
        "K09 K15 K16 K17 K19",
        "SharesBuffer HasKeyPerInstance ForgetsKey AcceptsCutAnswers HasKeyPerProcess",
    ),
    Rule::tested(
        "The `key_id` of the blob is the one that `status` reports.",
        "K05 K20",
        "NamesAnotherKey CachesKeyId",
    ),
    Rule::tested(UNIQUE_NONCES, "K02 K18 K19", "HasFixedNonce CountsPerInstance CountsPerProcess"),
    Rule::untested(UNIQUE_NONCES, SMALL_SAMPLE),
    Rule::tested(
        "A seal must accept secrets of up to 64 bytes, and may return `too_large` for longer ones.",
        "K01",
        "AcceptsOnlyKeys TruncatesSecrets GuessesPadding",
    ),
    Rule::tested(
        "A seal should authenticate the additional data `aad` together with the secret. If the \
         service does not support this, the seal must always ignore `aad`.",
        "K04",
        "IgnoresShortAad",
    ),
    Rule::tested(
        "Decrypts a blob, which may be encrypted with an earlier version of the key.",
        "K20",
        "UsesOnlyNewestKey",
    ),
    Rule::tested(
        "If the seal authenticates `aad`, fails if it differs from the one passed to `wrap`.",
        "K04",
        "TruncatesAad",
    ),
    Rule::tested("Fails if the ciphertext or the nonce was changed.", "K03", "IgnoresTag"),
];

const ENCRYPTION: &str =
    "The seal contract: encryption of small secrets with a key that never leaves the provider.";
const UNIQUE_NONCES: &str =
    "A seal must never repeat a nonce, even after a restart or on another node.";
const SMALL_SAMPLE: &str = "the suite compares only a few values, and can miss a weak generator";
