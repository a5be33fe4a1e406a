//! Rotates the cluster cookie, the secret that all nodes share, without stopping the nodes.
//!
//! Each member stores the current cluster cookie on disk, in a key ring ([`KeyRing`]) that can hold
//! a second cookie during a rotation. The node that receives the operator's command coordinates the
//! cookie rotation. The coordinator asks every member for its status ([`Report`]), and then works
//! out which requests to send ([`plan`]). The coordinator then sends these requests to the members.
//! A cookie rotation has three phases. A phase begins only after every member has completed the
//! previous phase and saved the result to disk. Any two members are at most one phase apart, so
//! each accepts the cluster cookie that the other uses, as this table shows:
//!
//! | after the phase | a member calls with | and accepts |
//! |---|---|---|
//! | accept | the old cookie | both |
//! | use | the new cookie | both |
//! | drop | the new cookie | the new cookie |
//!
//! If the coordinating node fails, any other member can finish changing the cluster cookie. The
//! steps are idempotent, and the coordinating node keeps no state. The coordinating node contacts
//! the members in order of Raft id, and stops as soon as one rejects its request. If two nodes try
//! to change the cluster cookie at the same time, both send their first request to the member with
//! the lowest Raft id. When that member receives two competing cookies, it accepts the cookie that
//! arrives first and rejects the other.

use minicbor::{Decode, Encode};
use sha2::{Digest as _, Sha256};
use zeroize::{Zeroize, ZeroizeOnDrop, Zeroizing};

/// Maximum number of retired cluster cookies that a member remembers, so that it can recognise an
/// outdated `cluster.cookie` setting.
const RETIRED_MAX: usize = 64;

/// A cluster cookie. The secret text is never printed, and is wiped from memory when the value is
/// dropped.
#[derive(Clone, PartialEq, Eq, Encode, Decode, Zeroize, ZeroizeOnDrop)]
#[cbor(transparent)]
pub struct Cookie(#[n(0)] String);

impl Cookie {
    /// Creates a `Cookie` from its secret string.
    pub fn new(text: &str) -> Self {
        Self(text.to_owned())
    }

    /// Returns the secret text.
    pub fn expose(&self) -> &str {
        &self.0
    }

    fn hash(&self) -> [u8; 32] {
        Sha256::digest(self.0.as_bytes()).into()
    }
}

impl core::fmt::Debug for Cookie {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Cookie(..)")
    }
}

/// The phases of a cluster cookie rotation, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// The members accept both the old and the new cluster cookie.
    Accept,
    /// The members use the new cluster cookie for their outgoing connections.
    Use,
    /// The members stop accepting the old cluster cookie.
    Drop,
}

/// A request that the coordinator of a cookie rotation sends to a member.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Step {
    /// Asks a member how far it has progressed in changing the cluster cookie. The request changes
    /// nothing.
    #[n(0)]
    Status,
    /// Accept a new cluster cookie in addition to the current cookie.
    #[n(1)]
    Accept {
        /// The new cookie.
        #[n(0)]
        new: Cookie,
        /// The cluster cookie left over from an unfinished earlier rotation, if any. The member
        /// discards the cookie of the unfinished rotation, and accepts the new cookie instead.
        #[n(1)]
        instead: Option<Cookie>,
    },
    /// Switch to the new cluster cookie for outgoing connections.
    #[n(2)]
    Use(#[n(0)] Cookie),
    /// Stop accepting the old cluster cookie, and accept only the new one given here.
    #[n(3)]
    Drop(#[n(0)] Cookie),
}

/// Describes how far a member has got in switching to a new cluster cookie. Every variant except
/// `Settled` contains the new cluster cookie.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Stage {
    /// The cluster cookie is not being changed, so the member accepts only one cookie.
    #[n(0)]
    Settled,
    /// The member has completed the first phase ([`Phase::Accept`]). The member accepts the old and
    /// the new cluster cookie from its peers, but uses the old cookie for outgoing connections.
    #[n(1)]
    Accepts(#[n(0)] Cookie),
    /// The member has completed [`Phase::Use`]: it connects with the new cookie, but also accepts
    /// the old cookie.
    #[n(2)]
    Uses(#[n(0)] Cookie),
}

/// A member's response to a request ([`Step`]) from the node that is rotating the cluster cookie.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Report {
    /// The member's progress through the cookie rotation.
    #[n(0)]
    pub stage: Stage,
    /// Whether the member was started with the setting `cluster.cookie`.
    #[n(1)]
    pub has_setting: bool,
    /// True if the member's `cluster.cookie` setting differs from the cookie that the member uses
    /// for outgoing connections.
    #[n(2)]
    pub is_setting_outdated: bool,
}

/// The error returned when a member receives a request for one cookie rotation while it is taking
/// part in a different rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it is in another rotation of the cookie")]
pub struct OtherRotation;

/// One member's key ring, which holds the current cluster cookie and any cookie that is being
/// rotated in or out.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct KeyRing {
    #[n(0)]
    current: Cookie,
    /// The new cluster cookie, if the member has received one but has not switched to it yet. The
    /// member accepts incoming connections that use the new cookie, but still uses the old cookie
    /// for outgoing connections.
    #[n(1)]
    next: Option<Cookie>,
    /// The previous cluster cookie. Until the rotation completes, the member still accepts this
    /// cookie on incoming connections.
    #[n(2)]
    former: Option<Cookie>,
    /// SHA-256 hashes of former cluster cookies that the member no longer accepts, oldest first.
    #[n(3)]
    retired: Vec<[u8; 32]>,
    /// Whether the operator has run `tern cluster cookie import` since the node last booted.
    #[n(4)]
    is_imported: bool,
}

