//! Makes one response of what all nodes keep in memory, like the records of frames.

mod copies;
mod merge;

use node::QUESTIONS_MAX;
use reports::question::{Question, Subject};

pub(crate) use self::merge::Gathered;
use crate::ApiError;
use crate::context::RequestContext;

impl RequestContext {
    /// Asks all members about what the caller may see, or only about one of its tenants.
    pub(crate) async fn ask_members(
        &self,
        tenant: &str,
        subject: Subject,
    ) -> Result<Gathered, ApiError> {
        let question = Question { scope: self.filter_scope(tenant)?, subject };
        let asked = self.backend.with_node(move |node, now| node.ask_members(now, &question));
        let Some(answers) = asked.await? else {
            let text =
                format!("{QUESTIONS_MAX} calls wait for other nodes already: try again later");
            return Err(ApiError::ResourceExhausted(text));
        };
        let stopping = ApiError::Unavailable(crate::Unavailable::Stopping);
        Ok(answers.await.map_err(|_| stopping)?.into())
    }
}
