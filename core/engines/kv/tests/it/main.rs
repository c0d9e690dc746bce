//! Tests of the engines with an in-memory store, against recorded responses and for single cases.

#[cfg(test)]
mod cases;
#[cfg(test)]
mod declarations;
#[cfg(test)]
mod mount;
#[cfg(test)]
mod records;
#[cfg(test)]
mod replay;
#[cfg(test)]
mod upgrade;
#[cfg(test)]
mod watched;

/// Private modules of the library, with their unit tests.
#[allow(dead_code, unreachable_pub, reason = "the rest of the library is absent")]
#[path = "../../src"]
mod unit {
    mod kv {
        mod v2 {
            mod merge;
            mod subkeys {
                mod shape;
            }
        }
    }
    mod path;
    mod scan;
    mod time;
}
