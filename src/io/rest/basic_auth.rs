//! Lets a monitor read `/api/servers` with a name and a password.
//!
//! No other route takes such a login. A browser repeats it unasked, also in requests that another
//! site has caused, so it must not allow a change.
//!
//! Sources: RFC 7617, and `src/lorawan_admin.erl` in the gotthardp/lorawan-server repository.

use std::net::{IpAddr, Ipv6Addr};

use api::http::{ResponseFormat, Route};
use api::{ApiError, Credentials};
use axum::body::Body;
use axum::http::{HeaderValue, Response, StatusCode, header};

use super::handler::Origin;

const CHALLENGE: &str = r#"Basic realm="Tern", charset="UTF-8""#;

pub(super) fn is_taken_by(route: &Route) -> bool {
    route.form == ResponseFormat::Servers
}

/// * `encoded`: what follows `Basic` in the header.
pub(super) fn credentials(encoded: &str, origin: Option<Origin>) -> Result<Credentials, ApiError> {
    let Some((name, password)) = secrets::basic_login(encoded) else {
        let why = "a Basic login is NAME:PASSWORD in UTF-8 and base64";
        return Err(ApiError::Unauthenticated(why.to_owned()));
    };
    let from = match origin {
        Some(Origin::Network(from)) => from,
        Some(Origin::Socket) | None => IpAddr::V6(Ipv6Addr::UNSPECIFIED),
    };
    Ok(Credentials::Password { name, password, from })
}

/// Offers the login in a refusal. Some clients, like wget, send it only then.
pub(super) fn offer(route: &Route, response: &mut Response<Body>) {
    if is_taken_by(route) && response.status() == StatusCode::UNAUTHORIZED {
        let headers = response.headers_mut();
        headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static(CHALLENGE));
        headers.append(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    }
}
