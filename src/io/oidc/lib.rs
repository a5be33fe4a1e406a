//! A relying party of OpenID Connect: discovery, the token request, and userinfo. The flow itself,
//! and what its claims mean, belong to the crate `api`.
//!
//! Sources: OpenID Connect Core 1.0 §3.1.3 and §5.3; OpenID Connect Discovery 1.0 §4; RFC 6749
//! §2.3.1.

mod fetch;
mod id_token;
mod signatures;

use std::time::{Duration, Instant};

use api::{ApiError, CodeGrant, IdentityProvider, Pending};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http_client::proxy::Proxies;
use integration::url::encode;
use serde::Deserialize;
use serde_json::{Map, Value};
use store::access::Provider;
use tokio::sync::Mutex;

use self::fetch::{Fetcher, Request};
use self::id_token::{Expected, Keys, TokenError};

/// How long metadata and keys are used. A key that the provider has withdrawn counts no longer.
const FRESH_FOR: Duration = Duration::from_secs(600);
/// Anybody can begin a login, so a provider that has failed is left alone for so long.
const FAILURE_KEPT_FOR: Duration = Duration::from_secs(3);
/// The least time between two fetches of the keys for a token with an unknown one.
const KEYS_AGAIN_AFTER: Duration = Duration::from_secs(3);

/// What discovery tells of a provider.
#[derive(Clone, Debug, Deserialize)]
struct Metadata {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
    jwks_uri: String,
    userinfo_endpoint: Option<String>,
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

/// The last answer from a URL.
struct Cached<T> {
    /// The URL, and the authorities that were trusted.
    source: (String, String),
    at: Instant,
    result: Result<T, String>,
}

/// The client of one node. Its locks are held during a fetch, so many logins cause one request.
pub struct RelyingParty {
    proxies: Proxies,
    metadata: Mutex<Option<Cached<Metadata>>>,
    keys: Mutex<Option<Cached<Keys>>>,
}

impl core::fmt::Debug for RelyingParty {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("RelyingParty")
    }
}

fn unusable(why: String) -> ApiError {
    ApiError::Conflict(format!("the identity provider cannot be used: {why}"))
}

impl RelyingParty {
    /// Creates a client that knows no provider yet.
    pub fn new(proxies: Proxies) -> Self {
        Self { proxies, metadata: Mutex::default(), keys: Mutex::default() }
    }

    fn fetcher<'a>(&'a self, provider: &'a Provider) -> Fetcher<'a> {
        Fetcher { proxies: &self.proxies, ca_certificate: &provider.ca_certificate }
    }

    async fn cached<T: Clone + for<'de> Deserialize<'de>>(
        &self,
        cache: &Mutex<Option<Cached<T>>>,
        provider: &Provider,
        url: &str,
        age_max: Duration,
    ) -> Result<T, ApiError> {
        let source = (url.to_owned(), provider.ca_certificate.clone());
        let mut cache = cache.lock().await;
        let is_fresh = |one: &&Cached<T>| {
            let age_max = if one.result.is_ok() { age_max } else { FAILURE_KEPT_FOR };
            one.source == source && one.at.elapsed() < age_max
        };
        if let Some(fresh) = cache.as_ref().filter(is_fresh) {
            return fresh.result.clone().map_err(unusable);
        }
        let result = self.fetcher(provider).json(Request::get(url)).await;
        cache.insert(Cached { source, at: Instant::now(), result }).result.clone().map_err(unusable)
    }

    async fn metadata(&self, provider: &Provider) -> Result<Metadata, ApiError> {
        // Authentik's issuer ends in a slash, and people leave it out.
        let issuer = provider.issuer.trim_end_matches('/');
        let url = format!("{issuer}/.well-known/openid-configuration");
        let metadata = self.cached(&self.metadata, provider, &url, FRESH_FOR).await?;
        if metadata.issuer.trim_end_matches('/') != issuer {
            let other: String = metadata.issuer.chars().take(200).collect();
            return Err(unusable(format!("it calls itself {other}, and not {}", provider.issuer)));
        }
        let scheme = if issuer.starts_with("https://") { "https://" } else { "http" };
        let Metadata { authorization_endpoint, token_endpoint, jwks_uri, .. } = &metadata;
        let all = [authorization_endpoint, token_endpoint, jwks_uri];
        let is_safe = |url: &String| url.starts_with(scheme);
        if !all.into_iter().all(is_safe) || !metadata.userinfo_endpoint.iter().all(is_safe) {
            return Err(unusable(format!("one of its endpoints does not begin with {scheme}")));
        }
        Ok(metadata)
    }

