//! The settings of the web page.

use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::{ApiResult, endpoint};
use crate::http::ResponseFormat;
use crate::wire::Empty;

/// Show the settings of the web page. The HTTP server responds without calling the node, so the
/// page also opens on a node that waits for its cluster.
#[endpoint(Public, AlwaysLocal, GET "/api/v1/web" {
    summary: "The settings of the web page.",
    form: ResponseFormat::WebSettings,
})]
async fn get_web_settings(_: RequestContext) -> ApiResult<Empty> {
    Err(ApiError::Unimplemented("only the HTTP server has these settings".to_owned()))
}
