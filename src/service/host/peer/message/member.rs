//! What one member asks of another on behalf of an operator.

use minicbor::{Decode, Encode};

/// A question to a member about itself, or an order to drain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum MemberCall {
    /// Asks for the member's [`reports::MemberReport`].
    #[n(0)]
    Report,
    /// Asks for the member's [`reports::MemberLog`].
    #[n(1)]
    Log {
        /// Only lines with a higher sequence number are wanted.
        #[n(0)]
        after: u64,
    },
    /// Tells the member to drain.
    #[n(2)]
    Drain,
    /// Tells the member to serve again.
    #[n(3)]
    EndDrain,
    /// Tells the owner of an integration to send a test event to its target.
    #[n(4)]
    TestIntegration {
        #[n(0)]
        id: store::Id,
        /// When the settings to test were stored.
        #[n(1)]
        updated_at: clock::WallTime,
        /// The id of the event.
        #[n(2)]
        event: store::Id,
    },
}
