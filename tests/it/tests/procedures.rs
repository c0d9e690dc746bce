//! The table of the manual's procedures, which must work alike for each form of a provider.
//!
//! Each procedure is a row, and each form a column. `form.rs` has the providers of the
//! columns. `lab.rs` runs a server and its KMS. Each procedure ends with a cold restart, after the
//! KMS has really lost the old key or token.

pub(crate) mod form;
mod lab;
mod seals;
mod storage;

/// Defines the tests `PROCEDURE::bundled`, `PROCEDURE::native` and `PROCEDURE::wasm` for each row.
macro_rules! table {
    ($($module:ident::$procedure:ident,)*) => {
        $(mod $procedure {
            table!($module::$procedure as bundled: Bundled, native: Native, wasm: Wasm);
        })*
    };
    ($module:ident::$procedure:ident as $($test:ident: $form:ident),*) => {
        $(#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
        async fn $test() {
            super::$module::$procedure(super::form::Form::$form).await;
        })*
    };
}

table! {
    seals::kms_outage_at_startup,
    seals::kms_outage_with_a_second_seal,
    seals::lost_key,
    seals::lost_key_while_sealed,
    seals::key_rotation,
    seals::added_and_removed_seal,
    seals::migration,
    seals::rotated_token,
    seals::rotated_token_file,
    storage::storage_outage,
}
