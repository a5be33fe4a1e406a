//! The targets of alerts and integrations, and join servers, as the API calls them.

use backend::{Outbound, Pending};
use backend_interfaces::HttpAnswer;
use integration::backend_post::Post;
use integration::test_event::IntegrationTest;
use node::alerts::{Notification, Settings};
use reports::IntegrationTestResult;
use store::alerts::AlertChannel;

use crate::alerts::send::try_once;
use crate::event_loop::handle::Handle;

impl Outbound for Handle {
    fn alert_settings(&self) -> Option<Settings> {
        self.world.alert_settings()
    }

    fn notify(
        &self,
        channel: AlertChannel,
        notification: Notification,
    ) -> Pending<'_, Result<(), String>> {
        let (commands, context) = self.commands();
        self.run(async move {
            Ok(try_once(&*commands.world, &context, channel, &notification).await.map(drop))
        })
    }

    fn post_message(&self, post: Post) -> Pending<'_, Result<HttpAnswer, String>> {
        let world = self.world.clone();
        self.run(async move { Ok(crate::backend_post::post(&*world, post).await) })
    }

    fn test_integration(&self, test: IntegrationTest) -> Pending<'_, IntegrationTestResult> {
        let (commands, context) = self.commands();
        self.run(async move { Ok(commands.test_integration(&context, &test).await) })
    }
}
