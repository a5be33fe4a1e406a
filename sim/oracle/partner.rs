//! Observations of the roaming partner.

use bytes::Bytes;

/// Something that has happened between the cluster and its partner. A *visit* is an uplink of one
/// of the partner's devices, and is named by its bytes.
#[derive(Clone, Debug)]
pub enum PartnerFact {
    /// A registered gateway has heard a visit.
    Visits(Bytes),
    /// A node has called about a visit.
    Forwarded(Bytes),
    /// The partner has given the cluster a reason to call about it once more.
    AsksAgain(Bytes),
    /// The partner asks for a downlink, the second of the two, in answer to a visit.
    Answers(Bytes, Bytes),
    /// A node has made a downlink request, or has answered a call under a false name. The text says
    /// what was wrong with that, if anything.
    Checked(Option<String>),
}