impl KeyRing {
    /// Creates the initial state for a member whose cluster cookie has never been rotated.
    pub const fn new(current: Cookie) -> Self {
        Self { current, next: None, former: None, retired: Vec::new(), is_imported: false }
    }

    /// Decodes a member's stored cluster cookies, or returns `None` if the bytes are corrupt.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        minicbor::decode(bytes).ok()
    }

    /// Encodes the member's cluster cookies for storage on disk.
    pub fn to_bytes(&self) -> Zeroizing<Vec<u8>> {
        Zeroizing::new(minicbor::to_vec(self).expect("writing to a vector cannot fail"))
    }

    /// Returns the cookie (shared secret) that the member uses for outgoing connections.
    pub const fn current(&self) -> &Cookie {
        &self.current
    }

    /// While the cluster cookie is being changed, a member accepts two cookies. Returns the cookie
    /// that the member accepts but does not use for outgoing connections. Returns `None` if the
    /// member accepts only one cookie.
    pub fn other(&self) -> Option<&Cookie> {
        self.next.as_ref().or(self.former.as_ref())
    }

    /// Returns the status report with which the member responds to a cookie rotation request.
    ///
    /// * `setting`: the value of the setting `cluster.cookie`.
    pub fn report(&self, setting: Option<&Cookie>) -> Report {
        let stage = match (&self.next, &self.former) {
            (Some(next), _) => Stage::Accepts(next.clone()),
            (None, Some(_)) => Stage::Uses(self.current.clone()),
            (None, None) => Stage::Settled,
        };
        let is_setting_outdated = setting.is_some_and(|setting| *setting != self.current);
        Report { stage, has_setting: setting.is_some(), is_setting_outdated }
    }

    /// Executes one step of a cookie rotation. Repeating a rotation step that the member has
    /// already completed has no effect.
    ///
    /// * Errors: [`OtherRotation`]. On error, the key ring is left unchanged.
    pub fn apply(&mut self, step: &Step) -> Result<(), OtherRotation> {
        match step {
            Step::Status => {}
            Step::Accept { new, instead } => {
                let is_free = self.next.is_none() || self.next == *instead;
                if *new == self.current && is_free {
                    self.next = None;
                } else if is_free && self.former.is_none() {
                    self.next = Some(new.clone());
                } else if self.next.as_ref() != Some(new) {
                    return Err(OtherRotation);
                }
            }
            Step::Use(new) if self.next.as_ref() == Some(new) => self.advance(),
            Step::Use(new) | Step::Drop(new) if *new != self.current => return Err(OtherRotation),
            Step::Use(_) => {}
            Step::Drop(_) => self.retire_former(),
        }
        Ok(())
    }

    /// Replaces the cluster cookie with one supplied by the operator. The operator runs
    /// `tern cluster cookie import` on a member that was offline while the cluster cookie changed,
    /// so that the member can reconnect. At the node's next boot, the imported cluster cookie
    /// overrides the `cluster.cookie` setting.
    pub fn import(&mut self, cookie: Cookie) {
        self.retire_former();
        self.next = Some(cookie);
        self.advance();
        self.retire_former();
        self.is_imported = true;
    }

    /// Decides whether the node uses the cluster cookie stored on its disk or the one in its
    /// configuration. The node calls this method at boot. The operator configures the cluster
    /// cookie in the `cluster.cookie` setting or in the cookie file. If a rotation has replaced the
    /// configured cookie, the node uses the stored cookie, because the other members reject the
    /// configured one.
    ///
    /// * Returns `true` to use the stored cookie, and `false` to use the configured cookie. On the
    ///   first boot after `tern cluster cookie import`, the method always returns `true`, because
    ///   the imported cookie overrides the configured cookie. Unless a cookie was just imported,
    ///   the method returns `false` if the configured cookie is new to this node. If the configured
    ///   cookie is new to the node, the operator must have changed the configuration, so the node
    ///   should use that cookie.
    pub fn starts_with(&mut self, given: &Cookie) -> bool {
        let is_imported = core::mem::take(&mut self.is_imported);
        let is_known = *given == self.current || self.former.as_ref() == Some(given);
        if is_known || self.retired.contains(&given.hash()) {
            return true;
        }
        if is_imported {
            self.retire(given);
            return true;
        }
        // While the cluster cookie is being changed, the operator might configure the new cookie
        // before the coordinator has told this node to use it. If so, switch to the new cookie now.
        let is_next = self.next.as_ref() == Some(given);
        if is_next {
            self.advance();
        }
        is_next
    }

    fn advance(&mut self) {
        if let Some(next) = self.next.take() {
            self.former = Some(core::mem::replace(&mut self.current, next));
        }
    }

    fn retire_former(&mut self) {
        if let Some(former) = self.former.take() {
            self.retire(&former);
        }
    }

    fn retire(&mut self, cookie: &Cookie) {
        if self.retired.len() >= RETIRED_MAX {
            self.retired.remove(0);
        }
        self.retired.push(cookie.hash());
    }
}

