//! Operations on how people log in: the public URL, the identity provider, and who must have a
//! second factor.

use integration::target::Kind;
use integration::url::Url;
use secrets::AAD_PROVIDER;
use store::access::{AccessCommand, GroupRule, LoginSettings, Provider, SecondFactorRule};

use crate::ApiError;
use crate::context::{RequestContext, checked_name};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::schema;
use crate::wire::{self, Empty};

const RULES: [(SecondFactorRule, &str); 3] = [
    (SecondFactorRule::Nobody, "nobody"),
    (SecondFactorRule::Administrators, "administrators"),
    (SecondFactorRule::Everybody, "everybody"),
];
const GROUP_RULES_MAX: usize = 200;
/// Maximum number of scopes, of claims and of domains.
const WORDS_MAX: usize = 32;
const TEXT_BYTES_MAX: usize = 32 << 10;
const GOOGLE: &str = "accounts.google.com";

/// Show the ways to log in.
#[endpoint(Public, AlwaysLocal, GET "/api/v1/login-options" {
    summary: "The ways to log in.",
})]
async fn get_login_options(cx: RequestContext) -> ApiResult<wire::LoginOptions> {
    let provider = cx.state.login_settings().and_then(|settings| settings.provider.as_ref());
    Ok(wire::LoginOptions {
        provider_name: provider.map(|provider| provider.name.clone()).unwrap_or_default(),
        sign_on_url: provider
            .map(|_| format!("{}/api/v1/sign-on", cx.public_url()))
            .unwrap_or_default(),
        can_mail: cx.need_mail().is_ok(),
    })
}

/// Show the settings of logins.
#[endpoint(AdminRead, Read, GET "/api/v1/login-settings" {
    summary: "The public URL, the identity provider, and who must have a second factor.",
})]
async fn get_login_settings(cx: RequestContext) -> ApiResult<wire::LoginSettings> {
    let LoginSettings { public_url, second_factor, provider } =
        cx.state.login_settings().cloned().unwrap_or_default();
    let rule = RULES.iter().find(|(rule, _)| *rule == second_factor);
    Ok(wire::LoginSettings {
        redirect_uri: if public_url.is_empty() { String::new() } else { cx.redirect_uri() },
        public_url,
        second_factor: rule.map(|(_, name)| (*name).to_owned()).unwrap_or_default(),
        provider: provider.map(|provider| cx.provider_to_wire(provider)),
    })
}

/// Replace the settings of logins. A new provider must answer.
#[endpoint(Admin, Write, PUT "/api/v1/login-settings" {
    summary: "Replace them.",
    body: schema::<wire::LoginSettings>,
    example: r#"{"publicUrl": "https://lora.example.org", "secondFactor": "nobody"}"#,
    parse: |params| Ok(Self(Box::new(params.whole()?))),
})]
async fn set_login_settings(
    cx: RequestContext,
    given: Box<wire::LoginSettings>,
) -> ApiResult<Empty> {
    let name = given.second_factor.trim().to_lowercase();
    let rule = RULES.iter().find(|(_, known)| name.is_empty() || *known == name);
    let why = "`nobody`, `administrators` or `everybody` is needed";
    let (second_factor, _) = *rule.ok_or_else(|| ApiError::invalid("secondFactor", why))?;
    let public_url = given.public_url.trim().trim_end_matches(['/', '#']).to_owned();
    if !public_url.is_empty() || given.provider.is_some() {
        plain_url("publicUrl", &public_url)?;
    }
    let old = cx.state.login_settings().and_then(|old| old.provider.as_ref());
    let provider = given.provider.map(|one| cx.provider_of_wire(one, old)).transpose()?;
    let is_new = |new: &&Provider| {
        old.is_none_or(|old| {
            (&old.issuer, &old.ca_certificate) != (&new.issuer, &new.ca_certificate)
        })
    };
    if let Some(provider) = provider.as_ref().filter(is_new) {
        let found = cx.process()?.identity_provider().authorization_endpoint(provider).await;
        found.map_err(|error| ApiError::invalid("issuer", error.to_string()))?;
    }
    let settings = LoginSettings { public_url, second_factor, provider };
    cx.commit([AccessCommand::SetLoginSettings(settings).into()]).await
}

/// Checks a URL that has neither a login nor a query.
fn plain_url(field: &str, text: &str) -> ApiResult<()> {
    let is_plain = !text.contains(['?', '#', '@', '"', '<', '>']) && text.is_ascii();
    let why = "an address like https://lora.example.org is needed";
    let url = Url::parse(Kind::Http, text).ok().filter(|_| is_plain);
    url.map(drop).ok_or_else(|| ApiError::invalid(field, why))
}

