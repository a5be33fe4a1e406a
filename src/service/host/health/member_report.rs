//! Answers what an operator asks this node through any member: its figures, its log, a drain.

use std::net::SocketAddr;

use backend::Unavailable;
use reports::{HistoryReport, MemberReport, NodeState};
use serde::Serialize;

use crate::health::history_report;
use crate::peer::Peers;
use crate::peer::acceptor::Caller;
use crate::peer::message::member::MemberCall;
use crate::peer::message::{Rejection, Response};
use crate::peer::rpc::MemberContext;

impl MemberContext {
    /// Answers another member. A node that merely knows the cookie gets nothing.
    pub(crate) async fn answer_member(
        &self,
        peers: &Peers,
        caller: &Caller,
        call: MemberCall,
    ) -> Response {
        if peers.member(caller.key).is_none() {
            return Response::No(Rejection::NotReady);
        }
        self.answer(peers, call).await
    }

    /// Answers a call, whether it comes from this node or from another member.
    pub(crate) async fn answer(&self, peers: &Peers, call: MemberCall) -> Response {
        match call {
            MemberCall::Report => {
                let report = self.report(peers).await;
                report.map_or(Response::No(Rejection::NotReady), |report| json(&report))
            }
            MemberCall::Log { after } => json(&peers.world().recent_log(after)),
            MemberCall::TestIntegration { id, updated_at, event } => {
                let test = (id, updated_at, event);
                let result = crate::integrations::test_as_owner(peers.world(), self, test).await;
                result.map_or(Response::No(Rejection::NotReady), |result| json(&result))
            }
            MemberCall::Drain => self.set_draining(true).await,
            MemberCall::EndDrain => self.set_draining(false).await,
        }
    }

    async fn set_draining(&self, drains: bool) -> Response {
        let set = self.with_node(move |node, now| {
            if node.health(now).state == NodeState::Starting {
                Err(Unavailable::Starting.to_string())
            } else if drains {
                node.begin_drain(now);
                Ok(())
            } else {
                node.undo_drain(now).map_err(|error| error.to_string())
            }
        });
        match set.await.unwrap_or_else(|| Err(Unavailable::Stopping.to_string())) {
            Ok(()) => Response::Yes,
            Err(why) => Response::No(Rejection::Refused(why)),
        }
    }

    async fn report(&self, peers: &Peers) -> Option<MemberReport> {
        let report = self.with_node(|node, now| node.member_report(now)).await?;
        let health = self.health(peers).await?;
        let (memory, disk) = peers.world().usage().await;
        Some(MemberReport {
            state: health.state,
            reason: health.reason,
            load: health.load,
            url: url(&report.url, self.address.host()),
            memory,
            disk,
            certificate_expires_at: peers.world().certificate_expires_at(),
            backups: peers.world().backup_status(),
            history: self.history_report(peers).await,
            ..report
        })
    }

    /// Describes this node's part of the history, if it keeps one.
    pub(crate) async fn history_report(&self, peers: &Peers) -> Option<HistoryReport> {
        let file_error = self.history.health().file_error;
        let Some(status) = self.history.status() else {
            return file_error.map(|file_error| HistoryReport { file_error, ..Default::default() });
        };
        let cluster = self.with_state(|state| {
            let names = state.live_members().map(|(id, one)| (id.0, one.identity.name.clone()));
            (names.collect(), super::history_metrics::needs_no_copies(state))
        });
        let (names, needs_no_copies) = cluster.await?;
        let mut report = history_report::of(&status, peers.now(), &names);
        if needs_no_copies {
            report.shortage.clear();
        }
        Some(HistoryReport { file_error: file_error.unwrap_or_default(), ..report })
    }
}

fn json(value: &impl Serialize) -> Response {
    let failed = |error: serde_json::Error| Response::No(Rejection::Refused(error.to_string()));
    serde_json::to_string(value).map_or_else(failed, Response::Member)
}

/// Returns the URL of an HTTP listener, or an empty text if the system has chosen its port.
///
/// * `host`: where the other members reach this node; it stands in for `0.0.0.0` and `[::]`.
fn url(listener: &str, host: &str) -> String {
    let Ok(listener) = listener.parse::<SocketAddr>() else { return String::new() };
    let host = host.trim_matches(['[', ']']);
    match (listener.port(), listener.ip().is_unspecified()) {
        (0, _) => String::new(),
        (_, false) => format!("http://{listener}"),
        (port, true) if host.contains(':') => format!("http://[{host}]:{port}"),
        (port, true) => format!("http://{host}:{port}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listener_on_all_interfaces_is_named_by_the_host_of_the_node() {
        assert_eq!(url("0.0.0.0:8080", "n1.example"), "http://n1.example:8080");
        assert_eq!(url("[::]:8080", "fd00::1"), "http://[fd00::1]:8080");
        assert_eq!(url("127.0.0.1:8080", "n1.example"), "http://127.0.0.1:8080");
        assert_eq!(url("0.0.0.0:0", "n1.example"), "");
    }
}