/// The result of asking a member for its status. The coordinator requests every member's status
/// before it changes the cluster cookie.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StatusResponse {
    /// The member has responded.
    Reports(Report),
    /// The member does not respond.
    Away,
}

/// A member that is involved in a cluster cookie rotation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Participant {
    /// Name of the member.
    pub name: String,
    /// Whether the member is a Raft voter.
    pub votes: bool,
    /// The member's response to the initial status request ([`Step::Status`]).
    pub seen: StatusResponse,
}

/// An operator's request to rotate the cluster cookie.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotationRequest {
    /// The new cluster cookie. If this field is `None` and an earlier cookie rotation was
    /// interrupted, the request resumes that rotation. If this field is `None` and no cookie change
    /// is in progress, the coordinating node generates a random cookie.
    pub cookie: Option<Cookie>,
    /// The rotation stops after this phase. `None` runs all phases. Tern generates a random cluster
    /// cookie only if `until` is `None` or `Phase::Accept`. If `until` is [`Phase::Use`] or
    /// [`Phase::Drop`], the request does nothing unless it supplies a cookie or a cookie change is
    /// already in progress. This restriction makes retries safe: repeating a completed request does
    /// not change the cluster cookie a second time.
    pub until: Option<Phase>,
    /// Whether to proceed with the cookie rotation even if some members are unreachable.
    pub force: bool,
}

/// The reasons why a request to change the cluster cookie can be rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RotationRefusal {
    /// The listed members do not respond.
    #[error(
        "no answer from {}: the rotation needs every member. Repeat it when all are back. With \
         --force it goes on now, and those left behind need `tern cluster cookie import`",
        .0.join(", ")
    )]
    Away(Vec<String>),
    /// Fewer than a majority of the voters respond.
    #[error(
        "no answer from {}: even with --force, the rotation needs a majority of the voters",
        .0.join(", ")
    )]
    Minority(Vec<String>),
    /// The operator did not supply a new cluster cookie, and Tern refuses to generate a random one.
    /// The listed members read their cookie from the `cluster.cookie` setting, and a random cookie
    /// would not match that setting. Only the operator can change that setting.
    #[error(
        "the cookie of {} comes from the setting cluster.cookie, which only you can change. Make \
         a cookie with `tern cluster cookie new`, rotate to it with --file, then put it into the \
         setting",
        .0.join(", ")
    )]
    Setting(Vec<String>),
    /// An earlier attempt to change the cluster cookie is unfinished. Some members have already
    /// switched to a new cluster cookie, so a request to switch to yet another cookie is rejected.
    #[error(
        "a rotation to another cookie is half done: finish it first, with `tern cluster cookie \
         rotate` and no file"
    )]
    HalfDone,
}

