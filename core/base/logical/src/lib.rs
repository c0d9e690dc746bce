//! Types and traits for requests and engines, independent of HTTP and of the storage.
//!
//! The node routes each [`Request`] to a [`Backend`], such as a secrets engine or an auth method.
//! The backend receives a [`Call`] with the request, a [`View`] of its own part of the storage, and
//! a `Grant` that proves the authorization. It returns a [`Response`] or an [`Error`].
//!
//! Engines do not implement [`Backend`] themselves. They are written with the crate `sdk`.

mod auth;
mod backend;
pub mod budget;
mod bulk;
mod call;
mod clock;
mod confirmation;
mod consequences;
mod data;
mod database;
mod delegation;
mod dependency;
mod description;
pub mod duration;
mod endpoint;
mod envelope;
mod error;
mod external;
mod field;
mod flag;
mod late;
mod memo;
mod namespace;
mod operation;
mod parsed;
pub mod path;
mod pattern;
mod prefix_view;
mod prerequisite;
mod program;
pub mod record;
mod report;
mod request;
mod response;
mod rotation;
mod stored;
pub mod testing;
mod unknown;
mod view;
mod warning;

pub use codes::{ERROR_HEADER, Reason, UNMATCHED_HEADER, WARNING_CODES_HEADER};
pub use hcl::{network, units::boolean};
pub use plugin_api::{
    Account, Page,
    walk::{KeyTree, Walk},
};
pub use policy::{PathAuth, Spellings, Twin};

pub use crate::{
    auth::{
        Alias, Auth, LockoutRules, Login, LoginRecord, LoginTerms, MfaUser, NameHistory,
        RenewalOutcome, TokenType, UnboundName,
    },
    backend::{
        Backend, BackgroundCall, LeaseCall, LoginAttempt, LoginRenewal, RecoveryRules, TokenFacts,
    },
    bulk::{ReadAhead, keys_below, read_each},
    call::{Call, Caller, MountInfo, TemplateValues, WriteTarget},
    clock::{AHEAD_MAX, Clock, is_ahead, resembles_date},
    confirmation::{CAN_CONFIRM_HEADER, PREVIEW_HEADER},
    consequences::{Condition, Consequences},
    data::Data,
    database::{
        BUILT_IN_DATABASES, DatabaseHost, DatabasePlugin, DatabasePlugins, NewDatabaseUser,
        UserChange,
    },
    delegation::{Creator, Delegation},
    dependency::{Dependency, DependencyCheck, ProbeKind},
    description::{BackendDescription, EndpointDescription, OperationDescription},
    endpoint::{BinaryBody, Compound, EndpointInfo, Implied, TextParser, Writes},
    envelope::Envelope,
    error::{Code, Error, ErrorDetails, Result},
    external::{
        AliasFacts, EntityFacts, HostFacts, NamedFacts, PluginBackend, PluginHost, PluginId,
        PluginMount, PluginState, ProcessHost, Programs,
    },
    field::{Field, FieldType, NullMeaning, ValueFormat, comma_separated},
    flag::Flag,
    late::{Late, LateSecret, client_left, has_client_left, unless_abandoned, without_client},
    memo::Memo,
    namespace::{NAMESPACE_NAMES, NAMESPACES, Namespace, ROOT_NAMESPACE},
    operation::Operation,
    parsed::{Parse, Parsed, Parser},
    pattern::Pattern,
    prefix_view::{LOCAL, PrefixView},
    prerequisite::{EarlyWrite, Reauthorization},
    program::{Program, ProgramKind},
    report::{Report, report_progress, warn_early, with_reports},
    request::{POLICY_OVERRIDE_HEADER, Peer, Request, TlsSession, Upload, Wrap, WrapFormat},
    response::{
        AwaitedRevocation, HEADER_SEPARATOR, IfUnsaved, LeaseTerms, NodeAction, Outcome, Raw,
        Refusal, Response, WrapInfo,
    },
    rotation::{RotationCheck, RotationWarnings, ServerAccounts, SimilarMount},
    stored::{CredentialKind, RotatedCredential, StoredFeature},
    unknown::{
        BARE_MARKER, MARKERS, QUERY_MARKER, REPEATED_MARKER, check_names, is_blank, is_padding,
        repeats_path,
    },
    view::{INTENTS, PASSWORD_POLICIES, PeekView, View, WRITES_MAX},
    warning::{WARNING_HEADER, Warning, Warnings, warn_from_task},
};
