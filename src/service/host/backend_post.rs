//! Makes one call to a join server or to a roaming partner, and limits its time.

use backend_interfaces::HttpAnswer;
use integration::backend_post::{CALL_TIMEOUT, Post};

use crate::env::runtime::{AsyncRuntime as _, Runtime};
use crate::env::world::World;

/// Errors: why no response has come. The call is not repeated, because it may have arrived.
pub(crate) async fn post(world: &dyn World, post: Post) -> Result<HttpAnswer, String> {
    let response = Runtime::timeout(CALL_TIMEOUT, world.post_message(post)).await;
    response.unwrap_or_else(|_| Err(format!("no response within {} s", CALL_TIMEOUT.as_secs())))
}