/// The steps needed to rotate the cluster cookie.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The steps in execution order, each paired with the index of the member that must execute it.
    pub steps: Vec<(usize, Step)>,
    /// Names of the unreachable members that the cookie rotation skips.
    pub left_behind: Vec<String>,
    /// True if these steps resume an interrupted cookie rotation, and false if they start a new
    /// rotation.
    pub resumes: bool,
}

/// Computes the steps of a cluster cookie rotation. A retry after an interruption starts again at
/// the first phase (`Phase::Accept`), because a member might have missed that phase.
///
/// * `participants`: all members, sorted by Raft id.
/// * `drawn`: a randomly generated secret. The random secret becomes the new cluster cookie if the
///   operator has not supplied a cookie and no rotation is in progress.
/// * Errors: [`RotationRefusal`].
pub fn plan(
    order: &RotationRequest,
    participants: &[Participant],
    drawn: Cookie,
) -> Result<Plan, RotationRefusal> {
    let left_behind = left_behind(participants, order.force)?;
    let stages = participants.iter().enumerate().filter_map(|(index, participant)| {
        match &participant.seen {
            StatusResponse::Reports(report) => Some((index, &report.stage)),
            StatusResponse::Away => None,
        }
    });
    let used = stages.clone().find_map(|(_, stage)| stage.used());
    let begun = used.or_else(|| stages.clone().find_map(|(_, stage)| stage.accepted()));
    let new = match (&order.cookie, begun) {
        (Some(given), _) if used.is_some_and(|used| used != given) => {
            return Err(RotationRefusal::HalfDone);
        }
        (Some(new), _) | (None, Some(new)) => new.clone(),
        (None, None) if order.until > Some(Phase::Accept) => {
            return Ok(Plan { steps: Vec::new(), left_behind, resumes: false });
        }
        (None, None) => {
            let has_setting = |seen: &StatusResponse| match seen {
                StatusResponse::Reports(report) => report.has_setting,
                StatusResponse::Away => false,
            };
            match names(participants, has_setting) {
                with_setting if with_setting.is_empty() => drawn,
                with_setting => return Err(RotationRefusal::Setting(with_setting)),
            }
        }
    };
    let step = |phase, stage: &Stage| match phase {
        Phase::Accept => Step::Accept { new: new.clone(), instead: stage.accepted().cloned() },
        Phase::Use => Step::Use(new.clone()),
        Phase::Drop => Step::Drop(new.clone()),
    };
    let mut steps = Vec::new();
    for phase in [Phase::Accept, Phase::Use, Phase::Drop] {
        if order.until.is_none_or(|until| phase <= until) {
            steps.extend(stages.clone().map(|(index, stage)| (index, step(phase, stage))));
        }
    }
    Ok(Plan { steps, left_behind, resumes: begun == Some(&new) })
}

impl Stage {
    const fn accepted(&self) -> Option<&Cookie> {
        if let Self::Accepts(new) = self { Some(new) } else { None }
    }

    const fn used(&self) -> Option<&Cookie> {
        if let Self::Uses(new) = self { Some(new) } else { None }
    }
}

fn names(participants: &[Participant], is_meant: impl Fn(&StatusResponse) -> bool) -> Vec<String> {
    participants.iter().filter(|one| is_meant(&one.seen)).map(|one| one.name.clone()).collect()
}

/// Returns the names of the unreachable members, or an error if the cookie rotation is not allowed
/// to proceed.
fn left_behind(participants: &[Participant], force: bool) -> Result<Vec<String>, RotationRefusal> {
    let away = names(participants, |seen| *seen == StatusResponse::Away);
    let voters = participants.iter().filter(|one| one.votes);
    let reached = voters.clone().filter(|one| one.seen != StatusResponse::Away).count();
    if away.is_empty() {
        Ok(away)
    } else if !force {
        Err(RotationRefusal::Away(away))
    } else if reached <= voters.count() / 2 {
        Err(RotationRefusal::Minority(away))
    } else {
        Ok(away)
    }
}

#[cfg(test)]
mod tests;
