//! The options of `tern cluster set` that change the limits of the MQTT broker.

use api::wire::ClusterSettings;

/// The limits to change.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "Limits of the MQTT broker")]
pub(crate) struct MqttLimits {
    /// The most topics with a retained message.
    #[arg(long, value_name = "COUNT")]
    max_retained_messages: Option<u64>,
    /// The most bytes of all retained messages.
    #[arg(long, value_name = "SIZE", value_parser = size)]
    max_retained_bytes: Option<u64>,
    /// The most persistent MQTT sessions, including other members of shared subscriptions.
    #[arg(long, value_name = "COUNT")]
    max_sessions: Option<u64>,
    /// The most subscriptions of all persistent sessions together.
    #[arg(long, value_name = "COUNT")]
    max_subscriptions: Option<u64>,
    /// The most subscriptions of one session, persistent or not.
    #[arg(long, value_name = "COUNT")]
    max_session_subscriptions: Option<u64>,
    /// While more messages wait for all persistent sessions, no queue grows beyond 1,000.
    #[arg(long, value_name = "COUNT")]
    max_queued_messages: Option<u64>,
    /// The most bytes of clients' messages that wait for all persistent sessions.
    #[arg(long, value_name = "SIZE", value_parser = size)]
    max_queued_bytes: Option<u64>,
    /// The most messages that wait for one persistent session.
    #[arg(long, value_name = "COUNT")]
    max_session_queued_messages: Option<u64>,
    /// The most bytes of clients' messages that wait for one persistent session.
    #[arg(long, value_name = "SIZE", value_parser = size)]
    max_session_queued_bytes: Option<u64>,
    /// The most wills that the cluster stores.
    #[arg(long, value_name = "COUNT")]
    max_wills: Option<u64>,
    /// The most bytes of all stored wills.
    #[arg(long, value_name = "SIZE", value_parser = size)]
    max_will_bytes: Option<u64>,
}

impl MqttLimits {
    pub(crate) fn to_settings(&self) -> ClusterSettings {
        ClusterSettings {
            max_retained_messages: self.max_retained_messages,
            max_retained_bytes: self.max_retained_bytes,
            max_sessions: self.max_sessions,
            max_subscriptions: self.max_subscriptions,
            max_session_subscriptions: self.max_session_subscriptions,
            max_queued_messages: self.max_queued_messages,
            max_queued_bytes: self.max_queued_bytes,
            max_session_queued_messages: self.max_session_queued_messages,
            max_session_queued_bytes: self.max_session_queued_bytes,
            max_wills: self.max_wills,
            max_will_bytes: self.max_will_bytes,
            ..ClusterSettings::default()
        }
    }
}

const UNITS: [(&str, u64); 3] = [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)];

/// Reads a number of bytes, or a size like `512MiB`.
pub(crate) fn size(text: &str) -> Result<u64, String> {
    let text = text.trim().to_lowercase();
    let in_unit =
        |(name, bytes): &(&str, u64)| Some((text.strip_suffix(&name.to_lowercase())?, *bytes));
    let (number, unit) = UNITS.iter().find_map(in_unit).unwrap_or((&text, 1));
    let bytes = number.trim().parse::<u64>().ok().and_then(|number| number.checked_mul(unit));
    bytes.ok_or_else(|| "write a whole number of bytes, KiB, MiB or GiB, like 512MiB".to_owned())
}

/// Writes a number of bytes in the largest unit that gives a whole number.
pub(crate) fn size_text(bytes: u64) -> String {
    let fits = |(_, unit): &(&str, u64)| bytes.is_multiple_of(*unit);
    let (name, unit) = UNITS.into_iter().find(fits).unwrap_or(("", 1));
    format!("{}{name}", bytes / unit)
}

/// One line for each limit in the cluster's `settings`, named like its option.
pub(crate) fn lines(mut settings: ClusterSettings) -> Vec<String> {
    let line = |field: &str, value: u64| {
        let words = field.chars().flat_map(|letter| {
            letter.is_uppercase().then_some('_').into_iter().chain(letter.to_lowercase())
        });
        let value = if field.ends_with("Bytes") { size_text(value) } else { value.to_string() };
        format!("{}: {value}", words.collect::<String>())
    };
    let mut limits = settings.limits();
    limits.sort_by_key(|(_, field, _)| *field);
    limits.into_iter().filter_map(|(_, field, value)| Some(line(field, (*value)?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_has_a_binary_unit_or_none() {
        for (text, bytes) in [("7", 7), ("512MiB", 512 << 20), (" 2 gib", 2 << 30)] {
            assert_eq!(size(text), Ok(bytes));
        }
        for text in ["", "MiB", "1.5GiB", "5MB", "-1", "99999999999999GiB"] {
            assert!(size(text).is_err(), "{text}");
        }
    }
}
