//! Accounts of people and programs: users, API keys and MQTT accounts.

use clock::WallTime;
use minicbor::{Decode, Encode};

use crate::Id;

/// The hash used to verify a password or secret. The password itself is not stored.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub enum PasswordHash {
    /// An argon2id hash in PHC string format, for a password that a person has chosen.
    #[n(0)]
    Phc(#[n(0)] String),
    /// The SHA-256 hash of a server-generated secret. A generated secret has at least 128 random
    /// bits.
    #[n(1)]
    Sha256(
        #[n(0)]
        #[cbor(with = "minicbor::bytes")]
        [u8; 32],
    ),
}

impl core::fmt::Debug for PasswordHash {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("PasswordHash(..)")
    }
}

/// A person who logs in to the API or the web interface.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct User {
    /// Identifier of the user.
    #[n(0)]
    pub id: Id,
    /// The login name, usually an e-mail address. Login names are unique, and the first user is
    /// `admin`.
    #[n(1)]
    pub email: String,
    /// Description in free text.
    #[n(2)]
    pub note: String,
    /// Whether the user has every right in every tenant.
    #[n(3)]
    pub is_admin: bool,
    /// Whether the user can log in.
    #[n(4)]
    pub is_active: bool,
    /// Hash of the user's password.
    #[n(5)]
    pub password: PasswordHash,
    /// A counter that is incremented when the user's password changes, or when the user is
    /// activated or deactivated. Incrementing the counter invalidates all login tokens that were
    /// previously issued to the user.
    #[n(6)]
    pub generation: u32,
    /// When the user was created.
    #[n(7)]
    pub created_at: WallTime,
    /// The time of the last change to the user.
    #[n(8)]
    pub updated_at: WallTime,
    /// Its second factor or its identity provider. Updating a user leaves this unchanged.
    #[n(9)]
    pub auth: Option<Box<crate::access::UserAuth>>,
}

/// A token that a program uses to access the API.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ApiKey {
    /// The key's identifier, which is part of the token.
    #[n(0)]
    pub id: Id,
    /// Display name.
    #[n(1)]
    pub name: String,
    /// Whether the key has every right in every tenant.
    #[n(2)]
    pub is_admin: bool,
    /// The tenant that this API key can manage. `None` means that the API key is valid for all
    /// tenants (`is_admin`).
    #[n(3)]
    pub tenant_id: Option<Id>,
    /// Whether the key is read-only.
    #[n(4)]
    pub is_read_only: bool,
    /// Hash of the token's secret part.
    #[n(5)]
    pub secret: PasswordHash,
    /// When the key was created.
    #[n(6)]
    pub created_at: WallTime,
    /// Who has made it.
    #[n(7)]
    pub maker: Option<crate::access::Maker>,
    /// When it expires.
    #[n(8)]
    pub expires_at: Option<WallTime>,
    /// The only applications that it reaches.
    #[n(9)]
    pub grants: Option<crate::access::Grants>,
    /// About when it was last used.
    #[n(10)]
    pub last_used_at: Option<WallTime>,
}

/// The set of topics that an MQTT account is allowed to access.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum MqttScope {
    /// Every topic of every tenant.
    #[n(0)]
    All,
    /// The topics of all applications that belong to one tenant.
    #[n(1)]
    Tenant(#[n(0)] Id),
    /// The topics of one application.
    #[n(2)]
    Application(#[n(0)] Id),
    /// The account can access only the topics that its rules explicitly allow.
    #[n(3)]
    Nothing,
}

/// An account that MQTT clients use to log in.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MqttAccount {
    /// User name, unique across all MQTT accounts.
    #[n(0)]
    pub name: String,
    /// The set of topics that the account is allowed to access.
    #[n(1)]
    pub scope: MqttScope,
    /// Whether the account is allowed to publish to the topics in its scope, for example
    /// `command/down`. The `can_publish` flag has no effect on subscribing.
    #[n(2)]
    pub can_publish: bool,
    /// Hash of the account's password.
    #[n(3)]
    pub password: PasswordHash,
    /// When the account was created.
    #[n(4)]
    pub created_at: WallTime,
    /// Rules that allow or deny access to specific topics. If one of these rules matches a topic,
    /// that rule overrides the account's `scope` field. The value is `None` if the account has no
    /// rules.
    #[n(5)]
    pub rules: Option<Vec<crate::MqttRule>>,
    /// When the account was last changed; `None` if never, or only by 0.1.0 or 0.2.0.
    #[n(6)]
    pub updated_at: Option<WallTime>,
    /// `Some(true)` if its events have only the fields that ChirpStack's have.
    #[n(7)]
    pub is_strict: Option<bool>,
}

impl MqttAccount {
    /// The time of the last recorded change, or else of the creation.
    pub fn changed_at(&self) -> WallTime {
        self.updated_at.unwrap_or(self.created_at)
    }
}