/// Takes words as a list, or with spaces and commas between them.
fn words(field: &str, given: &[String], default: &[&str]) -> ApiResult<Vec<String>> {
    let all = given.iter().flat_map(|text| text.split([' ', ','])).filter(|word| !word.is_empty());
    let all: Vec<_> = all.map(|word| checked_name(field, word)).collect::<ApiResult<_>>()?;
    match all.len() {
        0 => Ok(default.iter().map(|word| (*word).to_owned()).collect()),
        1..=WORDS_MAX => Ok(all),
        _ => Err(ApiError::invalid(field, format!("at most {WORDS_MAX}"))),
    }
}

impl RequestContext {
    pub(super) fn redirect_uri(&self) -> String {
        format!("{}/api/v1/sign-on/callback", self.public_url())
    }

    fn provider_of_wire(
        &self,
        given: wire::Provider,
        old: Option<&Provider>,
    ) -> ApiResult<Provider> {
        let issuer = given.issuer.trim().trim_end_matches(".well-known/openid-configuration");
        plain_url("issuer", issuer)?;
        let secret = given.client_secret.as_deref().map(str::trim);
        if given.ca_certificate.len() + secret.map_or(0, str::len) > TEXT_BYTES_MAX {
            return Err(ApiError::invalid(
                "caCertificate",
                "at most 32 KiB, with the client secret",
            ));
        }
        if given.rules.len() > GROUP_RULES_MAX {
            return Err(ApiError::invalid("rules", format!("at most {GROUP_RULES_MAX}")));
        }
        let hosted_domains = words("hostedDomains", &given.hosted_domains, &[])?;
        let is_for_all = given.rules.iter().any(|rule| rule.group.trim() == "*");
        if is_for_all && issuer.contains(GOOGLE) && hosted_domains.is_empty() {
            let why = "with the group *, every Google account could log in: name your domain";
            return Err(ApiError::invalid("hostedDomains", why));
        }
        let seal =
            |secret: &str| self.vault.seal(AAD_PROVIDER, self.random_bytes(), secret.as_bytes());
        Ok(Provider {
            name: checked_name("name", &given.name)?,
            issuer: issuer.to_owned(),
            client_id: checked_name("clientId", &given.client_id)?,
            client_secret: match secret {
                Some(secret) => (!secret.is_empty()).then(|| seal(secret)),
                // Another issuer must not be sent the secret of this one.
                None => {
                    old.filter(|old| old.issuer == issuer).and_then(|old| old.client_secret.clone())
                }
            },
            scopes: words("scopes", &given.scopes, &["email", "profile"])?,
            group_claims: words("groupClaims", &given.group_claims, &["groups", "roles"])?,
            hosted_domains,
            ca_certificate: given.ca_certificate,
            rules: given
                .rules
                .iter()
                .map(|rule| self.rule_of_wire(rule))
                .collect::<ApiResult<_>>()?,
        })
    }

    fn rule_of_wire(&self, given: &wire::GroupRule) -> ApiResult<GroupRule> {
        let tenant = match given.tenant_id.trim() {
            "" if given.roles.is_admin => None,
            "" => return Err(ApiError::invalid("rules", "a rule needs a tenant, or isAdmin")),
            text => Some(self.tenant(text)?.id),
        };
        let roles = tenant.map(|id| self.roles_of_wire(id, &given.roles)).transpose()?;
        Ok(GroupRule { group: checked_name("group", &given.group)?, tenant: tenant.zip(roles) })
    }

    /// Leaves out the secret, and the rules of tenants that have been deleted.
    fn provider_to_wire(&self, provider: Provider) -> wire::Provider {
        let rule = |GroupRule { group, tenant }| {
            let Some((id, rights)) = tenant else {
                let roles = wire::Roles { is_admin: true, ..wire::Roles::default() };
                return Some(wire::GroupRule { group, tenant_id: String::new(), roles });
            };
            let (tenant_id, roles) =
                (self.state.tenant(id)?.id.to_string(), self.roles_to_wire(&rights));
            Some(wire::GroupRule { group, tenant_id, roles })
        };
        wire::Provider {
            name: provider.name,
            issuer: provider.issuer,
            client_id: provider.client_id,
            client_secret: None,
            scopes: provider.scopes,
            group_claims: provider.group_claims,
            hosted_domains: provider.hosted_domains,
            ca_certificate: provider.ca_certificate,
            rules: provider.rules.into_iter().filter_map(rule).collect(),
        }
    }
}
