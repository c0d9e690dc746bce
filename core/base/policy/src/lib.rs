//! Parses policies and decides whether a request is allowed. The crate does no I/O.
//!
//! [`Policy::parse`] reads a policy in HCL or JSON, and [`Policy::parse_new`] also refuses each
//! [`Flaw`]. [`Acl::at`] compiles the policies of a token to one access control list.
//! [`decide`] checks a request against this list, and returns a
//! [`Grant`] if the request is allowed. Engines require the grant as proof. Start with
//! `decision.rs`.

mod acl;
mod address;
mod builtin;
mod capability;
mod decision;
mod endpoint;
mod error;
mod flaw;
mod grant;
pub mod kv_path;
mod list_filter;
mod parameters;
mod parse;
mod refusal;
mod request;
mod restrictions;
mod rule;
mod template;

pub use crate::{
    acl::{
        Acl,
        explain::{Effect, Explanation, MatchedRule},
        overlap::Symbol,
        overriding::{OverridingDenial, OverridingDenials, overriding_denials},
    },
    builtin::{DEFAULT, RESPONSE_WRAPPING},
    capability::{Capability, CapabilitySet},
    decision::{Decision, decide, decide_spellings},
    endpoint::{Parameter, ParameterConverter, Verbatim},
    error::{Error, Result},
    flaw::Flaw,
    grant::Grant,
    list_filter::ListFilter,
    parameters::Parameters,
    refusal::Refusal,
    request::{AccessRequest, PathAuth, Spellings, Twin},
    restrictions::Restrictions,
    rule::{Policy, Rule},
    template::{TEMPLATE_BYTES_MAX, TemplateOptions, TemplatesTooLarge},
};
