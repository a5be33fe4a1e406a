//! Checks an ID token: signature, issuer, audience, time and nonce.
//!
//! Source: OpenID Connect Core 1.0 §3.1.3.7.

use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{AlgorithmFamily, DecodingKey, Validation};
use serde::Deserialize;
use serde_json::{Map, Value};

/// The clocks of provider and node may differ by so many seconds.
const LEEWAY_S: u64 = 60;
/// So many keys are tried for a token that names none.
const KEYS_MAX: usize = 16;
/// Google's tokens may name it without the scheme.
const GOOGLE: (&str, &str) = ("https://accounts.google.com", "accounts.google.com");

/// A JWK Set. Its keys are read one by one, because it may have kinds that are unknown here.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Keys {
    keys: Vec<Value>,
}

pub(crate) struct Expected<'a> {
    pub(crate) issuer: &'a str,
    pub(crate) client_id: &'a str,
    pub(crate) nonce: &'a str,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum TokenError {
    #[error("it is no JWT with a signature")]
    Unsigned,
    #[error("it is signed with the client secret: choose a signing key at the provider")]
    Symmetric,
    #[error("the provider does not list its key")]
    UnknownKey,
    #[error("its signature is wrong")]
    Signature,
    #[error("it is of another issuer")]
    Issuer,
    #[error("it is for another client")]
    Audience,
    #[error("it is not valid now: compare the clocks")]
    Time,
    #[error("it is for another login")]
    Nonce,
    #[error("its claims are not those of an ID token")]
    Claims,
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the library may add kinds")]
fn error_of(kind: &ErrorKind) -> TokenError {
    match kind {
        ErrorKind::InvalidSignature => TokenError::Signature,
        ErrorKind::InvalidIssuer => TokenError::Issuer,
        ErrorKind::InvalidAudience => TokenError::Audience,
        ErrorKind::ExpiredSignature | ErrorKind::ImmatureSignature => TokenError::Time,
        _ => TokenError::Claims,
    }
}

/// Returns the claims of a token that is as expected.
pub(crate) fn check(
    token: &str,
    keys: &Keys,
    expected: &Expected<'_>,
) -> Result<Map<String, Value>, TokenError> {
    crate::signatures::install();
    let header = jsonwebtoken::decode_header(token).map_err(|_| TokenError::Unsigned)?;
    if header.alg.family() == AlgorithmFamily::Hmac {
        return Err(TokenError::Symmetric);
    }
    let mut validation = Validation::new(header.alg);
    (validation.leeway, validation.validate_nbf) = (LEEWAY_S, true);
    validation.set_required_spec_claims(&["exp", "iss", "aud", "sub"]);
    validation.set_audience(&[expected.client_id]);
    let other_name = if expected.issuer == GOOGLE.0 { GOOGLE.1 } else { expected.issuer };
    validation.set_issuer(&[expected.issuer, other_name]);

    let is_named = |key: &&Value| header.kid.as_ref().is_none_or(|kid| key["kid"] == **kid);
    let named = keys.keys.iter().filter(|key| key["use"] != "enc").filter(is_named);
    let usable = named.filter_map(|key| DecodingKey::from_jwk(&Jwk::deserialize(key).ok()?).ok());
    let mut result = Err(TokenError::UnknownKey);
    for key in usable.filter(|key| key.family() == header.alg.family()).take(KEYS_MAX) {
        let decoded = jsonwebtoken::decode::<Map<String, Value>>(token, &key, &validation);
        result = decoded.map(|data| data.claims).map_err(|error| error_of(error.kind()));
        if result != Err(TokenError::Signature) {
            break;
        }
    }
    let claims = result?;
    let has_others = claims["aud"].as_array().is_some_and(|all| all.len() > 1);
    if claims.get("azp").map_or(has_others, |party| party != expected.client_id) {
        return Err(TokenError::Audience);
    }
    let is_this_login = claims.get("nonce").is_some_and(|nonce| nonce == expected.nonce);
    is_this_login.then_some(claims).ok_or(TokenError::Nonce)
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;
    use ring::signature::{Ed25519KeyPair, KeyPair as _};
    use serde_json::json;

    use super::*;

    fn pair(seed: u8) -> Ed25519KeyPair {
        Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap()
    }

    fn checked(header: &Value, changes: &Value, seed: u8) -> Result<(), TokenError> {
        let now = jsonwebtoken::get_current_timestamp();
        let mut claims =
            json!({"iss": "https://id", "aud": "tern", "sub": "1", "nonce": "n", "exp": now});
        claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        let [header, claims] = [header, &claims].map(|it| URL_SAFE_NO_PAD.encode(it.to_string()));
        let signed = format!("{header}.{claims}");
        let token =
            format!("{signed}.{}", URL_SAFE_NO_PAD.encode(pair(seed).sign(signed.as_bytes())));
        let x = URL_SAFE_NO_PAD.encode(pair(1).public_key());
        let keys = vec![
            json!({"kty": "new"}),
            json!({"kty": "OKP", "crv": "Ed25519", "kid": "a", "x": x}),
        ];
        let expected = Expected { issuer: "https://id", client_id: "tern", nonce: "n" };
        check(&token, &Keys { keys }, &expected).map(drop)
    }

    #[test]
    fn only_a_token_for_this_login_by_a_listed_key_counts() {
        let (header, same) = (json!({"alg": "EdDSA", "kid": "a"}), json!({}));
        assert_eq!(checked(&header, &same, 1), Ok(()));
        assert_eq!(checked(&json!({"alg": "EdDSA"}), &same, 1), Ok(()));
        assert_eq!(checked(&header, &same, 2), Err(TokenError::Signature));
        for (header, error) in [
            (json!({"alg": "none"}), TokenError::Unsigned),
            (json!({"alg": "HS256", "kid": "a"}), TokenError::Symmetric),
            (json!({"alg": "EdDSA", "kid": "b"}), TokenError::UnknownKey),
            (json!({"alg": "RS256", "kid": "a"}), TokenError::UnknownKey),
        ] {
            assert_eq!(checked(&header, &same, 1), Err(error), "{header}");
        }
        for (changes, error) in [
            (json!({"iss": "https://other"}), TokenError::Issuer),
            (json!({"aud": "other"}), TokenError::Audience),
            (json!({"aud": ["tern", "other"]}), TokenError::Audience),
            (json!({"azp": "other"}), TokenError::Audience),
            (json!({"exp": jsonwebtoken::get_current_timestamp() - 600}), TokenError::Time),
            (json!({"nonce": "m"}), TokenError::Nonce),
            (json!({"nonce": null}), TokenError::Nonce),
        ] {
            assert_eq!(checked(&header, &changes, 1), Err(error), "{changes}");
        }
    }
}
