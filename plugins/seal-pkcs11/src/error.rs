//! Conversion of errors of a PKCS#11 library.

use cryptoki::{
    context::Function,
    error::{Error as Pkcs11Error, RvError},
};
use plugin_api::{Error, ErrorKind};

/// Converts an error of the PKCS#11 library to a plugin error.
pub(crate) fn convert(error: Pkcs11Error) -> Error {
    let Pkcs11Error::Pkcs11(code, function) = error else {
        return Error::new(ErrorKind::Internal, format!("the PKCS#11 library failed: {error}"));
    };
    let (kind, hint) = classify(code, function);
    Error::new(kind, format!("C_{function:?} returned {}{hint}", name(code)))
}

/// Returns the error kind for a PKCS#11 error code, and advice for the operator.
fn classify(code: RvError, function: Function) -> (ErrorKind, &'static str) {
    match code {
        RvError::PinLocked => (
            ErrorKind::Unauthenticated,
            "; unlock the PIN of the token's user, or clear the lockout of a TPM",
        ),
        RvError::PinExpired
        | RvError::PinIncorrect
        | RvError::PinInvalid
        | RvError::PinLenRange
        | RvError::UserPinNotInitialized => (ErrorKind::Unauthenticated, "; check \"pin\""),
        RvError::KeyFunctionNotPermitted => {
            (ErrorKind::PermissionDenied, "; the key must permit encryption and decryption")
        }
        RvError::ActionProhibited | RvError::KeySizeRange | RvError::KeyTypeInconsistent => {
            (ErrorKind::PermissionDenied, "")
        }
        RvError::ArgumentsBad | RvError::MechanismInvalid | RvError::MechanismParamInvalid => {
            (ErrorKind::Unsupported, "; the HSM may not support \"rsa_oaep_hash\" or the mechanism")
        }
        RvError::FunctionNotSupported | RvError::RandomNoRng => (ErrorKind::Unsupported, ""),
        RvError::DataLenRange => (ErrorKind::TooLarge, ""),
        RvError::EncryptedDataInvalid | RvError::EncryptedDataLenRange => (ErrorKind::Corrupt, ""),
        // SoftHSM and others have no special code for data that does not belong to the key.
        RvError::DataInvalid | RvError::FunctionFailed | RvError::GeneralError
            if matches!(function, Function::Decrypt) =>
        {
            (ErrorKind::Corrupt, "")
        }
        _ => (ErrorKind::Unavailable, ""),
    }
}

/// Returns the name of an error code in the PKCS#11 standard, such as `CKR_PIN_INCORRECT`.
fn name(code: RvError) -> String {
    if let RvError::VendorDefined(number) | RvError::UnknownErrorCode(number) = code {
        return format!("the code {number:#x}");
    }
    let mut name = String::from("CKR");
    for letter in format!("{code:?}").chars() {
        if letter.is_ascii_uppercase() {
            name.push('_');
        }
        name.push(letter.to_ascii_uppercase());
    }
    name
}
