//! The settings of the web page.

use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::{Access, Endpoint, Handled, Kind};
use crate::http::{Binding, ResponseFormat, get};
use crate::wire::Empty;

/// Show the settings of the web page. The HTTP server responds without calling the node, so the
/// page also opens on a node that waits for its cluster.
#[derive(Clone, Debug)]
pub struct GetWebSettings;

impl Endpoint for GetWebSettings {
    type Response = Empty;
    const KIND: Kind = Kind::AlwaysLocal;
    const ACCESS: Access = Access::Public;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            get("/api/v1/web", "The settings of the web page.", |_| Ok(Self))
                .form(ResponseFormat::WebSettings),
        ]
    }

    async fn handle(_: RequestContext, _: Self) -> Handled<Self> {
        Err(ApiError::Unimplemented("only the HTTP server has these settings".to_owned()))
    }
}
