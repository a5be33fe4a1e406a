//! What decides who may log in, and what they may do in a tenant.

use std::collections::{BTreeMap, BTreeSet};

use clock::WallTime;
use mac::Sealed;
use minicbor::{Decode, Encode};

use crate::Id;
use crate::model::TenantUser;

/// The only applications that a user or an API key reaches in a tenant. Without any, it reaches
/// none: deleting the last one must not open the others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Grants {
    /// The applications, each with whether it is read-only.
    #[n(0)]
    pub applications: BTreeMap<Id, bool>,
    /// The device profiles that it may change.
    #[n(1)]
    pub device_profiles: BTreeSet<Id>,
}

/// How a user proves who it is, beside the password or in its place.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct UserAuth {
    /// The second factor, once it is activated.
    #[n(0)]
    pub second_factor: Option<SecondFactor>,
    /// Who the user is at an identity provider. Such a user has no password.
    #[n(1)]
    pub identity: Option<Identity>,
    /// Whether nobody who can be trusted has confirmed that the login name is this person's.
    #[n(2)]
    pub is_name_unverified: bool,
}

/// A time-based one-time password (RFC 6238).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SecondFactor {
    /// The shared secret.
    #[n(0)]
    pub secret: Sealed,
    /// The time step of the last code that was taken. Only codes of later steps count.
    #[n(1)]
    pub last_step: u64,
    /// The first halves of the SHA-256 of the unused recovery codes.
    #[n(2)]
    pub recovery_codes: BTreeSet<Id>,
}

/// What a user has shown of the second factor. Each counts once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Proof {
    /// The code of this time step.
    #[n(0)]
    Step(#[n(0)] u64),
    /// The recovery code with this digest.
    #[n(1)]
    RecoveryCode(#[n(0)] Id),
}

/// A user of an OpenID provider (OpenID Connect Core 1.0 §5.7).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Identity {
    /// The claim `iss`.
    #[n(0)]
    pub issuer: String,
    /// The claim `sub`.
    #[n(1)]
    pub subject: String,
}

/// A login, as its user sees it in a list. Its token is valid without it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Login {
    /// The user's generation in the token.
    #[n(0)]
    pub generation: u32,
    /// When it began.
    #[n(1)]
    pub began_at: WallTime,
    /// When its token expires.
    #[n(2)]
    pub ends: WallTime,
    /// The IP address from which it began.
    #[n(3)]
    pub address: String,
    /// How it began.
    #[n(4)]
    pub channel: crate::audit::Channel,
}

/// A login that a node has granted without a quorum.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LocalLogin {
    /// The user.
    #[n(0)]
    pub user_id: Id,
    /// The first half of the SHA-256 of its token.
    #[n(1)]
    pub id: Id,
    /// The login.
    #[n(2)]
    pub login: Login,
    /// What the user has shown of a second factor.
    #[n(3)]
    pub proof: Option<Proof>,
}

/// Who has made an API key or an invitation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Maker {
    /// The user, also if the user has acted through an API key.
    #[n(0)]
    pub user: Option<Id>,
    /// That API key.
    #[n(1)]
    pub key: Option<Id>,
    /// The name of the user, or else of the key; `local` for the socket in the data folder.
    #[n(2)]
    pub name: String,
}

/// Rights in a tenant that wait for whoever shows a secret.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Invitation {
    /// Its identifier, which is part of its token.
    #[n(0)]
    pub id: Id,
    /// The tenant.
    #[n(1)]
    pub tenant_id: Id,
    /// The login name of the account that it can create.
    #[n(2)]
    pub email: String,
    /// The rights.
    #[n(3)]
    pub rights: TenantUser,
    /// The SHA-256 of its secret.
    #[n(4)]
    #[cbor(with = "minicbor::bytes")]
    pub secret: [u8; 32],
    /// When it expires.
    #[n(5)]
    pub ends: WallTime,
    /// Who has made it.
    #[n(6)]
    pub maker: Maker,
    /// Whether only a mail to `email` has its secret.
    #[n(7)]
    pub is_mailed: bool,
}

/// Who must have a second factor. Users of an identity provider never must.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum SecondFactorRule {
    /// Nobody.
    #[default]
    #[n(0)]
    Nobody,
    /// Global administrators, and those of tenants.
    #[n(1)]
    Administrators,
    /// All users.
    #[n(2)]
    Everybody,
}

/// How people log in to the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct LoginSettings {
    /// The address of the web page, without a slash at its end; empty if it is not known.
    #[n(0)]
    pub public_url: String,
    /// Who must have a second factor.
    #[n(1)]
    pub second_factor: SecondFactorRule,
    /// The identity provider.
    #[n(2)]
    pub provider: Option<Provider>,
}

/// An OpenID provider, and this cluster's registration there.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Provider {
    /// What the login page calls it.
    #[n(0)]
    pub name: String,
    /// Its issuer identifier.
    #[n(1)]
    pub issuer: String,
    /// The client id.
    #[n(2)]
    pub client_id: String,
    /// The client secret; `None` for a public client.
    #[n(3)]
    pub client_secret: Option<Sealed>,
    /// The scopes beside `openid`.
    #[n(4)]
    pub scopes: Vec<String>,
    /// The claims that list a user's groups.
    #[n(5)]
    pub group_claims: Vec<String>,
    /// The values that Google's claim `hd` may have; empty if it is not checked.
    #[n(6)]
    pub hosted_domains: Vec<String>,
    /// The authorities to trust, as PEM; empty for those of the system.
    #[n(7)]
    pub ca_certificate: String,
    /// What the members of each group may do.
    #[n(8)]
    pub rules: Vec<GroupRule>,
}

/// The rights of the members of a group.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct GroupRule {
    /// A group, a verified e-mail address, or `*` for all users of the provider.
    #[n(0)]
    pub group: String,
    /// A tenant with the rights in it; `None` for the rights of a global administrator.
    #[n(1)]
    pub tenant: Option<(Id, TenantUser)>,
}

/// What a tenant may use. 0 means no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Quotas {
    /// Calls of the API in a minute, on each node.
    #[n(0)]
    pub calls_per_minute: u32,
    /// Downlinks that are queued in an hour of the clock, in the whole cluster.
    #[n(1)]
    pub downlinks_per_hour: u32,
    /// Milliseconds that scripts run in a minute, on each node.
    #[n(2)]
    pub codec_ms_per_minute: u32,
    /// Integrations of all its applications. `None` means no limit.
    #[n(3)]
    pub integrations: Option<u32>,
}
