//! Counts how often something happens in a period, on this node. The period begins with the first
//! time.

use std::collections::BTreeMap;

use clock::{Duration, Instant};

/// Maximum number of counts of one limit. Beyond it, one is forgotten early.
const COUNTS_MAX: usize = 8_192;

/// What is limited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Limit {
    /// The calls of a tenant's API keys.
    KeyCalls,
    /// The calls of its users. They count apart, so that a user can still stop a program.
    UserCalls,
    /// The wrong codes of a user who has given the right password.
    WrongCodes,
    /// The uses of a code at a node without a quorum.
    CodeUses,
    /// The invitations that a tenant mails.
    InvitationMails,
    /// The links for a new password that are mailed to a user.
    PasswordMails,
    /// The calls from an address that make the server work for somebody who is not logged in.
    AnonymousCalls,
    /// The proposals that an API key is in use.
    KeyUses,
    /// Equal records of the audit log.
    EqualRecords,
}

impl Limit {
    const fn period(self) -> Duration {
        Duration::from_secs(match self {
            Self::KeyCalls
            | Self::UserCalls
            | Self::AnonymousCalls
            | Self::KeyUses
            | Self::PasswordMails => 60,
            Self::CodeUses | Self::EqualRecords => 300,
            Self::WrongCodes => 900,
            Self::InvitationMails => 3_600,
        })
    }
}

/// For each limit and key, when its period ends, and the count so far.
#[derive(Debug, Default)]
pub(crate) struct RateLimits(BTreeMap<Limit, BTreeMap<String, (Instant, u32)>>);

impl RateLimits {
    /// Errors: there were `most` already. The number is the seconds until the period ends.
    pub(crate) fn check(
        &self,
        limit: Limit,
        key: &str,
        most: u32,
        now: Instant,
    ) -> Result<(), u32> {
        match self.0.get(&limit).and_then(|counts| counts.get(key)) {
            Some((ends, count)) if *ends > now && *count >= most => {
                Err(u32::try_from(ends.since(now).as_millis().div_ceil(1_000)).unwrap_or(1).max(1))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Like [`Self::check`], and counts one more if there is room.
    pub(crate) fn take(
        &mut self,
        limit: Limit,
        key: &str,
        most: u32,
        now: Instant,
    ) -> Result<(), u32> {
        self.check(limit, key, most, now)?;
        let counts = self.0.entry(limit).or_default();
        if counts.len() >= COUNTS_MAX && !counts.contains_key(key) {
            counts.retain(|_, (ends, _)| *ends > now);
            while counts.len() > COUNTS_MAX * 7 / 8 {
                counts.pop_first();
            }
        }
        let first = (now + limit.period(), 0);
        let counted = counts.entry(key.to_owned()).or_insert(first);
        if counted.0 <= now {
            *counted = first;
        }
        counted.1 += 1;
        Ok(())
    }
}
