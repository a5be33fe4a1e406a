//! Provides a wall clock that a test can set. Only the processes that use this clock see the
//! changed time. The test clock does not affect the monotonic clock of any process.
//!
//! A process that uses the test clock preloads a small library that overrides `clock_gettime`.
//!
//! If the process has the variable `FILES_BORN_AT_US`, every file shows that creation time.

use std::path::PathBuf;

use crate::preload::Preload;

const SOURCE: &str = include_str!("wall_clock.c");

/// A fake wall clock that runs ahead of or behind the system clock by a chosen amount.
#[derive(Debug)]
pub struct WallClock(Preload);

impl WallClock {
    /// Creates a clock.
    ///
    /// * `seconds`: how far this clock is ahead of the system clock. The value is negative if this
    ///   clock is behind.
    pub fn ahead_by(seconds: i64) -> Self {
        let clock = Self(Preload::build(SOURCE));
        clock.set_ahead_by(seconds);
        clock
    }

    /// Sets the clock. The change also affects processes that are already using the clock.
    ///
    /// * `seconds`: how far this clock is ahead of the system clock. The value is negative if this
    ///   clock is behind.
    pub fn set_ahead_by(&self, seconds: i64) {
        // Write a new file and rename it over the old file, so that a process never reads a
        // half-written value.
        let new = self.0.file("new");
        std::fs::write(&new, seconds.to_string()).expect("a temporary file");
        std::fs::rename(new, self.file()).expect("one folder");
    }

    /// Returns the environment variables for a process that uses this clock.
    pub fn environment(&self) -> [(&'static str, PathBuf); 2] {
        [("LD_PRELOAD", self.0.library()), ("WALL_CLOCK_AHEAD", self.file())]
    }

    fn file(&self) -> PathBuf {
        self.0.file("ahead")
    }
}
