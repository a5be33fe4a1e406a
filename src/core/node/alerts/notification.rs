//! Words one message from changes of alerts: a single alert, an all-clear, or a digest.

use std::collections::BTreeMap;

use clock::WallTime;
use reports::Alert;
use reports::alert_text::{describe, kind_name, one_line};
use store::alerts::AlertChange;

use super::View;

/// Maximum number of changes that one message lists. It only counts the others.
const LISTED_MAX: usize = 100;
/// Maximum number of characters in a subject.
const SUBJECT_MAX: usize = 160;

/// One message to people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notification {
    /// The same if the same changes are sent again. It has only letters, digits, `-` and `.`.
    pub id: String,
    /// One line.
    pub subject: String,
    /// The whole message as plain text.
    pub text: String,
    /// The changes, those about members first. An all-clear has an `ended_at`.
    pub alerts: Vec<Alert>,
    /// How many more changes the message stands for.
    pub omitted: u64,
    /// The e-mail addresses of a tenant; empty for the receivers that the settings name.
    pub to: Vec<String>,
}

fn subject(view: &View, text: &str) -> String {
    let cluster = view.state.cluster().map_or("tern", |cluster| cluster.name.as_str());
    one_line(&format!("[{cluster}] {text}")).chars().take(SUBJECT_MAX).collect()
}

fn headline(alert: &Alert) -> String {
    match alert.ended_at {
        Some(_) => format!("All clear: {}", alert.title),
        None => alert.title.clone(),
    }
}

fn paragraph(alert: &Alert) -> String {
    let (headline, Alert { detail, since, id, .. }) = (headline(alert), alert);
    match alert.ended_at {
        Some(end) => {
            let end = WallTime::from_unix_secs(end.unix_micros() / 1_000_000);
            format!("{headline}\nIt lasted from {since} to {end}.\nAlert {id}")
        }
        None => format!("{headline}\n{detail}\nAlert {id}, since {since}"),
    }
}

impl Notification {
    /// Returns the message for the test button.
    pub fn test(view: &View) -> Self {
        let name = one_line(&view.name);
        Self {
            id: format!("test.{}.{}", view.node.0, view.now.wall.unix_micros()),
            subject: subject(view, "Test of the alerts"),
            text: format!("An administrator has asked node {name} for this test of the alerts."),
            alerts: Vec::new(),
            omitted: 0,
            to: Vec::new(),
        }
    }

    /// Returns whether it is the message for the test button.
    pub const fn is_test(&self) -> bool {
        self.alerts.is_empty() && self.omitted == 0
    }

    /// * `lost`: how many earlier changes were not kept until they could be sent.
    pub(super) fn of(view: &View, id: String, mut changes: Vec<&AlertChange>, lost: u64) -> Self {
        // A stable sort, so that an all-clear stays behind its alert.
        changes.sort_by_key(|change| change.alert.key.kind);
        let ended = changes.iter().filter(|change| change.ended_at.is_some()).count();
        let (listed, rest) = changes.split_at(changes.len().min(LISTED_MAX));
        let alerts: Vec<_> = listed.iter().map(|one| describe(&one.alert, one.ended_at)).collect();
        let mut paragraphs: Vec<_> = alerts.iter().map(paragraph).collect();
        let mut counts = BTreeMap::<_, u64>::new();
        for change in rest {
            *counts.entry((change.alert.key.kind, change.ended_at.is_some())).or_default() += 1;
        }
        for ((kind, has_ended), count) in &counts {
            let what = if *has_ended { "all-clears" } else { "alerts" };
            paragraphs.push(format!("More {what} of the kind {}: {count}", kind_name(*kind)));
        }
        if lost > 0 {
            paragraphs.push(format!("Earlier changes that are no longer known: {lost}"));
        }
        let omitted = lost + counts.values().sum::<u64>();
        if omitted > 0 {
            paragraphs.push("`tern alert list` shows what is open now.".to_owned());
        }
        let mut line = alerts.first().map_or_else(|| "Alerts have changed".to_owned(), headline);
        if changes.len() > 1 {
            line = format!("{} raised, {ended} cleared. {line}", changes.len() - ended);
        }
        let (subject, text) = (subject(view, &line), paragraphs.join("\n\n"));
        Self { id, subject, text, alerts, omitted, to: Vec::new() }
    }
}