    async fn request_tokens(
        &self,
        provider: &Provider,
        metadata: &Metadata,
        grant: &CodeGrant,
    ) -> Result<Map<String, Value>, ApiError> {
        let mut form = vec![
            ("grant_type", "authorization_code"),
            ("code", grant.code.expose()),
            ("redirect_uri", &grant.redirect_uri),
            ("code_verifier", grant.verifier.expose()),
        ];
        let methods = metadata.token_endpoint_auth_methods_supported.as_ref();
        let takes_basic =
            methods.is_none_or(|all| all.iter().any(|it| it == "client_secret_basic"));
        let mut request = Request::get(&metadata.token_endpoint);
        match grant.client_secret.as_ref().map(|secret| secret.expose()) {
            Some(secret) if takes_basic => {
                let login = format!("{}:{}", encode(&provider.client_id), encode(secret));
                request.authorization = Some(format!("Basic {}", STANDARD.encode(login)));
            }
            secret => {
                form.push(("client_id", &provider.client_id));
                form.extend(secret.map(|secret| ("client_secret", secret)));
            }
        }
        let form = form.into_iter().map(|(name, value)| format!("{name}={}", encode(value)));
        request.form = Some(form.collect::<Vec<_>>().join("&"));
        self.fetcher(provider).json(request).await.map_err(|why| {
            // RFC 6749 §5.2.
            let is_unknown = why.contains("invalid_client")
                || why.contains("unauthorized_client")
                || why.contains("status 401");
            unusable(if is_unknown {
                format!("{why}: check the client id and secret")
            } else {
                why
            })
        })
    }

    async fn check(
        &self,
        provider: &Provider,
        metadata: &Metadata,
        (token, nonce): (&str, &str),
    ) -> Result<Map<String, Value>, ApiError> {
        let expected = Expected { issuer: &metadata.issuer, client_id: &provider.client_id, nonce };
        let keys = self.cached(&self.keys, provider, &metadata.jwks_uri, FRESH_FOR).await?;
        let mut result = id_token::check(token, &keys, &expected);
        // The provider may have rotated its keys, also under the same name or without any.
        if matches!(result, Err(TokenError::UnknownKey | TokenError::Signature)) {
            let age =
                self.keys.lock().await.as_ref().map_or(KEYS_AGAIN_AFTER, |it| it.at.elapsed());
            tokio::time::sleep(KEYS_AGAIN_AFTER.saturating_sub(age)).await;
            let keys =
                self.cached(&self.keys, provider, &metadata.jwks_uri, KEYS_AGAIN_AFTER).await?;
            result = id_token::check(token, &keys, &expected);
        }
        result.map_err(|why| {
            ApiError::Unauthenticated(format!("the provider's token is refused: {why}"))
        })
    }

    async fn claims(
        &self,
        provider: &Provider,
        grant: CodeGrant,
    ) -> Result<Map<String, Value>, ApiError> {
        let metadata = self.metadata(provider).await?;
        let tokens = self.request_tokens(provider, &metadata, &grant).await?;
        let token = |name: &str| tokens.get(name).and_then(Value::as_str);
        let id_token =
            token("id_token").ok_or_else(|| unusable("it has sent no ID token".into()))?;
        let mut claims = self.check(provider, &metadata, (id_token, &grant.nonce)).await?;
        let has = |name: &str| claims.contains_key(name);
        let has_groups = provider.group_claims.iter().any(|name| has(name));
        let has_all_groups = provider.group_claims.iter().all(|name| has(name));
        let is_whole = has_all_groups && has("email") && has("email_verified");
        let userinfo = metadata.userinfo_endpoint.as_ref().filter(|_| !is_whole);
        let Some((url, access_token)) = userinfo.zip(token("access_token")) else {
            return Ok(claims);
        };
        let request =
            Request { authorization: Some(format!("Bearer {access_token}")), ..Request::get(url) };
        // Without its answer the user would lose the rights of the groups that only it names. An
        // endpoint that refuses this client's tokens has never named any.
        let is_refusal = |why: &str| ["status 401", "status 403"].iter().any(|it| why.contains(it));
        let mut more: Map<String, Value> = match self.fetcher(provider).json(request).await {
            Ok(more) => more,
            Err(why) if has_groups && (has_all_groups || is_refusal(&why)) => return Ok(claims),
            Err(why) => return Err(unusable(why)),
        };
        if more.get("sub") != claims.get("sub") {
            return Err(ApiError::Unauthenticated(
                "the provider's userinfo is of another user".into(),
            ));
        }
        // An address and the word that it is verified must come from the same place.
        if claims.get("email").is_some_and(|address| more.get("email") != Some(address)) {
            more.remove("email_verified");
        }
        more.append(&mut claims);
        Ok(more)
    }
}

impl IdentityProvider for RelyingParty {
    fn authorization_endpoint<'a>(&'a self, provider: &'a Provider) -> Pending<'a, String> {
        Box::pin(async move { Ok(self.metadata(provider).await?.authorization_endpoint) })
    }

    fn redeem<'a>(
        &'a self,
        provider: &'a Provider,
        grant: CodeGrant,
    ) -> Pending<'a, Map<String, Value>> {
        Box::pin(self.claims(provider, grant))
    }
}
