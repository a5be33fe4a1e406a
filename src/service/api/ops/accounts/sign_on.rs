//! Operations of single sign-on: the authorization code flow of OpenID Connect, with PKCE.
//!
//! A node keeps nothing about a flow. State, nonce and verifier travel in a sealed cookie, so the
//! browser may come back to any node. A terminal begins a flow with a challenge of its own. The
//! browser then shows a code, which is a login only together with that terminal's verifier.
//!
//! Sources: OpenID Connect Core 1.0 §3.1; RFC 7636; RFC 9700 §4.7.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use clock::{Duration, WallTime};
use integration::url::encode;
use secrets::{AAD_PROVIDER, Secret};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use store::access::{AccessCommand, Provider, ProviderUser};
use store::model::User;
use store::{Command, Id};

use crate::auth::digest;
use crate::context::{RequestContext, text_of_secret};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::{ResponseFormat, schema};
use crate::{ApiError, CodeGrant, wire};

/// How long a person may take at the provider.
pub const FLOW_LIFETIME: Duration = Duration::from_secs(600);
/// How long the code for a terminal holds.
const CODE_LIFETIME: Duration = Duration::from_secs(300);
/// A longer place on the page would not fit the cookie.
const PLACE_BYTES_MAX: usize = 500;

/// What the way back from the provider needs.
#[derive(Serialize, Deserialize)]
struct Flow {
    state: String,
    nonce: String,
    verifier: String,
    /// Where on the page the person was, like `#/devices`.
    place: String,
    /// The challenge of a terminal; empty for a login of the browser.
    challenge: String,
}

/// Begin a login at the identity provider, for a place on the page or for a terminal's challenge.
#[endpoint(Public, Local, GET "/api/v1/sign-on" {
    summary: "Send a browser to the identity provider.",
    query: &["place", "challenge"],
    form: ResponseFormat::ToProvider,
    parse: |params| Ok(Self(params.text("place"), params.text("challenge"))),
})]
async fn begin_sign_on(
    cx: RequestContext,
    place: String,
    challenge: String,
) -> ApiResult<wire::SignOnStart> {
    let provider = cx.provider()?;
    if !challenge.is_empty() && challenge.len() != challenge_of("").len() {
        return Err(ApiError::invalid("challenge", "a SHA-256 in base64url is needed"));
    }
    let endpoint = cx.process()?.identity_provider().authorization_endpoint(provider).await?;
    let is_place = place.starts_with("#/") && place.len() <= PLACE_BYTES_MAX;
    let [state, nonce, verifier] = [(); 3].map(|()| text_of_secret("", cx.random_bytes()));
    let query = [
        ("response_type", "code"),
        ("client_id", &provider.client_id),
        ("redirect_uri", &cx.redirect_uri()),
        ("scope", &format!("openid {}", provider.scopes.join(" "))),
        ("state", &state),
        ("nonce", &nonce),
        ("code_challenge", &challenge_of(&verifier)),
        ("code_challenge_method", "S256"),
    ]
    .map(|(name, value)| format!("{name}={}", encode(value)));
    let mark = if endpoint.contains('?') { '&' } else { '?' };
    let place = if is_place { place } else { String::new() };
    let flow = cx.seal("flow", FLOW_LIFETIME, &Flow { state, nonce, verifier, place, challenge });
    Ok(wire::SignOnStart { location: format!("{endpoint}{mark}{}", query.join("&")), flow })
}

/// End a login at the identity provider.
#[derive(Clone, Debug)]
pub struct FinishSignOn {
    /// The authorization code.
    pub code: Secret,
    /// The state that the provider has sent back.
    pub state: String,
    /// The provider's error with its description, if it has sent one.
    pub error: String,
    /// The content of the flow's cookie. The HTTP server sets it.
    pub flow: Secret,
}

