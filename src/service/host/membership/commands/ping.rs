//! Carries out `cluster ping`. A member is pinged over the link that the cluster uses. Any other
//! node gets a connection of its own, whose handshake also shows that the cookies are equal.

use backend::ApiError;
use cluster::identity::PeerAddress;
use reports::PingResult;

use super::members::{ANSWER_MAX, AskError, Named};
use super::{MembershipApi, Target};
use crate::peer::SAME_NODE;
use crate::peer::link::Link;
use crate::peer::message::Request;
use crate::peer::rpc::MemberContext;

fn completed(result: PingResult, round_trip_ms: Result<f64, AskError>) -> PingResult {
    match round_trip_ms {
        Ok(time) => PingResult { answered: true, round_trip_ms: Some(time), ..result },
        Err(error) => PingResult { error: error.to_string(), ..result },
    }
}

impl MembershipApi {
    /// Pings the member or the address that `text` names.
    ///
    /// * Errors: `text` names neither. A node that does not answer is no error.
    pub(crate) async fn ping(
        &self,
        context: &MemberContext,
        text: &str,
    ) -> Result<PingResult, ApiError> {
        if let Some(member) = self.find_member(context, text).await? {
            return Ok(self.ping_member(context, member).await);
        }
        if text.trim().parse::<u64>().is_ok() {
            return Err(ApiError::NotFound(format!("no member has the raft id {}", text.trim())));
        }
        let target = self.locate(text)?;
        let first = self.ping_address(context, &target, &target.address).await;
        // Without a port, a join tries the default port and then this node's own.
        let moved = target.address.at(context.address.port());
        if first.answered || target.has_port || moved == target.address {
            return Ok(first);
        }
        let second = self.ping_address(context, &target, &moved).await;
        Ok(if second.answered { second } else { first })
    }

    async fn ping_member(&self, context: &MemberContext, member: Named) -> PingResult {
        let Named { raft_id, name, address } = member;
        let result = PingResult { name, address, is_member: true, ..PingResult::default() };
        if raft_id == context.identity.raft_id {
            return completed(result, Ok(0.0));
        }
        match self.responsive_link(raft_id) {
            Ok(link) => completed(result, self.round_trip_ms(&link).await),
            Err(error) => completed(result, Err(error)),
        }
    }

    async fn ping_address(
        &self,
        context: &MemberContext,
        target: &Target,
        address: &PeerAddress,
    ) -> PingResult {
        let mut result = PingResult { address: address.to_string(), ..PingResult::default() };
        let dialled = self.peers().dial(&result.address, None).await;
        let time = match dialled {
            Ok(other) => {
                result.name.clone_from(&other.hello.name);
                result.is_member = other.hello.cluster == Some(context.identity.cluster);
                if !result.is_member {
                    result.cluster_size = other.hello.members;
                    result.holds.clone_from(&other.hello.holds);
                }
                self.round_trip_ms(&other.link).await
            }
            Err(why) if why.contains(SAME_NODE) => {
                (result.name, result.is_member) = (self.peers().hello().name, true);
                Ok(0.0)
            }
            Err(why) => Err(AskError::Unreachable(why)),
        };
        let is_other = target.name.as_ref().is_some_and(|name| name.as_str() != result.name);
        if time.is_ok() && is_other {
            let why = format!("the node at {address} is called {}", result.name);
            return completed(result, Err(AskError::Refused(why)));
        }
        completed(result, time)
    }

    async fn round_trip_ms(&self, link: &Link) -> Result<f64, AskError> {
        let sent = self.peers().now();
        link.request(&Request::Ping, ANSWER_MAX).await?;
        let micros = u32::try_from(self.peers().now().since(sent).as_micros()).unwrap_or(u32::MAX);
        Ok(f64::from(micros) / 1e3)
    }
}
