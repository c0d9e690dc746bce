//! The kinds of items that an import converts: their names, and what their loss weakens.

/// A kind of item in the report. No `match` on it has a wildcard, so each new kind needs a decision.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum ItemKind {
    // The storage and the server.
    AuditDevice,
    DamagedEntry,
    Mount,
    Namespace,
    PasswordPolicy,
    Policy,
    Quota,
    UnknownEntry,
    Workflow,

    // Many types of mounts.
    CelRole,
    /// A key of the engine `transit`, `totp` or `pki`.
    EngineKey,
    PluginEntry,
    Role,
    Setting,
    StaticRole,

    // Tokens and leases.
    AncestorToken,
    CubbyholeEntry,
    Lease,
    Token,
    /// The salt of a token store, or a key that signs tokens.
    TokenKey,

    // The identity store.
    CrossNamespaceMembership,
    Entity,
    EntityAlias,
    ExternalGroupMember,
    Group,
    GroupAlias,
    IdentityBucket,
    IdentityTokenIssuer,
    IdentityTokenKey,
    IdentityTokenRole,
    MfaEnforcement,
    MfaKey,
    MfaMethod,
    OidcProviderObject,
    Subgroup,

    // Auth methods.
    AwsAccount,
    GitHubTeam,
    GitHubUser,
    LdapGroup,
    LdapUser,
    LockedOutUser,
    RevocationList,
    SecretId,
    UserpassUser,

    // The engine `pki`.
    AcmeAccount,
    AcmeAccountEntry,
    AcmeAccountKey,
    AcmeOrder,
    Certificate,
    Chain,
    CrlNumber,
    PkiIssuer,
    /// A revocation in a mount that stays behind as a whole.
    PublishedRevocation,
    Revocation,
    RevokedIssuer,

    // Other secrets engines.
    DatabaseConnection,
    OneTimePassword,
    Secret,
    SshHostKey,
    SshIssuer,
    UnfinishedIamUser,
    UnfinishedRotation,
    WrappingKey,
}

/// What the result allows that the source does not, after an item has stayed behind.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Weakening {
    DefaultSettings,
    EndedLockout,
    LeftoverUser,
    LostConnection,
    LostMembership,
    LostNamespace,
    LostPolicy,
    LostRevocation,
    NoAudit,
    NoCrl,
    NoMfa,
    NoQuota,
    NoRotation,
    OpenMfaEnrolment,
    UnknownRestriction,
    UnrevokedSecret,
}

