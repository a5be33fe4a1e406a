//! Compares what the faults of a range of seeds have cost with what they cost before.
//!
//! A change of the server's timing gives each seed another course, but not other faults. So the
//! sums move a little with every change, and only a clear rise fails.

use std::fs;
use std::ops::Range;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::{ExitStatus, print_line};
use crate::measures::{Measure, Measures};

/// A sum may rise by a fifth, and by so many more.
const SLACK: u64 = 10;

/// The sums over a range of seeds.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Baseline {
    pub(super) seeds: Range<u64>,
    pub(super) sums: Measures,
}

impl Baseline {
    /// Errors: the file cannot be written.
    pub(super) fn record(&self, file: &Path) -> Result<(), String> {
        let text = serde_json::to_string_pretty(self).map_err(|error| error.to_string())?;
        fs::write(file, text + "\n").map_err(|error| format!("{}: {error}", file.display()))
    }

    /// Prints these sums beside those in the file.
    ///
    /// Errors: the file cannot be read, or is of other seeds.
    pub(super) fn compare(&self, file: &Path) -> Result<ExitStatus, String> {
        let name = file.display();
        let bytes = fs::read(file).map_err(|error| format!("{name}: {error}"))?;
        let before: Self =
            serde_json::from_slice(&bytes).map_err(|error| format!("{name}: {error}"))?;
        if before.seeds != self.seeds {
            return Err(format!("{name} has the sums of the seeds {:?}", before.seeds));
        }
        let mut code = ExitStatus::Fine;
        print_line(&format!("{:<12} {:>8} {:>8}", "measure", "baseline", "now"));
        for &measure in Measure::ALL {
            let (then, now) = (before.sums.get(measure), self.sums.get(measure));
            let mut line = format!("{:<12} {then:>8} {now:>8}", measure.name());
            if measure.is_cost() && is_clearly_more(now, then) {
                line += "  WORSE";
                code = ExitStatus::Unmet;
            } else if measure.is_cost() && is_clearly_more(then, now) {
                line += "  better: --record keeps it so";
            }
            print_line(&line);
        }
        Ok(code)
    }
}

const fn is_clearly_more(sum: u64, other: u64) -> bool {
    sum > other + other / 5 + SLACK
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_clear_rise_of_a_cost_over_the_same_seeds_fails() {
        let file = std::env::temp_dir().join(format!("tern-baseline-{}", std::process::id()));
        let of = |seeds, sums| Baseline { seeds, sums: serde_json::from_str(sums).unwrap() };
        of(0..9, r#"{"lost": 100, "readings": 100}"#).record(&file).unwrap();
        assert_eq!(
            of(0..9, r#"{"lost": 130, "readings": 900}"#).compare(&file),
            Ok(ExitStatus::Fine)
        );
        assert_eq!(of(0..9, r#"{"lost": 131}"#).compare(&file), Ok(ExitStatus::Unmet));
        assert!(of(0..8, "{}").compare(&file).unwrap_err().ends_with("seeds 0..9"));
        fs::remove_file(file).unwrap();
    }
}
