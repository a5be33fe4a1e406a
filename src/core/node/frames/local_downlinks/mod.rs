//! Downlinks without a quorum, for the devices whose profile allows them. The MAC layer sends them.

pub(crate) mod edit;
pub(crate) mod hand_over;
pub(crate) mod intake;
pub(crate) mod ranges;
pub(crate) mod summaries;
