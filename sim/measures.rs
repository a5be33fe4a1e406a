//! Measures what faults cost the users: lost readings, unanswered devices, wasted downlinks.
//!
//! No server can answer every frame under every fault, so these figures are not judged. A scenario
//! can limit them with `expect.at_most`, and the sums of a swarm are compared with a baseline.

mod answers;
mod calls;
mod commands;
mod readings;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use self::answers::Answers;
use self::calls::Calls;
use self::commands::Commands;
use self::readings::Readings;
use crate::oracle::{Fact, Observation, RaftStep};

macro_rules! measures {
    ($($variant:ident $name:literal $text:literal;)*) => {
        /// A figure of a run.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum Measure {
            $(#[doc = $text] #[serde(rename = $name)] $variant,)*
        }

        impl Measure {
            /// All measures, in the order in which tables show them.
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// Returns the name that scenarios and tables use.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// Returns what is counted.
            pub const fn description(self) -> &'static str {
                match self { $(Self::$variant => $text,)* }
            }
        }
    };
}

measures! {
    Readings "readings" "readings that devices have sent";
    Unheard "unheard" "readings that no gateway has heard";
    Stranded "stranded" "readings that a gateway has heard, and no node has taken";
    Lost "lost" "readings that a node has taken, and that are no event";
    Doubled "doubled" "events that repeat the reading of another event";
    Misdated "misdated" "events with a time that is 3 s off, or 10 s late and not marked as late";
    DelayS "delay_s" "seconds that the slowest reading has taken from a gateway to its commit";
    Asked "asked" "confirmed uplinks and join-requests that a gateway has heard, with repeats";
    Unanswered "unanswered" "those of them after which the device has taken no downlink";
    SilenceS "silence_s" "seconds of the longest wait of a device for an answer";
    Commands "commands" "commands that were queued, and not cancelled";
    Unsent "unsent" "commands that no gateway has accepted";
    Missed "missed" "commands that a gateway has accepted, and their device has not taken";
    Rejected "rejected" "downlinks that their device has rejected for their counter";
    Untimely "untimely" "downlinks that a gateway has refused as too late or too early";
    Overlapping "overlapping" "downlinks that a gateway has refused because of another one";
    NotForwarded "not_forwarded" "frames of a partner's devices that have not reached the partner";
    CalledAgain "called_again" "needless calls to a join server or a partner about the same frame";
    Elections "elections" "leaders after the first";
}

impl Measure {
    /// Returns the measure with this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|measure| measure.name() == name)
    }

    /// Returns whether more of it is worse. The others tell how much has happened.
    pub const fn is_cost(self) -> bool {
        !matches!(self, Self::Readings | Self::Asked | Self::Commands)
    }
}

/// The figures of one run, or their sums over many runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Measures(BTreeMap<Measure, u64>);

impl Measures {
    /// Returns one figure.
    pub fn get(&self, measure: Measure) -> u64 {
        self.0.get(&measure).copied().unwrap_or(0)
    }

    /// Adds the figures of another run.
    pub fn add(&mut self, other: &Self) {
        other.0.iter().for_each(|(measure, more)| self.count(*measure, *more));
    }

    fn count(&mut self, measure: Measure, more: u64) {
        *self.0.entry(measure).or_default() += more;
    }

    fn lengthen(&mut self, measure: Measure, time: Duration) {
        self.0.insert(measure, self.get(measure).max(time.as_secs()));
    }

    /// Returns what an operator wants to know of one run.
    pub fn summary(&self) -> Vec<String> {
        let losses = [
            (self.get(Measure::Unheard), "no gateway heard"),
            (self.get(Measure::Stranded), "did not get from a gateway to a node"),
            (self.get(Measure::Lost), "a node took and then lost or refused"),
        ];
        let missing: u64 = losses.iter().map(|(count, _)| count).sum();
        let mut lines = vec![format!(
            "{} readings were sent, and {missing} are missing; the slowest took {} s to be stored",
            self.get(Measure::Readings),
            self.get(Measure::DelayS),
        )];
        lines.extend(causes(&losses));
        lines.push(format!(
            "{} of {} frames that asked for an answer got none; a device waited {} s at most",
            self.get(Measure::Unanswered),
            self.get(Measure::Asked),
            self.get(Measure::SilenceS),
        ));
        let (unsent, missed) = (self.get(Measure::Unsent), self.get(Measure::Missed));
        lines.push(format!(
            "{} commands were queued, and {} have not arrived",
            self.get(Measure::Commands),
            unsent + missed,
        ));
        lines.extend(causes(&[
            (unsent, "no gateway accepted"),
            (missed, "a gateway accepted, and the device did not take"),
        ]));
        for measure in [
            Measure::Doubled,
            Measure::Misdated,
            Measure::Rejected,
            Measure::Untimely,
            Measure::Overlapping,
            Measure::NotForwarded,
            Measure::CalledAgain,
            Measure::Elections,
        ] {
            let count = self.get(measure);
            lines.extend((count > 0).then(|| format!("{}: {count}", measure.description())));
        }
        lines
    }
}

fn causes(all: &[(u64, &str)]) -> impl Iterator<Item = String> {
    all.iter().filter(|(count, _)| *count > 0).map(|(count, why)| format!("  {count} that {why}"))
}

/// Takes the figures of one run. It counts what happens until the faults are healed.
#[derive(Debug, Default)]
pub struct Meter {
    measures: Measures,
    readings: Readings,
    answers: Answers,
    calls: Calls,
    commands: Commands,
    term: Option<u64>,
    is_calm: bool,
}

impl Meter {
    /// Takes the next observation of the run.
    pub fn observe(&mut self, seen: &Observation) {
        self.readings.observe(seen, self.is_calm, &mut self.measures);
        self.calls.observe(&seen.fact, self.is_calm, &mut self.measures);
        self.commands.observe(&seen.fact, self.is_calm, &mut self.measures);
        if self.is_calm {
            return;
        }
        self.is_calm = matches!(seen.fact, Fact::Calm);
        self.answers.observe(seen, &mut self.measures);
        if let Fact::Raft { step: RaftStep::Applied { term, .. }, .. } = seen.fact
            && self.term < Some(term)
        {
            let leaders = self.term.replace(term).filter(|earlier| *earlier > 0);
            self.measures.count(Measure::Elections, leaders.is_some().into());
        }
    }

    /// Returns whether the faults are over.
    pub const fn is_calm(&self) -> bool {
        self.is_calm
    }

    /// Returns the figures so far. Those of readings, commands and calls come at the end.
    pub const fn measures(&self) -> &Measures {
        &self.measures
    }
}

/// Returns the figures of facts that are a second apart.
#[cfg(test)]
fn measured(facts: impl IntoIterator<Item = Fact>) -> Measures {
    let mut meter = Meter::default();
    for (second, fact) in (0..).zip(facts) {
        meter.observe(&Observation { at: Duration::from_secs(second), fact });
    }
    meter.measures
}
