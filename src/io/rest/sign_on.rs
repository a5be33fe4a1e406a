//! Answers a browser on its way to an identity provider and back.
//!
//! The way back ends with a page, and not with a redirect. A browser withholds the `Strict` cookie
//! of a login from all redirects that began at another site.

use std::sync::Arc;

use api::wire::SignOnEnd;
use api::{ApiError, Outcome};
use axum::body::Body;
use axum::http::{HeaderValue, Response, StatusCode, header};

use super::handler::{ApiRequest, App, CALL_TIME_MAX};
use super::response::with_type;
use super::{cookie, stale};

const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'";
const STYLE: &str = "html{color-scheme:light dark;font:16px/1.5 system-ui,sans-serif}\
    main{max-width:36rem;margin:15vh auto;padding:0 1rem}\
    code{display:block;overflow-wrap:anywhere;user-select:all;border:1px solid;padding:.75rem}";

pub(super) async fn respond(app: &Arc<App>, request: ApiRequest) -> Response<Body> {
    // The web page lies two or three folders above these routes, also behind a proxy with a prefix.
    let is_way_back = matches!(request.operation, api::Operation::FinishSignOn(_));
    let root = if is_way_back { "../../../" } else { "../../" };
    let call = stale::call(app, request.credentials, request.operation);
    let result = tokio::time::timeout(CALL_TIME_MAX, call).await;
    let mut response = match result.map_or(Err(ApiError::UnknownOutcome), |(result, _)| result) {
        Ok(Outcome::SignOnStart(start)) => {
            let Ok(location) = HeaderValue::try_from(start.location) else {
                return failure(
                    &ApiError::Conflict("the provider's address is no URL".into()),
                    root,
                );
            };
            let mut response = with_type(StatusCode::SEE_OTHER, "text/plain", Body::empty());
            response.headers_mut().insert(header::LOCATION, location);
            cookie::set_flow(&mut response, &start.flow);
            return response;
        }
        Ok(Outcome::SignOnEnd(SignOnEnd { login: Some(login), location, .. })) => {
            let location = escaped(&location);
            let head = format!(r#"<meta http-equiv="refresh" content="0; url={location}">"#);
            let body = format!(r#"<p><a href="{location}">Go on</a></p>"#);
            let mut response = page(StatusCode::OK, "You are logged in", &head, &body);
            request.cookies.add(&mut response, &login);
            response
        }
        Ok(Outcome::SignOnEnd(SignOnEnd { code, .. })) => {
            let body = format!(
                "<p>Paste it where you have typed the command. Give it to nobody else: \
                 it logs that terminal in as you.</p><code>{}</code>",
                escaped(&code)
            );
            page(StatusCode::OK, "The code for your terminal", "", &body)
        }
        Ok(_) => failure(&ApiError::Unimplemented("only a login has this form".into()), root),
        Err(error) => {
            app.refuse(error.reason());
            return failure(&error, root);
        }
    };
    cookie::set_flow(&mut response, "");
    response
}

fn failure(error: &ApiError, root: &str) -> Response<Body> {
    let status = StatusCode::from_u16(error.http_status()).unwrap_or(StatusCode::BAD_REQUEST);
    let why = escaped(&reports::alert_text::one_line(&error.to_string()));
    let body = format!(r#"<p>The reason: {why}.</p><p><a href="{root}">Back to Tern</a></p>"#);
    page(status, "This login has not worked", "", &body)
}

fn page(status: StatusCode, title: &str, head: &str, body: &str) -> Response<Body> {
    let html = format!(
        r#"<!doctype html><html lang="en"><meta charset="utf-8">
<meta name="viewport" content="width=device-width">{head}<title>{title}</title>
<style>{STYLE}</style><main><h1>{title}</h1>{body}</main></html>"#
    );
    let mut response = with_type(status, "text/html; charset=utf-8", Body::from(html));
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    // The address of this page has the authorization code.
    headers.insert(header::REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    response
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
