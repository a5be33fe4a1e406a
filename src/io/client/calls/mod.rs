//! Says for each endpoint that a command calls where its arguments go: into path, query or body.

use api::http::HttpMethod;

use crate::Request;

/// Implements [`crate::Call`]. Each line has a pattern for an endpoint, and its [`Request`].
macro_rules! calls {
    ($($name:ident $fields:tt => $request:expr;)*) => {
        $(impl crate::Call for api::ops::$name {
            fn request(&self) -> crate::Request {
                let Self $fields = self;
                $request
            }
        })*
    };
}

mod access;
mod cluster;
mod devices;
mod downlinks;
mod events;
mod registry;

fn request() -> Request {
    Request::default()
}

/// Returns a request to the route that takes back what the endpoint's first route does.
fn undo() -> Request {
    request().by(|route| route.verb == HttpMethod::Delete)
}
