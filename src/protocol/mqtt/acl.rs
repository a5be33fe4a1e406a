//! Decides which topics an account can read and write. An account without permissions cannot use
//! any topic.
//!
//! Each permission of an account (`grants`) is a topic filter. A client is allowed to subscribe to
//! a filter even if its account can read only some of the topics that the filter matches. The node
//! then withholds every message that the account is not allowed to read. For example, an account
//! that can read `application/{id}/#` can subscribe to `#`, but receives only the messages below
//! `application/{id}`. A PUBLISH is allowed if its topic name matches at least one of the account's
//! permitted filters. This module stores no permissions: the caller passes the account's
//! permissions to each function.

use crate::{TopicFilter, TopicName};

/// Whether the account can receive or publish a message with this topic. The topic is allowed if at
/// least one permission matches it.
pub fn covers<'a>(grants: impl IntoIterator<Item = &'a TopicFilter>, topic: &TopicName) -> bool {
    grants.into_iter().any(|grant| grant.matches(topic))
}

/// Whether an account is allowed to read none, some or all of the topics that match a subscription
/// filter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Coverage {
    /// The account is not allowed to use any topic that matches the filter. The node must reject
    /// the subscription, because the client would never receive a message.
    Nothing,
    /// The account can read some of the topics that the filter matches, but no single permission
    /// covers them all. The node must accept the subscription, and check the account's read
    /// permission for each message.
    Part,
    /// A single permission covers all topics that match the filter. The account is allowed to read
    /// every matching message, so the node can skip the per-message permission check.
    Whole,
}

/// Returns whether the permissions cover none, some or all of the topics that the filter `wanted`
/// matches.
///
/// The function compares the filter with one permission at a time. Several permissions together
/// might cover every matching topic, although no single permission does. In that case, the function
/// returns [`Coverage::Part`]. Returning `Part` instead of `Whole` is safe: it only makes the node
/// check the read permission for every message, which is slower.
pub fn coverage<'a>(
    grants: impl IntoIterator<Item = &'a TopicFilter>,
    wanted: &TopicFilter,
) -> Coverage {
    let one = |grant: &TopicFilter| {
        if contains(grant, wanted) {
            Coverage::Whole
        } else if overlaps(grant, wanted) {
            Coverage::Part
        } else {
            Coverage::Nothing
        }
    };
    grants.into_iter().map(one).max().unwrap_or(Coverage::Nothing)
}

/// Compares the first level of one filter with the first level of another. Returns true if the
/// first argument is a wildcard and the second begins with `$`. In MQTT, a leading wildcard never
/// matches a topic that begins with `$`.
fn hidden(level: &str, other: &str) -> bool {
    matches!(level, "+" | "#") && other.starts_with('$')
}

/// Whether `outer` matches every topic name that `inner` matches.
fn contains(outer: &TopicFilter, inner: &TopicFilter) -> bool {
    let (mut outer, mut inner) = (outer.levels(), inner.levels());
    let mut root = true;
    loop {
        match (outer.next(), inner.next()) {
            (Some(a), Some(b)) if root && hidden(a, b) => return false,
            (Some("#"), _) => return true,
            (Some("+"), Some(b)) if b != "#" => {}
            (Some(a), Some(b)) if a == b => {}
            (None, None) => return true,
            (None | Some(_), None | Some(_)) => return false,
        }
        root = false;
    }
}

/// Whether there is a topic name that both filters match.
fn overlaps(one: &TopicFilter, other: &TopicFilter) -> bool {
    let (mut one, mut other) = (one.levels(), other.levels());
    let mut root = true;
    loop {
        match (one.next(), other.next()) {
            (Some(a), Some(b)) if root && (hidden(a, b) || hidden(b, a)) => return false,
            (Some("#"), _) | (_, Some("#")) => return true,
            (Some("+"), Some(_)) | (Some(_), Some("+")) => {}
            (Some(a), Some(b)) if a == b => {}
            (None, None) => return true,
            (None | Some(_), None | Some(_)) => return false,
        }
        root = false;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn filter(text: &str) -> TopicFilter {
        text.parse().unwrap()
    }

    #[test]
    fn a_wide_subscription_is_granted_and_filtered() {
        let grants = [filter("application/7/#")];
        assert_eq!(coverage(&grants, &filter("#")), Coverage::Part);
        assert!(covers(&grants, &"application/7/device/1/event/up".parse().unwrap()));
        assert!(covers(&grants, &"application/7".parse().unwrap()));
        assert!(!covers(&grants, &"application/70/device/1/event/up".parse().unwrap()));
        assert!(!covers(&[], &"application/7".parse().unwrap()), "default deny");
    }

    #[test]
    fn coverage_by_example() {
        let table = [
            ("application/7/#", "application/7/device/+/event/up", Coverage::Whole),
            ("application/7/#", "application/+/device/+/event/up", Coverage::Part),
            ("application/7/#", "application/8/#", Coverage::Nothing),
            ("application/7/#", "application/7", Coverage::Whole),
            ("application/7/#", "application/7/#", Coverage::Whole),
            ("a/+", "a/#", Coverage::Part),
            ("a/+", "a/+/b", Coverage::Nothing),
            ("a/+", "a", Coverage::Nothing),
            ("#", "$SYS/#", Coverage::Nothing),
            ("$SYS/#", "#", Coverage::Nothing),
            ("+/a", "$SYS/a", Coverage::Nothing),
            ("#", "+/+", Coverage::Whole),
        ];
        for (grant, wanted, expected) in table {
            assert_eq!(coverage(&[filter(grant)], &filter(wanted)), expected, "{grant} {wanted}");
        }
    }

    proptest! {
        #[test]
        fn coverage_agrees_with_matching(
            grant in "[$ab]?[ab/+]{0,3}(/#)?",
            wanted in "[$ab]?[ab/+]{0,3}(/#)?",
            names in proptest::collection::vec("[$ab]?[ab/]{1,4}", 1..20),
        ) {
            let (Ok(grant), Ok(wanted)) = (TopicFilter::parse(&grant), TopicFilter::parse(&wanted))
            else { return Ok(()) };
            let coverage = coverage([&grant], &wanted);
            for name in names {
                let name = TopicName::parse(&name).unwrap();
                match coverage {
                    Coverage::Whole => prop_assert!(!wanted.matches(&name) || grant.matches(&name)),
                    Coverage::Nothing => {
                        prop_assert!(!(wanted.matches(&name) && grant.matches(&name)));
                    }
                    Coverage::Part => {}
                }
            }
        }
    }
}