impl ItemKind {
    /// Returns the name of such items in the report. Several kinds may have the same name.
    pub(super) const fn plural(self) -> &'static str {
        match self {
            Self::AcmeAccount => "ACME accounts",
            Self::AcmeAccountEntry => "entries of ACME accounts",
            Self::AcmeAccountKey => "keys for ACME accounts",
            Self::AcmeOrder => "ACME orders",
            Self::AncestorToken => "tokens of ancestor namespaces",
            Self::AuditDevice => "audit devices",
            Self::AwsAccount => "accounts",
            Self::CelRole => "roles in CEL",
            Self::Certificate => "certificates",
            Self::Chain => "chains",
            Self::CrlNumber => "CRL numbers",
            Self::CrossNamespaceMembership => "memberships across namespaces",
            Self::CubbyholeEntry | Self::PluginEntry => "entries",
            Self::DamagedEntry => "damaged entries",
            Self::DatabaseConnection => "connections",
            Self::EngineKey | Self::TokenKey => "keys",
            Self::Entity => "entities",
            Self::EntityAlias => "entity aliases",
            Self::ExternalGroupMember => "members of external groups",
            Self::GitHubTeam => "teams",
            Self::GitHubUser | Self::LdapUser | Self::UserpassUser => "users",
            Self::Group | Self::LdapGroup => "groups",
            Self::GroupAlias => "group aliases",
            Self::IdentityBucket => "buckets",
            Self::IdentityTokenIssuer => "issuers of identity tokens",
            Self::IdentityTokenKey => "keys of identity tokens",
            Self::IdentityTokenRole => "roles of identity tokens",
            Self::Lease => "leases",
            Self::LockedOutUser => "locked-out users",
            Self::MfaEnforcement => "MFA enforcements",
            Self::MfaKey => "MFA keys",
            Self::MfaMethod => "MFA methods",
            Self::Mount => "mounts",
            Self::Namespace => "namespaces",
            Self::OidcProviderObject => "objects of the OIDC provider",
            Self::OneTimePassword => "one-time passwords",
            Self::PasswordPolicy => "password policies",
            Self::PkiIssuer | Self::SshIssuer => "issuers",
            Self::Policy => "policies",
            Self::Quota => "quotas",
            Self::PublishedRevocation | Self::Revocation => "revocations",
            Self::RevocationList => "revocation lists",
            Self::RevokedIssuer => "revoked issuers",
            Self::Role => "roles",
            Self::Secret => "secrets",
            Self::SecretId => "secret IDs",
            Self::Setting => "settings",
            Self::SshHostKey => "host keys",
            Self::StaticRole => "static roles",
            Self::Subgroup => "subgroups",
            Self::Token => "tokens",
            Self::UnfinishedIamUser => "unfinished IAM users",
            Self::UnfinishedRotation => "unfinished rotations",
            Self::UnknownEntry => "unknown entries",
            Self::Workflow => "workflows",
            Self::WrappingKey => "wrapping keys",
        }
    }

    /// Returns what the loss of such an item weakens, or `None` if the report gives no warning.
    pub(super) const fn weakening(self) -> Option<Weakening> {
        match self {
            Self::AuditDevice => Some(Weakening::NoAudit),
            Self::DatabaseConnection => Some(Weakening::LostConnection),
            Self::Lease => Some(Weakening::UnrevokedSecret),
            Self::LockedOutUser => Some(Weakening::EndedLockout),
            Self::MfaEnforcement => Some(Weakening::NoMfa),
            Self::MfaKey => Some(Weakening::OpenMfaEnrolment),
            Self::Namespace => Some(Weakening::LostNamespace),
            Self::PkiIssuer | Self::PublishedRevocation => Some(Weakening::NoCrl),
            Self::Policy => Some(Weakening::LostPolicy),
            Self::Quota => Some(Weakening::NoQuota),
            Self::Setting => Some(Weakening::DefaultSettings),
            Self::StaticRole => Some(Weakening::NoRotation),
            Self::UnfinishedIamUser => Some(Weakening::LeftoverUser),

            Self::Revocation | Self::RevocationList | Self::RevokedIssuer => {
                Some(Weakening::LostRevocation)
            }

            Self::DamagedEntry | Self::IdentityBucket | Self::UnknownEntry => {
                Some(Weakening::UnknownRestriction)
            }

            Self::CrossNamespaceMembership
            | Self::Entity
            | Self::EntityAlias
            | Self::ExternalGroupMember
            | Self::GitHubTeam
            | Self::GitHubUser
            | Self::Group
            | Self::GroupAlias
            | Self::LdapGroup
            | Self::LdapUser
            | Self::Subgroup => Some(Weakening::LostMembership),

            // The items that stay behind with a mount get their own warnings.
            Self::Mount => None,

            Self::AcmeAccount
            | Self::AcmeAccountEntry
            | Self::AcmeAccountKey
            | Self::AcmeOrder
            | Self::AncestorToken
            | Self::AwsAccount
            | Self::CelRole
            | Self::Certificate
            | Self::Chain
            | Self::CrlNumber
            | Self::CubbyholeEntry
            | Self::EngineKey
            | Self::IdentityTokenIssuer
            | Self::IdentityTokenKey
            | Self::IdentityTokenRole
            | Self::MfaMethod
            | Self::OidcProviderObject
            | Self::OneTimePassword
            | Self::PasswordPolicy
            | Self::PluginEntry
            | Self::Role
            | Self::Secret
            | Self::SecretId
            | Self::SshHostKey
            | Self::SshIssuer
            | Self::Token
            | Self::TokenKey
            | Self::UnfinishedRotation
            | Self::UserpassUser
            | Self::Workflow
            | Self::WrappingKey => None,
        }
    }
}

impl Weakening {
    /// Returns the warning in the report.
    pub(super) const fn sentence(self) -> &'static str {
        match self {
            Self::DefaultSettings => "Defaults replace these settings, and may allow more.",
            Self::EndedLockout => "These users can try passwords again.",
            Self::LeftoverUser => "Nothing deletes these unfinished IAM users.",
            Self::LostConnection => {
                "Nothing revokes the users of these connections, or rotates their passwords."
            }
            Self::LostMembership => {
                "Users lose the policies that they get through these items, also those that deny, and \
                 any duty to use MFA."
            }
            Self::LostNamespace => {
                "In these namespaces and below them, nothing revokes the secrets of leases, rotates \
                 the passwords of static roles, or publishes revoked certificates."
            }
            Self::LostPolicy => {
                "Tokens lose the deny rules and all other limits of these policies."
            }
            Self::LostRevocation => "These revoked certificates are valid again.",
            Self::NoAudit => {
                "These audit devices log nothing. Without a device, nothing is audited."
            }
            Self::NoCrl => {
                "Nothing publishes the revocations of these CAs, so clients may accept revoked \
                 certificates."
            }
            Self::NoMfa => "These logins do not require MFA.",
            Self::NoQuota => "These quotas no longer limit clients.",
            Self::NoRotation => "Nothing rotates the passwords of these roles.",
            Self::OpenMfaEnrolment => {
                "With self-enrolment, whoever has the password of these users can create a key."
            }
            Self::UnknownRestriction => {
                "These unreadable entries may hold a revocation or another restriction."
            }
            Self::UnrevokedSecret => "Nothing revokes the secrets of these leases.",
        }
    }
}
