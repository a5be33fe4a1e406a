//! Lets a monitor read `/api/servers` with a name and a password.
//!
//! No other route takes such a login. A browser repeats it unasked, also in requests that another
//! site has caused, so it must not allow a change.
//!
//! Sources: RFC 7617, and `src/lorawan_admin.erl` in the gotthardp/lorawan-server repository.

use api::http::{ResponseFormat, Route};
use api::{ApiError, Credentials};
use axum::body::Body;
use axum::http::{HeaderValue, Response, StatusCode, header};

const CHALLENGE: &str = r#"Basic realm="Tern", charset="UTF-8""#;

pub(super) fn is_taken_by(route: &Route) -> bool {
    route.form == ResponseFormat::Servers
}

/// * `encoded`: what follows `Basic` in the header.
pub(super) fn credentials(encoded: &str) -> Result<Credentials, ApiError> {
    let Some((name, password)) = secrets::basic_login(encoded) else {
        let why = "a Basic login is NAME:PASSWORD in UTF-8 and base64";
        return Err(ApiError::Unauthenticated(why.to_owned()));
    };
    Ok(Credentials::Password { name, password })
}

/// Offers the login in a refusal. Some clients, like wget, send it only then.
pub(super) fn offer(route: &Route, response: &mut Response<Body>) {
    if is_taken_by(route) && response.status() == StatusCode::UNAUTHORIZED {
        let headers = response.headers_mut();
        headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static(CHALLENGE));
        headers.append(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    }
}
