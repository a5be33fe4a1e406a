//! Types for MQTT topic names and topic filters. Names and filters are validated on construction,
//! so they never need to be checked again.
//!
//! A topic name says where a message is published. A topic filter says which topic names a
//! subscriber wants. Names and filters consist of levels, which are separated by `/` and can be
//! empty. MQTT itself does not limit the number of levels and wildcards. Tern limits topic levels
//! and wildcards, because complex filters increase the cost of routing every message. Source: MQTT
//! 5.0 §4.7 (names, filters, wildcards, `$`), §4.8.2 (shared subscriptions).

use core::borrow::Borrow;
use core::fmt;
use core::str::FromStr;
use std::sync::Arc;

use crate::ReasonCode;

/// Maximum length of a topic name or a topic filter in bytes.
pub const MAX_TOPIC_BYTES: usize = 4_096;
/// Maximum number of levels in a topic name.
pub const MAX_NAME_LEVELS: usize = 128;
/// Maximum number of levels in a topic filter.
pub const MAX_FILTER_LEVELS: usize = 16;
/// Maximum number of wildcards (`+` and `#`) in a topic filter.
pub const MAX_WILDCARDS: usize = 8;
/// Maximum length of the group name of a shared subscription, in bytes.
pub const MAX_GROUP_BYTES: usize = 128;

const SHARE_PREFIX: &str = "$share/";

/// The reason why a string is not a valid topic name or topic filter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TopicError {
    /// The topic name or filter is empty.
    #[error("a topic is at least one character long")]
    Empty,
    /// The topic name or filter is longer than [`MAX_TOPIC_BYTES`].
    #[error("a topic of {bytes} bytes is longer than {MAX_TOPIC_BYTES}")]
    TooLong {
        /// Length of the topic name or filter in bytes.
        bytes: usize,
    },
    /// The topic name or filter contains U+0000.
    #[error("a topic has no character U+0000")]
    Nul,
    /// The topic name or filter has too many levels.
    #[error("a topic of {levels} levels is deeper than {limit}")]
    TooDeep {
        /// Number of levels in the rejected topic name or filter.
        levels: usize,
        /// Maximum number of topic levels allowed.
        limit: usize,
    },
    /// A topic name contains `+` or `#`.
    #[error("a topic name has no wildcard")]
    WildcardInName,
    /// The filter has a wildcard in an invalid position, as in `a+/b` or `#/b`. A wildcard must
    /// occupy an entire level, and `#` must come last.
    #[error("a wildcard fills its level, and # is the last one")]
    WildcardMisplaced,
    /// The filter has more wildcards than [`MAX_WILDCARDS`].
    #[error("a filter of {wildcards} wildcards has more than {MAX_WILDCARDS}")]
    TooManyWildcards {
        /// Number of wildcards in the filter.
        wildcards: usize,
    },
    /// The string begins with `$share/`, but it has no valid group name or no filter.
    #[error("a shared subscription is $share/{{group}}/{{filter}}")]
    ShareGroup,
}

impl TopicError {
    /// Returns the SUBACK reason code, which distinguishes an invalid filter from one that exceeds
    /// a limit.
    pub const fn suback_reason(self) -> ReasonCode {
        match self {
            Self::TooLong { .. } | Self::TooDeep { .. } | Self::TooManyWildcards { .. } => {
                ReasonCode::QuotaExceeded
            }
            Self::Empty
            | Self::Nul
            | Self::WildcardInName
            | Self::WildcardMisplaced
            | Self::ShareGroup => ReasonCode::TopicFilterInvalid,
        }
    }

    /// Returns the label that identifies this error in metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Empty => "topic_empty",
            Self::TooLong { .. } => "topic_too_long",
            Self::Nul => "topic_nul",
            Self::TooDeep { .. } => "topic_too_deep",
            Self::WildcardInName => "topic_wildcard_in_name",
            Self::WildcardMisplaced => "topic_wildcard_misplaced",
            Self::TooManyWildcards { .. } => "topic_too_many_wildcards",
            Self::ShareGroup => "topic_share_group",
        }
    }
}

fn check_text(text: &str, max_levels: usize) -> Result<(), TopicError> {
    if text.is_empty() {
        return Err(TopicError::Empty);
    }
    if text.len() > MAX_TOPIC_BYTES {
        return Err(TopicError::TooLong { bytes: text.len() });
    }
    if text.contains('\0') {
        return Err(TopicError::Nul);
    }
    let levels = text.split('/').count();
    if levels > max_levels {
        return Err(TopicError::TooDeep { levels, limit: max_levels });
    }
    Ok(())
}

/// A topic name, with at least one character and without wildcards. A topic name is cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicName(Arc<str>);

