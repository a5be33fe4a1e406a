//! What a gateway shows to prove who it is.

use clock::WallTime;
use mac::Sealed;
use minicbor::{Decode, Encode};

use super::Gateway;

/// The kind of a credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum CredentialKind {
    /// A secret text.
    #[n(0)]
    Token,
    /// A client certificate of TLS.
    #[n(1)]
    Certificate,
}

/// A token or a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Credential {
    /// Its kind. A certificate is public, so it must not pass as a token.
    #[n(0)]
    pub kind: CredentialKind,
    /// The SHA-256 of the token, or of the certificate as DER.
    #[n(1)]
    #[cbor(with = "minicbor::bytes")]
    pub digest: [u8; 32],
    /// When it was made.
    #[n(2)]
    pub created_at: WallTime,
}

/// The credentials of a gateway that needs them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct GatewayCredentials {
    /// `None` after a revocation: nobody can speak for the gateway.
    #[n(0)]
    pub current: Option<Credential>,
    /// What CUPS hands out, with its secret. It replaces `current` at its first use.
    #[n(1)]
    pub next: Option<(Credential, Sealed)>,
}

/// A change of a gateway's credentials.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum CredentialChange {
    /// Set the first credential, or one after a revocation.
    #[n(0)]
    Create(#[n(0)] Credential),
    /// Set the credential, and end all others.
    #[n(1)]
    Replace(#[n(0)] Credential),
    /// Let CUPS hand this one out.
    #[n(2)]
    Offer(#[n(0)] Credential, #[n(1)] Sealed),
    /// The gateway has used the credential that was offered.
    #[n(3)]
    Confirm(#[n(0)] Credential),
    /// End all credentials, and let nobody in.
    #[n(4)]
    Revoke,
    /// End all credentials, and ask for none.
    #[n(5)]
    Remove,
}

/// What a client's proof is worth.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CredentialCheck {
    /// The gateway needs no credentials.
    NotNeeded,
    /// It is the gateway's credential.
    Current,
    /// It is the one that CUPS hands out.
    Next,
    /// The client has shown nothing.
    Missing,
    /// It is not that of the gateway.
    Wrong,
    /// The gateway's credentials are revoked.
    Revoked,
}

impl Gateway {
    /// Checks the SHA-256 of a token and of a certificate.
    pub fn check(&self, token: Option<[u8; 32]>, certificate: Option<[u8; 32]>) -> CredentialCheck {
        let Some(GatewayCredentials { current, next }) = self.credentials.as_deref() else {
            return CredentialCheck::NotNeeded;
        };
        let is_shown = |one: &Credential| match one.kind {
            CredentialKind::Token => token == Some(one.digest),
            CredentialKind::Certificate => certificate == Some(one.digest),
        };
        match current {
            None => CredentialCheck::Revoked,
            Some(current) if is_shown(current) => CredentialCheck::Current,
            Some(_) if next.as_ref().is_some_and(|(next, _)| is_shown(next)) => {
                CredentialCheck::Next
            }
            Some(_) if token.or(certificate).is_none() => CredentialCheck::Missing,
            Some(_) => CredentialCheck::Wrong,
        }
    }
}
