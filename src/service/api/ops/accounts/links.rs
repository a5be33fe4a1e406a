//! Makes the links of invitations and of new passwords, and mails them.
//!
//! A link has its token behind `#`, so that no proxy and no log sees it.

use clock::Duration;
use node::alerts::Notification;
use reports::alert_text::one_line;
use store::alerts::AlertChannel;

use crate::context::RequestContext;
use crate::endpoint::ApiResult;
use crate::ops::monitoring::recipients::is_address;
use crate::rate_limits::Limit;
use crate::{ApiError, Pending};

/// How long a link holds that an administrator has made.
pub(super) const LINK_LIFETIME: Duration = Duration::from_hours(7 * 24);
/// So many calls in a minute are served for one address. All users of a proxy share one.
const ANONYMOUS_CALLS_MAX: u32 = 120;

impl RequestContext {
    pub(super) fn public_url(&self) -> &str {
        self.state.login_settings().map_or("", |settings| &settings.public_url)
    }

    pub(super) fn link(&self, page: &str, token: &str) -> String {
        let slash = if self.public_url().is_empty() { "" } else { "/" };
        format!("{}{slash}#/{page}/{token}", self.public_url())
    }

    /// Errors: why this node cannot mail a link.
    pub(super) fn need_mail(&self) -> ApiResult<()> {
        let settings = self.backend.outbound().ok().and_then(|outbound| outbound.alert_settings());
        let why = if !settings.is_some_and(|settings| settings.mails_tenants) {
            "this node sends no mail to users: see its settings alerts.mail.*"
        } else if self.public_url().is_empty() {
            "a link in a mail needs the public URL: tern login-settings set --public-url URL"
        } else {
            return Ok(());
        };
        Err(ApiError::Conflict(why.to_owned()))
    }

    /// Begins to send a mail. It goes out also if nobody waits for the result.
    pub(super) fn mail(&self, to: &str, subject: &str, text: String) -> ApiResult<Pending<'_, ()>> {
        self.need_mail()?;
        if !is_address(to) {
            return Err(ApiError::invalid(
                "email",
                "a mail needs an address like anna@example.org",
            ));
        }
        let cluster = self.state.cluster().map_or("tern", |cluster| &cluster.name);
        let notification = Notification {
            id: format!("link.{}", self.new_id()),
            subject: one_line(&format!("[{cluster}] {subject}")),
            text,
            alerts: Vec::new(),
            omitted: 0,
            to: vec![to.to_owned()],
        };
        let sent = self.backend.outbound()?.notify(AlertChannel::Mail, notification);
        let failed = |why| ApiError::Conflict(format!("the mail was not sent: {why}"));
        Ok(Box::pin(async move { sent.await?.map_err(failed) }))
    }

    /// Limits the work that a caller causes who is not logged in.
    pub(super) fn take_anonymous_turn(&self) -> ApiResult<()> {
        let Some(address) = self.client_ip else { return Ok(()) };
        let (limit, key) = (Limit::AnonymousCalls, address.to_string());
        let turn =
            self.memory.rate_limits().take(limit, &key, ANONYMOUS_CALLS_MAX, self.now.instant);
        turn.map_err(|wait| ApiError::Throttled("too many calls from this address".into(), wait))
    }
}
