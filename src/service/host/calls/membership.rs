//! The operations on the cluster as the API calls them. Each runs as a task of the node.

use std::sync::Arc;

use backend::{ApiError, JoinRequest, Membership, Pending, SetCopy};
use cluster::cookie_rotation::RotationRequest;
use futures_channel::oneshot;
use reports::{
    ClusterInfo, ClusterMembers, CookieRotation, CopyChange, DbInfo, DiscoveryInfo, HistoryReport,
    MemberLog, MemberPreview, MembershipResponse, PingResult, UpgradeInfo,
};

use crate::event_loop::handle::Handle;
use crate::membership::commands::{Handled, MembershipApi};
use crate::membership::{cookie_rotation, discovery_probe, upgrade};
use crate::peer::rpc::MemberContext;
use crate::recovery::parent_check;

impl Handle {
    pub(super) fn commands(&self) -> (MembershipApi, Arc<MemberContext>) {
        let commands = MembershipApi { world: self.world.clone(), rpc: Arc::clone(&self.rpc) };
        (commands, Arc::clone(&self.context))
    }

    /// Runs an operation that can end in a restart. The caller gets its answer before that.
    fn run_and_restart(
        &self,
        operation: impl Future<Output = Result<Handled, ApiError>> + Send + 'static,
    ) -> Pending<'static, MembershipResponse> {
        let (sender, result) = oneshot::channel();
        let local = self.local.clone();
        self.spawn(async move {
            match operation.await {
                Ok(Handled { response, restart }) => {
                    sender.send(Ok(response)).ok();
                    restart.into_iter().for_each(|restart| local.push(restart));
                }
                Err(error) => drop(sender.send(Err(error))),
            }
        });
        Box::pin(async move { result.await.unwrap_or(Err(ApiError::UnknownOutcome)) })
    }
}

impl Membership for Handle {
    fn describe(&self) -> Pending<'_, ClusterInfo> {
        let (commands, context) = self.commands();
        self.run(async move { commands.describe(&context).await })
    }

    fn members(&self) -> Pending<'_, ClusterMembers> {
        let (commands, context) = self.commands();
        self.run(async move { commands.members(&context).await })
    }

    fn raft_id(&self, member: String) -> Pending<'_, u64> {
        let (commands, context) = self.commands();
        self.run(async move { Ok(commands.member(&context, &member).await?.raft_id) })
    }

    fn why_unreachable(&self, raft_id: u64) -> Option<String> {
        self.commands().0.responsive_link(raft_id).err().map(|why| why.to_string())
    }

    fn log(&self, member: String, after: u64) -> Pending<'_, MemberLog> {
        let (commands, context) = self.commands();
        self.run(async move { commands.member_log(&context, &member, after).await })
    }

    fn preview(&self, member: String) -> Pending<'_, MemberPreview> {
        let (commands, context) = self.commands();
        self.run(async move { commands.preview(&context, &member).await })
    }

    fn drain(&self, member: String, undo: bool) -> Pending<'_, ()> {
        let (commands, context) = self.commands();
        self.run(async move { commands.drain(&context, &member, undo).await })
    }

    fn ping(&self, target: String) -> Pending<'_, PingResult> {
        let (commands, context) = self.commands();
        self.run(async move { commands.ping(&context, &target).await })
    }

    fn join(&self, request: JoinRequest) -> Pending<'_, MembershipResponse> {
        let (commands, context) = self.commands();
        self.run_and_restart(async move {
            commands.join(&context, &request.target, request.discard_local, request.attach).await
        })
    }

    fn leave(&self) -> Pending<'_, MembershipResponse> {
        let (commands, context) = self.commands();
        self.run(async move { commands.leave(&context).await })
    }

    fn stand_alone(&self) -> Pending<'_, MembershipResponse> {
        let (commands, context) = self.commands();
        self.run(async move { parent_check::stand_alone(&context, commands.peers()).await })
    }

    fn remove(&self, member: String) -> Pending<'_, MembershipResponse> {
        let (commands, context) = self.commands();
        self.run(async move { commands.remove(&context, &member).await })
    }

    fn recover(&self, end_sessions: bool) -> Pending<'_, MembershipResponse> {
        let (commands, context) = self.commands();
        self.run_and_restart(async move { commands.recover(&context, end_sessions).await })
    }

    fn describe_discovery(&self) -> Pending<'_, DiscoveryInfo> {
        let rpc = Arc::clone(&self.rpc);
        self.run(async move { Ok(discovery_probe::describe(&rpc.peers, &rpc.discovery).await) })
    }

    fn enable_discovery(&self) -> Pending<'_, MembershipResponse> {
        let (commands, context) = self.commands();
        self.run_and_restart(async move { commands.enable_discovery(&context).await })
    }

    fn upgrade(&self, finish: bool) -> Pending<'_, UpgradeInfo> {
        let (commands, context) = self.commands();
        self.run(async move { upgrade::respond(&context, commands.peers(), finish).await })
    }

    fn rotate_cookie(&self, request: RotationRequest) -> Pending<'_, CookieRotation> {
        let (commands, context) = self.commands();
        self.run(async move { cookie_rotation::rotate(&context, commands.peers(), &request).await })
    }

    fn db_info(&self) -> Pending<'_, DbInfo> {
        let (commands, context) = self.commands();
        self.run(async move { commands.db_info(&context).await })
    }

    fn history_report(&self) -> Pending<'_, Option<HistoryReport>> {
        Box::pin(async move { Ok(self.context.history_report(&self.peers).await) })
    }

    fn set_copy(&self, request: SetCopy) -> Pending<'_, CopyChange> {
        let (commands, context) = self.commands();
        self.run(async move { commands.set_copy(&context, &request).await })
    }
}
