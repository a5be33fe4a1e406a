//! Tests an integration from the node that delivers it, because only that node's way to the target
//! counts. If it cannot be asked, this node tests.

use integration::test_event::IntegrationTest;
use reports::IntegrationTestResult;
use store::NodeId;

use super::MembershipApi;
use super::members::{ANSWER_MAX, AskError, accepted, read};
use crate::integrations::{self, TEST_TIMEOUT_MAX};
use crate::peer::message::Request;
use crate::peer::message::member::MemberCall;
use crate::peer::rpc::MemberContext;

impl MembershipApi {
    pub(crate) async fn test_integration(
        &self,
        context: &MemberContext,
        test: &IntegrationTest,
    ) -> IntegrationTestResult {
        let own = NodeId(context.identity.raft_id);
        let of = |node, result: Result<(), String>| IntegrationTestResult {
            error: result.err().unwrap_or_default(),
            node: test.state.member_name(node),
        };
        if let Some(owner) = test.integration.progress.owner.filter(|owner| *owner != own)
            && let Ok(result) = self.ask_owner(owner, test).await
        {
            return of(owner, result);
        }
        of(own, integrations::test(&*self.world, test).await)
    }

    async fn ask_owner(
        &self,
        owner: NodeId,
        IntegrationTest { integration, event, .. }: &IntegrationTest,
    ) -> Result<Result<(), String>, AskError> {
        let (id, updated_at) = (integration.id, integration.updated_at);
        let call = Request::Member(MemberCall::TestIntegration { id, updated_at, event: event.id });
        let link = self.responsive_link(owner.0)?;
        read(accepted(link.request(&call, TEST_TIMEOUT_MAX + ANSWER_MAX).await?)?)
    }
}