impl TopicName {
    /// Parses and validates a topic name.
    ///
    /// * Errors: [`TopicError`], which explains why the topic name is invalid.
    pub fn parse(text: &str) -> Result<Self, TopicError> {
        check_text(text, MAX_NAME_LEVELS)?;
        if text.contains(['+', '#']) {
            return Err(TopicError::WildcardInName);
        }
        Ok(Self(text.into()))
    }

    /// Returns the topic name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the levels of the topic name: at least one, and any of them can be empty.
    pub fn levels(&self) -> impl Iterator<Item = &str> {
        self.0.split('/')
    }

    /// Whether the name begins with `$`. If a topic name begins with `$`, filters that begin with a
    /// wildcard do not match it.
    pub fn is_system(&self) -> bool {
        self.0.starts_with('$')
    }
}

/// A valid topic filter, without the prefix `$share/`. A topic filter is cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicFilter(Arc<str>);

impl TopicFilter {
    /// Parses and validates a topic filter. This function rejects the prefix `$share/`; use
    /// [`Subscription`] to parse shared subscriptions.
    ///
    /// * Errors: [`TopicError`], which explains why the topic filter is invalid.
    pub fn parse(text: &str) -> Result<Self, TopicError> {
        check_text(text, MAX_FILTER_LEVELS)?;
        if text.starts_with(SHARE_PREFIX) || text == "$share" {
            return Err(TopicError::ShareGroup);
        }
        let mut wildcards = 0;
        let mut levels = text.split('/').peekable();
        while let Some(level) = levels.next() {
            if !level.contains(['+', '#']) {
                continue;
            }
            let last = levels.peek().is_none();
            if level != "+" && !(level == "#" && last) {
                return Err(TopicError::WildcardMisplaced);
            }
            wildcards += 1;
        }
        if wildcards > MAX_WILDCARDS {
            return Err(TopicError::TooManyWildcards { wildcards });
        }
        Ok(Self(text.into()))
    }

    /// Returns the topic filter as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the levels of the topic filter: at least one, and any of them can be empty.
    pub fn levels(&self) -> impl Iterator<Item = &str> {
        self.0.split('/')
    }

    /// Whether the filter contains a `+` or a `#`. A filter without a wildcard matches only the
    /// identical topic name.
    pub fn has_wildcard(&self) -> bool {
        self.0.contains(['+', '#'])
    }

    /// Whether the filter matches the topic name `name`. For many filters at once, use
    /// [`crate::TopicIndex`], which gives the same answers.
    pub fn matches(&self, name: &TopicName) -> bool {
        filter_matches(&self.0, &name.0)
    }
}

/// Returns true if a topic filter matches a topic name. Both are passed as plain strings, and the
/// filter must be valid.
pub fn filter_matches(filter: &str, name: &str) -> bool {
    let mut wanted = filter.split('/');
    let mut given = name.split('/');
    let mut root = true;
    loop {
        // A wildcard at the first level does not match names that begin with `$` (§4.7.2).
        let hidden = root && name.starts_with('$');
        root = false;
        match (wanted.next(), given.next()) {
            // The filter `a/#` also matches the topic name `a`.
            (Some("#"), _) => return !hidden,
            (Some("+"), Some(_)) if !hidden => {}
            (Some(wanted), Some(given)) if wanted == given => {}
            (None, None) => return true,
            (None | Some(_), None | Some(_)) => return false,
        }
    }
}

impl Borrow<str> for TopicFilter {
    fn borrow(&self) -> &str {
        &self.0
    }
}

/// A subscription requested by a client: a topic filter, plus a group name if the subscription is
/// shared.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Subscription {
    /// The group of a shared subscription. `None` if the subscription is not shared. Each message
    /// of a shared subscription goes to one member of the group.
    pub group: Option<Arc<str>>,
    /// The topic filter of the subscription.
    pub filter: TopicFilter,
}

impl Subscription {
    /// Parses `{filter}` or `$share/{group}/{filter}`.
    ///
    /// * Errors: [`TopicError`], which explains why the subscription is invalid.
    pub fn parse(text: &str) -> Result<Self, TopicError> {
        let Some(shared) = text.strip_prefix(SHARE_PREFIX) else {
            return Ok(Self { group: None, filter: TopicFilter::parse(text)? });
        };
        let (group, filter) = shared.split_once('/').ok_or(TopicError::ShareGroup)?;
        let plain = !group.is_empty() && !group.contains(['+', '#', '\0']);
        if !plain || group.len() > MAX_GROUP_BYTES || filter.is_empty() {
            return Err(TopicError::ShareGroup);
        }
        Ok(Self { group: Some(group.into()), filter: TopicFilter::parse(filter)? })
    }
}

impl fmt::Display for TopicName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Display for TopicFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Display for Subscription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.group {
            Some(group) => write!(f, "{SHARE_PREFIX}{group}/{}", self.filter),
            None => self.filter.fmt(f),
        }
    }
}

