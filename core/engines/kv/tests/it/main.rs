//! Tests of the engines with an in-memory store, against recorded responses and for single cases.

#[cfg(test)]
mod cases;
#[cfg(test)]
mod memory;
#[cfg(test)]
mod mount;
#[cfg(test)]
mod replay;
#[cfg(test)]
mod upgrade;
