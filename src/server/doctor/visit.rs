//! Goes the way of a node to one address: resolves the name, connects, and greets.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use host::kin::{self, Greeted, Rebuff};
use host::peer::CookieKey;
use host::world::World as _;
use tokio::time::timeout;

use crate::world::RealWorld;

/// Time limit for each step. A node gives up after about the same time.
pub(super) const STEP_MAX: Duration = Duration::from_secs(3);
/// Maximum number of IP addresses of one name that are tried.
const PLACES_MAX: usize = 8;

/// How far a visit has come, from the least to the most.
#[derive(Debug)]
pub(super) enum Outcome {
    /// The name has no address, for this reason.
    Unresolved(String),
    /// The connection got no answer; with the error of the network, if there was one.
    Silent(Option<String>),
    /// The machine says that nothing listens at the port.
    Refused,
    /// The port is open. Without a cookie, nothing more can be learnt.
    Open,
    Rebuffed(Rebuff),
    Greeted(Greeted),
}

impl Outcome {
    const fn rank(&self) -> u8 {
        match self {
            Self::Unresolved(_) => 0,
            Self::Silent(_) => 1,
            Self::Refused => 2,
            Self::Open | Self::Rebuffed(_) => 3,
            Self::Greeted(_) => 4,
        }
    }
}

/// Returns the IP addresses of `host:port`, at least one.
///
/// * Errors: the reason why there is none.
pub(super) async fn resolve(world: &RealWorld, address: &str) -> Result<Vec<SocketAddr>, String> {
    match timeout(STEP_MAX, world.resolve(address)).await {
        Ok(Ok(places)) if places.is_empty() => {
            Err("it has no address of the IP version in node.proto_dist".to_owned())
        }
        Ok(Ok(places)) => Ok(places.into_iter().take(PLACES_MAX).collect()),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err("the name server does not answer in time".to_owned()),
    }
}

/// Visits all IP addresses of `address`, and returns the best outcome, because one is enough for a
/// node.
pub(super) async fn visit(world: &RealWorld, address: &str, cookie: Option<&CookieKey>) -> Outcome {
    let places = match resolve(world, address).await {
        Ok(places) => places,
        Err(why) => return Outcome::Unresolved(why),
    };
    let all = join_all(places.into_iter().map(|place| knock(world, place, cookie))).await;
    all.into_iter().max_by_key(Outcome::rank).unwrap_or(Outcome::Silent(None))
}

async fn knock(world: &RealWorld, place: SocketAddr, cookie: Option<&CookieKey>) -> Outcome {
    let stream = match timeout(STEP_MAX, world.connect(place)).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => return Outcome::Refused,
        Ok(Err(error)) => return Outcome::Silent(Some(error.to_string())),
        Err(_) => return Outcome::Silent(None),
    };
    let Some(cookie) = cookie else { return Outcome::Open };
    match timeout(STEP_MAX, kin::greet(world, cookie, stream)).await {
        Ok(Ok(greeted)) => Outcome::Greeted(greeted),
        Ok(Err(rebuff)) => Outcome::Rebuffed(rebuff),
        Err(_) => Outcome::Rebuffed(Rebuff::Other("it says nothing".to_owned())),
    }
}