impl FromStr for TopicName {
    type Err = TopicError;
    fn from_str(text: &str) -> Result<Self, TopicError> {
        Self::parse(text)
    }
}

impl FromStr for TopicFilter {
    type Err = TopicError;
    fn from_str(text: &str) -> Result<Self, TopicError> {
        Self::parse(text)
    }
}

impl FromStr for Subscription {
    type Err = TopicError;
    fn from_str(text: &str) -> Result<Self, TopicError> {
        Self::parse(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> TopicName {
        text.parse().unwrap()
    }

    fn filter(text: &str) -> TopicFilter {
        text.parse().unwrap()
    }

    #[test]
    fn hostile_names_are_refused() {
        let long = "a".repeat(MAX_TOPIC_BYTES + 1);
        let deep = "/".repeat(MAX_NAME_LEVELS);
        let table = [
            ("", TopicError::Empty),
            ("a\0b", TopicError::Nul),
            ("a/+/b", TopicError::WildcardInName),
            ("a/b#", TopicError::WildcardInName),
            (&long, TopicError::TooLong { bytes: MAX_TOPIC_BYTES + 1 }),
            (&deep, TopicError::TooDeep { levels: 129, limit: 128 }),
        ];
        for (text, error) in table {
            assert_eq!(TopicName::parse(text), Err(error), "{text:?}");
        }
        for text in ["/", "a//b", "$SYS/x", " ", "\u{feff}a", &"/".repeat(127)] {
            assert_eq!(TopicName::parse(text).unwrap().as_str(), text);
        }
    }

    #[test]
    fn hostile_filters_are_refused() {
        let deep = "a/".repeat(16) + "a";
        let wild = "+/".repeat(8) + "#";
        let table = [
            ("", TopicError::Empty),
            ("\0", TopicError::Nul),
            ("a/#/b", TopicError::WildcardMisplaced),
            ("a#", TopicError::WildcardMisplaced),
            ("##", TopicError::WildcardMisplaced),
            ("a/b+", TopicError::WildcardMisplaced),
            ("++/a", TopicError::WildcardMisplaced),
            ("$share/g/a", TopicError::ShareGroup),
            (&deep, TopicError::TooDeep { levels: 17, limit: 16 }),
            (&wild, TopicError::TooManyWildcards { wildcards: 9 }),
        ];
        for (text, error) in table {
            assert_eq!(TopicFilter::parse(text), Err(error), "{text:?}");
        }
        for text in ["#", "+", "/", "+/+", "a/+/#", "/+", "$SYS/#", "a//b"] {
            assert_eq!(filter(text).as_str(), text);
        }
    }

    #[test]
    fn shared_subscriptions_are_parted() {
        let shared = Subscription::parse("$share/workers/a/+/#").unwrap();
        assert_eq!(shared.group.as_deref(), Some("workers"));
        assert_eq!(shared.filter, filter("a/+/#"));
        assert_eq!(shared.to_string(), "$share/workers/a/+/#");
        let plain = Subscription::parse("a/b").unwrap();
        assert_eq!((plain.group.is_none(), plain.to_string().as_str()), (true, "a/b"));
        let group = "g".repeat(MAX_GROUP_BYTES + 1);
        for text in [
            "$share",
            "$share/",
            "$share/g",
            "$share/g/",
            "$share//a",
            "$share/+/a",
            "$share/g#/a",
            "$share/g/$share/h/a",
            &format!("$share/{group}/a"),
        ] {
            assert_eq!(Subscription::parse(text), Err(TopicError::ShareGroup), "{text:?}");
        }
    }

    #[test]
    fn matching_follows_the_specification() {
        let yes = [
            ("sport/tennis/#", "sport/tennis"),
            ("sport/tennis/#", "sport/tennis/a/b"),
            ("sport/#", "sport"),
            ("#", "a/b/c"),
            ("#", "/"),
            ("sport/+", "sport/"),
            ("+/+", "/finance"),
            ("/+", "/finance"),
            ("+", "a"),
            ("$SYS/#", "$SYS/a"),
            ("$SYS/+/b", "$SYS/a/b"),
            ("a/+/c", "a//c"),
            ("a/#", "a/$x"),
        ];
        for (wanted, given) in yes {
            assert!(filter(wanted).matches(&name(given)), "{wanted} wants {given}");
        }
        let no = [
            ("sport/+", "sport"),
            ("+", "/finance"),
            ("#", "$SYS/a"),
            ("+/a", "$SYS/a"),
            ("+", "$SYS"),
            ("a/b", "a/b/c"),
            ("a/b/c", "a/b"),
            ("a/B", "a/b"),
            ("a/#", "ab"),
        ];
        for (wanted, given) in no {
            assert!(!filter(wanted).matches(&name(given)), "{wanted} does not want {given}");
        }
    }
}
