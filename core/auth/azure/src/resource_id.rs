//! The IDs of resources in Azure Resource Manager.

use cloud::azure::encode;

/// Maximum length of an ID, in bytes.
const ID_BYTES_MAX: usize = 2048;
pub(crate) const MACHINE: &str = "Microsoft.Compute/virtualMachines";
pub(crate) const SCALE_SET: &str = "Microsoft.Compute/virtualMachineScaleSets";
pub(crate) const IDENTITY: &str = "Microsoft.ManagedIdentity/userAssignedIdentities";

/// The ID of a resource in a resource group. IDs are compared as a whole, and without case.
#[derive(Clone, Debug)]
pub(crate) struct ResourceId {
    pub(crate) subscription: String,
    pub(crate) group: String,
    pub(crate) provider: String,
    /// The type and the name of each parent, the topmost first, and then of the resource itself.
    levels: Vec<Level>,
}

/// The type and the name of a resource, or of one of its parents.
#[derive(Clone, Debug)]
struct Level {
    kind: String,
    name: String,
}

impl Level {
    fn new([kind, name]: &[&str; 2]) -> Self {
        Self { kind: (*kind).to_owned(), name: (*name).to_owned() }
    }

    const fn is_same(&self, other: &Self) -> bool {
        same_name(self.kind.as_str(), other.kind.as_str())
            && same_name(self.name.as_str(), other.name.as_str())
    }
}

impl ResourceId {
    /// Parses `/subscriptions/…/resourceGroups/…/providers/<provider>/<type>/<name>`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let segments: Vec<&str> = text.strip_prefix('/').unwrap_or(text).split('/').collect();
        if text.len() > ID_BYTES_MAX || !segments.iter().all(|it| is_segment(it)) {
            return None;
        }

        let ([[a, subscription], [b, group], [c, provider], levels @ ..], []) =
            segments.as_chunks::<2>()
        else {
            return None;
        };
        let has_words = same_name(a, "subscriptions")
            && same_name(b, "resourceGroups")
            && same_name(c, "providers");
        if !has_words || levels.is_empty() {
            return None;
        }

        Some(Self {
            subscription: (*subscription).to_owned(),
            group: (*group).to_owned(),
            provider: (*provider).to_owned(),
            levels: levels.iter().map(Level::new).collect(),
        })
    }

    /// Returns the types below the provider, such as `sites/slots`.
    pub(crate) fn types(&self) -> String {
        self.levels.iter().map(|level| level.kind.as_str()).collect::<Vec<_>>().join("/")
    }

    /// Returns the name at the topmost level, if that level has the type `kind`, such as
    /// [`MACHINE`].
    pub(crate) fn name_as(&self, kind: &str) -> Option<&str> {
        let top = self.levels.first()?;
        let own_kind = format!("{}/{}", self.provider, top.kind);
        if same_name(&own_kind, kind) { Some(&top.name) } else { None }
    }

    /// Reports whether the ID is that of a user-assigned identity.
    pub(crate) fn is_identity(&self) -> bool {
        self.name_as(IDENTITY).is_some()
    }

    pub(crate) fn is_in(&self, subscription: &str, group: &str) -> bool {
        same_name(&self.subscription, subscription) && same_name(&self.group, group)
    }

    /// Reports whether this resource is `other`, or a part of it.
    pub(crate) fn is_within(&self, other: &Self) -> bool {
        self.is_in(&other.subscription, &other.group)
            && same_name(&self.provider, &other.provider)
            && self.levels.len() >= other.levels.len()
            && self.levels.iter().zip(&other.levels).all(|(own, other)| own.is_same(other))
    }

    /// Returns the path of the resource in a URL.
    pub(crate) fn path(&self) -> String {
        let start = group_path(&self.subscription, &self.group);
        let levels =
            self.levels.iter().map(|it| format!("/{}/{}", encode(&it.kind), encode(&it.name)));
        format!("{start}/providers/{}{}", encode(&self.provider), levels.collect::<String>())
    }
}

/// Returns the path of a resource group in a URL.
pub(crate) fn group_path(subscription: &str, group: &str) -> String {
    format!("/subscriptions/{}/resourceGroups/{}", encode(subscription), encode(group))
}

/// Reports whether a name is one segment of a path. Azure has no names that end in a dot.
pub(crate) fn is_segment(name: &str) -> bool {
    !name.is_empty()
        && name.len() <= ID_BYTES_MAX
        && !name.ends_with('.')
        && !name.contains(|it: char| matches!(it, '/' | '\\') || it.is_control())
}

/// Compares two names, ignoring the case of ASCII letters only. Azure distinguishes some names that
/// have the same lower case in Unicode.
pub(crate) const fn same_name(one: &str, other: &str) -> bool {
    one.eq_ignore_ascii_case(other)
}
