//! Decides how the members change the cluster's cookie while they run.
//!
//! Each member keeps a [`Ring`] on its disk. The node that the operator asks collects a [`Report`]
//! of every member, makes a [`plan`], and sends its steps. A phase begins when all members have
//! stored the phase before, so each member always accepts the cookie with which another one calls:
//!
//! | after the phase | a member calls with | and accepts |
//! |---|---|---|
//! | accept | the old cookie | both |
//! | use | the new cookie | both |
//! | drop | the new cookie | the new cookie |
//!
//! A step can be repeated, and the asking node remembers nothing, so any member can finish a
//! rotation. Steps go to the members in the order of their raft ids and end at the first refusal.
//! Of two rotations at the same time, one therefore fails at the first member.

use minicbor::{Decode, Encode};
use sha2::{Digest as _, Sha256};
use zeroize::{Zeroize, ZeroizeOnDrop, Zeroizing};

/// Maximum number of earlier cookies that a member recognises in an outdated setting.
const RETIRED_MAX: usize = 64;

/// The text of a cookie, which is never printed and is wiped from memory when it is dropped.
#[derive(Clone, PartialEq, Eq, Encode, Decode, Zeroize, ZeroizeOnDrop)]
#[cbor(transparent)]
pub struct Cookie(#[n(0)] String);

impl Cookie {
    /// Wraps the text of a cookie.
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

/// The phases of a rotation, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// The members accept the new cookie beside the old one.
    Accept,
    /// The members call each other with the new cookie.
    Use,
    /// The members refuse the old cookie.
    Drop,
}

/// What the asking node wants of a member.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Step {
    /// Change nothing.
    #[n(0)]
    Look,
    /// Accept a new cookie beside the current one.
    #[n(1)]
    Accept {
        /// The new cookie.
        #[n(0)]
        new: Cookie,
        /// The new cookie of an unfinished rotation that this rotation replaces.
        #[n(1)]
        instead: Option<Cookie>,
    },
    /// Call other members with this cookie.
    #[n(2)]
    Use(#[n(0)] Cookie),
    /// Accept only this cookie.
    #[n(3)]
    Drop(#[n(0)] Cookie),
}

/// How far a member is in a rotation. The value is the new cookie.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Stage {
    /// The member has one cookie.
    #[n(0)]
    Settled,
    /// The member has passed [`Phase::Accept`].
    #[n(1)]
    Accepts(#[n(0)] Cookie),
    /// The member has passed [`Phase::Use`].
    #[n(2)]
    Uses(#[n(0)] Cookie),
}

/// A member's answer to a [`Step`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Report {
    /// How far the member is.
    #[n(0)]
    pub stage: Stage,
    /// Whether the member was started with the setting `cluster.cookie`.
    #[n(1)]
    pub has_setting: bool,
    /// Whether that setting has another cookie than the one with which the member calls.
    #[n(2)]
    pub is_setting_outdated: bool,
}

/// A step belongs to another rotation than the one that the member is in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it is in another rotation of the cookie")]
pub struct OtherRotation;

/// The cookies of one member.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Ring {
    #[n(0)]
    current: Cookie,
    /// The new cookie, between the phases accept and use.
    #[n(1)]
    next: Option<Cookie>,
    /// The old cookie, between the phases use and drop.
    #[n(2)]
    former: Option<Cookie>,
    /// SHA-256 of the cookies that were dropped, oldest first.
    #[n(3)]
    retired: Vec<[u8; 32]>,
    /// Whether an operator has imported the current cookie since the node's last start.
    #[n(4)]
    is_imported: bool,
}

impl Ring {
    /// Makes the ring of a member that has only ever had one cookie.
    pub const fn new(current: Cookie) -> Self {
        Self { current, next: None, former: None, retired: Vec::new(), is_imported: false }
    }

    /// Decodes a stored ring; `None` if the bytes are damaged.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        minicbor::decode(bytes).ok()
    }

    /// Encodes the ring for the disk.
    pub fn to_bytes(&self) -> Zeroizing<Vec<u8>> {
        Zeroizing::new(minicbor::to_vec(self).expect("writing to a vector cannot fail"))
    }

    /// Returns the cookie with which the member calls other nodes.
    pub const fn current(&self) -> &Cookie {
        &self.current
    }

    /// Returns the cookie that the member accepts beside the current one.
    pub fn other(&self) -> Option<&Cookie> {
        self.next.as_ref().or(self.former.as_ref())
    }

    /// Returns the member's answer to a step.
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

    /// Carries out a step. A step that the member has passed changes nothing.
    ///
    /// * Errors: [`OtherRotation`]. The ring is then unchanged.
    pub fn take(&mut self, step: &Step) -> Result<(), OtherRotation> {
        match step {
            Step::Look => {}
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

    /// Takes the cookie that an operator brings to a member that a rotation has left behind. The
    /// cookie also overrules the setting with which the node starts next.
    pub fn import(&mut self, cookie: Cookie) {
        self.retire_former();
        self.next = Some(cookie);
        self.advance();
        self.retire_former();
        self.is_imported = true;
    }

    /// Compares the stored ring with the cookie that a node is given at its start, by its setting
    /// or by its cookie file. A cookie that a rotation has replaced is ignored, because it would
    /// cut the node off.
    ///
    /// * Returns false if the ring has never had the given cookie. An operator has then changed the
    ///   cookie by hand, and the node must use the given one.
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
        // The operator gives the new cookie to a member that has missed the end of the rotation.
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

/// What the asking node has found out about a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Seen {
    /// The member has answered.
    Reports(Report),
    /// The member's version of Tern cannot rotate the cookie.
    TooOld,
    /// The member does not answer.
    Away,
}

/// One member, as a rotation sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Party {
    /// Name of the member.
    pub name: String,
    /// Whether the member has a vote.
    pub votes: bool,
    /// The member's answer to [`Step::Look`].
    pub seen: Seen,
}

/// What an operator asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Order {
    /// The new cookie; `None` to finish a rotation, or to begin one with a random cookie.
    pub cookie: Option<Cookie>,
    /// The last phase to carry out; `None` for all phases. With [`Phase::Use`] and [`Phase::Drop`]
    /// no cookie is drawn, so a repeated request does not begin another rotation.
    pub until: Option<Phase>,
    /// Whether to go on without the members that are away.
    pub force: bool,
}