#[endpoint(Public, Write, GET "/api/v1/sign-on/callback" {
    summary: "Where the provider sends the browser back to.",
    query: &["code", "state", "error", "errorDescription"],
    form: ResponseFormat::FromProvider,
    parse: |params| {
        let error = format!("{} {}", params.text("error"), params.text("errorDescription"));
        let (code, flow) = (Secret::new(params.text("code")), Secret::new(String::new()));
        Ok(Self { code, state: params.text("state"), error: error.trim().to_owned(), flow })
    },
})]
async fn finish_sign_on(cx: RequestContext, call: FinishSignOn) -> ApiResult<wire::SignOnEnd> {
    cx.take_anonymous_turn()?;
    let provider = cx.provider()?;
    let flow = cx.open::<Flow>("flow", call.flow.expose()).filter(|flow| flow.state == call.state);
    let why = "this login was not begun in this browser, is over already, or has taken too long";
    let flow = flow.ok_or_else(|| ApiError::Unauthenticated(why.to_owned()))?;
    if !call.error.is_empty() {
        let error: String = call.error.chars().take(300).collect();
        return Err(ApiError::Unauthenticated(format!("the provider says: {error}")));
    }
    let secret = provider.client_secret.as_ref().and_then(|it| cx.vault.open(AAD_PROVIDER, it));
    let grant = CodeGrant {
        code: call.code,
        verifier: Secret::new(flow.verifier),
        redirect_uri: cx.redirect_uri(),
        nonce: flow.nonce,
        client_secret: secret.map(|it| Secret::new(String::from_utf8_lossy(&it).into_owned())),
    };
    let claims = cx.process()?.identity_provider().redeem(provider, grant).await?;
    let user = cx.put_provider_user(cx.provider_user(provider, &claims)?).await?;
    let location = format!("{}/{}", cx.public_url(), flow.place);
    if flow.challenge.is_empty() {
        let login = Some(cx.begin_login(&user, None).await?);
        return Ok(wire::SignOnEnd { login, code: String::new(), location });
    }
    // The login is recorded when the terminal has redeemed the code.
    cx.trail.set_recorded(true);
    let content = (user.id.to_string(), user.generation, flow.challenge);
    Ok(wire::SignOnEnd { login: None, code: cx.seal("code", CODE_LIFETIME, &content), location })
}

/// Get the login that a terminal has begun in a browser.
#[endpoint(Public, Read, POST "/api/v1/sign-on/token" {
    summary: "Turn the code that the browser shows into a token.",
    body: schema::<wire::SignOnCode>,
    example: r#"{"code": "c2VhbGVk", "verifier": "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk"}"#,
    parse: |params| Ok(Self(params.whole()?)),
})]
async fn redeem_sign_on(
    cx: RequestContext,
    given: wire::SignOnCode,
) -> ApiResult<wire::LoginToken> {
    // A terminal wraps a long code.
    let code: String = given.code.split_whitespace().collect();
    let user =
        cx.open("code", &code).and_then(|(id, generation, challenge): (String, u32, String)| {
            let user = cx.state.user(id.parse::<Id>().ok()?)?;
            (user.generation == generation && challenge == challenge_of(&given.verifier))
                .then_some(user)
        });
    let why = "wrong code: it is not whole, is for another terminal, or is older than five minutes";
    cx.begin_login(user.ok_or_else(|| ApiError::Unauthenticated(why.to_owned()))?, None).await
}

/// Returns the challenge of a verifier (RFC 7636 §4.2).
pub fn challenge_of(verifier: &str) -> String {
    URL_SAFE_NO_PAD.encode(digest(verifier.as_bytes()))
}

impl RequestContext {
    fn provider(&self) -> ApiResult<&Provider> {
        let provider = self.state.login_settings().and_then(|settings| settings.provider.as_ref());
        provider.ok_or_else(|| ApiError::NotFound("this server has no identity provider".into()))
    }

    fn seal(&self, purpose: &str, lifetime: Duration, content: &impl Serialize) -> String {
        let json = serde_json::json!([self.now.wall.saturating_add(lifetime), content]);
        self.vault.seal_token(purpose, self.random_bytes(), json.to_string().as_bytes())
    }

    fn open<T: DeserializeOwned>(&self, purpose: &str, token: &str) -> Option<T> {
        let json = self.vault.open_token(purpose, token)?;
        let (ends, content): (WallTime, T) = serde_json::from_slice(&json).ok()?;
        (ends > self.now.wall).then_some(content)
    }

    /// Commits what has changed about a user, and returns the user as it is then.
    async fn put_provider_user(&self, new: ProviderUser) -> ApiResult<User> {
        let (id, old) = (new.id, self.state.user(new.id));
        // Each role has a command of its own, so that the audit log of its tenant shows it.
        let role = |(tenant_id, rights)| Command::SetTenantUser { tenant_id, user_id: id, rights };
        let mut commands: Vec<_> =
            self.state.rights_changed_by(&new).into_iter().map(role).collect();
        let name = old.map_or(&new.email, |old| &old.email).clone();
        match old.filter(|old| old.identity().is_some()) {
            Some(old) if old.is_admin != new.is_admin => {
                commands.push(AccessCommand::PutProviderUser(new).into());
            }
            Some(old) if commands.is_empty() => return Ok(old.clone()),
            Some(_) => {}
            None => {
                let without_roles = ProviderUser { tenants: Vec::new(), ..new };
                commands.insert(0, AccessCommand::PutProviderUser(without_roles).into());
            }
        }
        self.trail.acts_as(id, &name);
        self.commit(commands).await?;
        let user = self.backend.with_node(move |node, _| node.state().user(id).cloned()).await?;
        user.ok_or_else(|| ApiError::Conflict("this user has just been deleted".to_owned()))
    }
}
