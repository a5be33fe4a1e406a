//! Parses the settings `history.*`.

use std::time::Duration;

use node::HistoryConfig;
use user_text::duration;

use super::{ConfigError, Values, parse};

/// An hour is summed from its frames after its end, so they must last that long.
const FRAMES_AGE_MIN: Duration = Duration::from_hours(2);
/// The store counts ages in seconds of 32 bits.
const FRAMES_AGE_MAX: Duration = Duration::from_hours(3_650 * 24);
/// A smaller bound would not hold the rows of one flush.
const BYTES_MIN: u64 = 1 << 20;

impl Values<'_> {
    pub(super) fn history(&self, factor: Option<u8>) -> Result<HistoryConfig, ConfigError> {
        let bound = |text: &str| match parse::bytes(text)? {
            bytes @ BYTES_MIN.. => Ok(bytes),
            _ => Err("at least 1MiB is needed".to_owned()),
        };
        let mut config = HistoryConfig { initial_factor: factor, ..HistoryConfig::default() };
        config.tables.frames_age = self.history_frames_age.read(|text| match duration(text)? {
            age if (FRAMES_AGE_MIN..=FRAMES_AGE_MAX).contains(&age) => Ok(age),
            _ => Err("2h to 3650d is needed".to_owned()),
        })?;
        config.tables.frames_bytes = self.history_frames_bytes.read(bound)?;
        config.tables.memory_bytes = self.history_memory_bytes.read(bound)?;
        config.tombstone_lifetime = self.history_tombstone_lifetime.read(|text| {
            Some(duration(text)?)
                .filter(|time| !time.is_zero())
                .ok_or("more than 0 is needed".into())
        })?;
        Ok(config)
    }
}

#[cfg(test)]
mod tests {
    use super::super::RawSettings;
    use super::*;

    fn read(name: &str, text: &str) -> Result<HistoryConfig, ConfigError> {
        let mut source = RawSettings::defaults();
        source.add("test", name, text.into())?;
        Ok(source.finish()?.serve.history)
    }

    #[test]
    fn the_defaults_are_those_of_the_node_and_useless_bounds_are_refused() {
        assert_eq!(read("node.host", "127.0.0.1").unwrap(), HistoryConfig::default());
        assert_eq!(read("history.frames_age", "2h").unwrap().tables.frames_age, FRAMES_AGE_MIN);
        for (name, text, why) in [
            ("history.frames_age", "119m", "2h to 3650d"),
            ("history.frames_age", "3651d", "2h to 3650d"),
            ("history.frames_bytes", "1023KiB", "at least 1MiB"),
            ("history.memory_bytes", "0", "at least 1MiB"),
            ("history.tombstone_lifetime", "0s", "more than 0"),
        ] {
            let error = read(name, text).unwrap_err().to_string();
            assert!(error.contains(name) && error.contains(why), "{error}");
        }
    }
}
