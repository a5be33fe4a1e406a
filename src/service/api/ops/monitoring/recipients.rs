//! Operations on the e-mail addresses that get a tenant's alerts.

use clock::Duration;
use node::alerts::Notification;
use schemars::JsonSchema;
use serde::Deserialize;
use store::alert_recipients::{RECIPIENTS_MAX, TenantDelivery};
use store::alerts::AlertChannel;
use store::{Command, Id};

use super::alert_lists::view_of;
use crate::ApiError;
use crate::context::{RequestContext, denied};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::schema;
use crate::wire::{self, Empty};

/// RFC 5321 §4.5.3.1.3, without the angle brackets.
const ADDRESS_BYTES_MAX: usize = 254;
/// A tenant must not be able to flood an address through the operator's mail server.
const TEST_EVERY: Duration = Duration::from_secs(60);

/// Show who gets the alerts of a tenant, by its id or name.
#[endpoint(PerObject, Read, GET "/api/v1/tenants/{id}/alert-recipients" {
    summary: "Who gets the tenant's alerts by e-mail, and what waits.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn get_alert_recipients(cx: RequestContext, id: String) -> ApiResult<wire::AlertRecipients> {
    Ok(describe(&cx, cx.tenant(&id)?.id))
}

/// Replace the recipients of a tenant, by its id or name.
#[endpoint(PerObject, Write, PUT "/api/v1/tenants/{id}/alert-recipients" {
    summary: "Replace the recipients of the tenant's alerts.",
    body: schema::<RecipientsRequest>,
    example: r#"{"addresses": ["farm@example.org"]}"#,
    parse: |params| Ok(Self(params.path("id"), params.whole::<RecipientsRequest>()?.addresses)),
})]
async fn set_alert_recipients(
    cx: RequestContext,
    id: String,
    texts: Vec<String>,
) -> ApiResult<Empty> {
    let tenant = tenant_to_change(&cx, &id)?;
    let addresses = parse(&texts).map_err(|why| ApiError::invalid("addresses", why))?;
    cx.commit([Command::SetAlertRecipients(tenant, addresses)]).await
}

/// Send a test from this node to the recipients of a tenant, by its id or name.
#[endpoint(PerObject, Local, POST "/api/v1/tenants/{id}/alert-recipients/test" {
    summary: "Send them a test, at most once a minute; 200 also if it fails.",
    body: schema::<Empty>,
    example: "{}",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn test_alert_recipients(cx: RequestContext, id: String) -> ApiResult<wire::AlertRecipients> {
    let tenant = tenant_to_change(&cx, &id)?;
    let report = describe(&cx, tenant);
    if report.addresses.is_empty() {
        return Err(ApiError::Conflict("this tenant has no recipients".to_owned()));
    }
    if !report.has_mail_server {
        let why = "this node sends no mail to tenants: see its settings alerts.mail.*";
        return Err(ApiError::Conflict(why.to_owned()));
    }
    take_test_turn(&cx, tenant)?;
    let test = Notification::test(&view_of(&cx).await?);
    let test = Notification { to: report.addresses.clone(), ..test };
    let result = cx.backend.outbound()?.notify(AlertChannel::Mail, test).await?;
    let sent_at = result.is_ok().then_some(cx.now.wall);
    Ok(wire::AlertRecipients { sent_at, error: result.err().unwrap_or_default(), ..report })
}

/// The recipients of a tenant's alerts.
#[derive(Debug, Deserialize, JsonSchema)]
struct RecipientsRequest {
    /// Up to ten e-mail addresses. With none, the tenant gets no mail.
    addresses: Vec<String>,
}

fn tenant_to_change(cx: &RequestContext, id: &str) -> ApiResult<Id> {
    let tenant = cx.tenant(id)?.id;
    if cx.rights(tenant).admin { Ok(tenant) } else { Err(denied("a tenant administrator")) }
}

fn take_test_turn(cx: &RequestContext, tenant: Id) -> ApiResult<()> {
    let (mut tests, now) = (cx.memory.tenant_tests(), cx.now.instant);
    tests.retain(|_, at| now.since(*at) < TEST_EVERY);
    if tests.contains_key(&tenant) {
        return Err(ApiError::ResourceExhausted("a test was just sent: wait a minute".to_owned()));
    }
    tests.insert(tenant, now);
    Ok(())
}

fn describe(cx: &RequestContext, tenant: Id) -> wire::AlertRecipients {
    let settings = cx.backend.outbound().ok().and_then(|outbound| outbound.alert_settings());
    let TenantDelivery { delivery, waiting } = cx.state.tenant_delivery(tenant);
    wire::AlertRecipients {
        addresses: cx.state.alert_recipients(tenant).to_vec(),
        has_mail_server: settings.is_some_and(|settings| settings.mails_tenants),
        waiting: u32::try_from(waiting).unwrap_or(u32::MAX),
        sent_at: delivery.sent_at,
        error: delivery.error,
    }
}

/// A text may have several addresses, also as mail programs copy them: `Farm <a@example.org>; …`.
fn parse(texts: &[String]) -> Result<Vec<String>, String> {
    let mut addresses: Vec<String> = Vec::new();
    for item in texts.iter().flat_map(|text| text.split([',', ';', '\n'])) {
        let inner = item.trim().strip_suffix('>').and_then(|rest| rest.rsplit_once('<'));
        for word in inner.map_or(item, |(_, address)| address).split_whitespace() {
            let address = word.trim_start_matches("mailto:");
            if !is_address(address) {
                let shown: String = address.chars().take(64).collect();
                return Err(format!("`{shown}` is not an address like ops@example.org"));
            }
            if !addresses.iter().any(|known| known.eq_ignore_ascii_case(address)) {
                addresses.push(address.to_owned());
            }
            if addresses.len() > RECIPIENTS_MAX {
                return Err(format!("at most {RECIPIENTS_MAX}: use a mailing list for more"));
            }
        }
    }
    Ok(addresses)
}

/// The dot-atom form of RFC 5322 §3.4.1, with letters of any script.
pub(crate) fn is_address(text: &str) -> bool {
    let is_atoms = |text: &str, signs: &str| {
        let fits = |letter: char| letter.is_alphanumeric() || signs.contains(letter);
        text.split('.').all(|atom| !atom.is_empty() && atom.chars().all(fits))
    };
    text.len() <= ADDRESS_BYTES_MAX
        && text.split_once('@').is_some_and(|(local, domain)| {
            is_atoms(local, "!#$%&'*+-/=?^_`{|}~") && is_atoms(domain, "-")
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_as_people_paste_them() {
        let read = |text: &str| parse(&[text.to_owned()]);
        let both = Ok(vec!["a@example.org".to_owned(), "b+c@example.org".to_owned()]);
        assert_eq!(read("The farm <a@example.org>; b+c@example.org\r\nA@example.org,"), both);
        assert_eq!(read("mailto:a@example.org b+c@example.org"), both);
        for wrong in ["a", "a@", "a@b@c", "a..b@c", "a@b\u{202E}c", "Bcc:a@b"] {
            assert!(read(wrong).is_err(), "{wrong}");
        }
    }
}
