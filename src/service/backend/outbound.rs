//! Tries the targets of alerts and integrations, and join servers.

use backend_interfaces::HttpAnswer;
use integration::backend_post::Post;
use integration::test_event::IntegrationTest;
use node::alerts::{Notification, Settings};
use reports::IntegrationTestResult;
use store::alerts::AlertChannel;

use crate::Pending;

/// This node's ways to other people's servers.
pub trait Outbound: Send + Sync {
    /// Returns `None` if this node looks for no problems.
    fn alert_settings(&self) -> Option<Settings>;

    /// Sends a notification once. The inner error says why the target has not taken it.
    fn notify(
        &self,
        channel: AlertChannel,
        notification: Notification,
    ) -> Pending<'_, Result<(), String>>;

    /// Posts one message to a join server. The inner error says why no response has come.
    fn post_message(&self, post: Post) -> Pending<'_, Result<HttpAnswer, String>>;

    /// Sends a test event from the node that delivers the integration.
    fn test_integration(&self, test: IntegrationTest) -> Pending<'_, IntegrationTestResult>;
}
