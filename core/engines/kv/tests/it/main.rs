//! Tests of the engines with an in-memory store, against recorded responses and for single cases.

#[cfg(test)]
mod cases;
#[cfg(test)]
mod declarations;
#[cfg(test)]
mod mount;
#[cfg(test)]
mod replay;
#[cfg(test)]
mod upgrade;
#[cfg(test)]
mod watched;
