//! Makes one call to a join server, and limits its time.

use backend_interfaces::HttpAnswer;
use integration::join_server::CALL_TIMEOUT;
use integration::target::Target;

use crate::env::runtime::AsyncRuntime;
use crate::env::world::World;

/// Errors: why no response has come. The call is not repeated, because it may have arrived.
pub(crate) async fn ask<W: World>(
    world: &W,
    target: &Target,
    body: Vec<u8>,
) -> Result<HttpAnswer, String> {
    let response = W::Runtime::timeout(CALL_TIMEOUT, world.ask_join_server(target, body)).await;
    response.unwrap_or_else(|_| Err(format!("no response within {} s", CALL_TIMEOUT.as_secs())))
}