/// The reason why a rotation does not begin or go on.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RotationRefusal {
    /// These members cannot rotate the cookie.
    #[error("the version of Tern on {} cannot rotate the cookie: upgrade it first", .0.join(", "))]
    TooOld(Vec<String>),
    /// These members do not answer.
    #[error(
        "no answer from {}: the rotation needs every member. Repeat it when all are back. With \
         --force it goes on now, and those left behind need `tern cluster cookie import`",
        .0.join(", ")
    )]
    Away(Vec<String>),
    /// The members that answer are no majority of the voters.
    #[error(
        "no answer from {}: even with --force, the rotation needs a majority of the voters",
        .0.join(", ")
    )]
    Minority(Vec<String>),
    /// These members have their cookie from a setting, and no new cookie was given.
    #[error(
        "the cookie of {} comes from the setting cluster.cookie, which only you can change. Make \
         a cookie with `tern cluster cookie new`, rotate to it with --file, then put it into the \
         setting",
        .0.join(", ")
    )]
    Setting(Vec<String>),
    /// Members already use the new cookie of another rotation.
    #[error(
        "a rotation to another cookie is half done: finish it first, with `tern cluster cookie \
         rotate` and no file"
    )]
    HalfDone,
}

/// The steps of a rotation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The steps in their order, each with the index of its member.
    pub steps: Vec<(usize, Step)>,
    /// Names of the members that the rotation leaves out.
    pub left_behind: Vec<String>,
    /// Whether the plan continues a rotation that had begun before.
    pub resumes: bool,
}

/// Plans a rotation. The plan repeats the earlier phases, which a member may have missed.
///
/// * `parties`: all members, in the order of their raft ids.
/// * `drawn`: a random cookie, for a new rotation without a given one.
/// * Errors: [`RotationRefusal`].
pub fn plan(order: &Order, parties: &[Party], drawn: Cookie) -> Result<Plan, RotationRefusal> {
    let left_behind = left_behind(parties, order.force)?;
    let stages = parties.iter().enumerate().filter_map(|(index, party)| match &party.seen {
        Seen::Reports(report) => Some((index, &report.stage)),
        Seen::TooOld | Seen::Away => None,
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
            let has_setting = |seen: &Seen| matches!(seen, Seen::Reports(one) if one.has_setting);
            match names(parties, has_setting) {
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

fn names(parties: &[Party], is_meant: impl Fn(&Seen) -> bool) -> Vec<String> {
    parties.iter().filter(|one| is_meant(&one.seen)).map(|one| one.name.clone()).collect()
}

/// Returns the members that are away, if the rotation may go on without them.
fn left_behind(parties: &[Party], force: bool) -> Result<Vec<String>, RotationRefusal> {
    let too_old = names(parties, |seen| *seen == Seen::TooOld);
    let away = names(parties, |seen| *seen == Seen::Away);
    let voters = parties.iter().filter(|one| one.votes);
    let reached = voters.clone().filter(|one| one.seen != Seen::Away).count();
    if !too_old.is_empty() {
        Err(RotationRefusal::TooOld(too_old))
    } else if away.is_empty() {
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
