//! Draws the scenario of one seed from a swarm: its features, the number of its faults, and their
//! kinds.
//!
//! The faults keep a budget: outside a disaster, they destroy no majority of the copies. Each draw
//! depends only on the seed and its own name, so a new feature leaves the others as they were.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use toml::{Table, Value};

use crate::error::{ScenarioError, quote};
use crate::value::Share;
use crate::{Fault, FaultKind, Scenario, check};

/// A table `[[feature]]` of a scenario: settings that only some seeds have.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Feature {
    /// The title of a run names its features.
    pub name: String,
    /// The share of the seeds that have it, among those that have what it needs.
    pub share: Share,
    /// A seed has at most one feature of a group.
    pub group: Option<String>,
    /// Earlier features or groups that the seed must all have.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub needs: Vec<String>,
    /// The kinds of faults that a seed with it does not draw.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub without: Vec<FaultKind>,
    /// The keys of the scenario that it replaces, like `set.devices.adr = true`.
    #[schemars(with = "serde_json::Map<String, serde_json::Value>")]
    pub set: Table,
}

impl Feature {
    fn is(&self, name: &str) -> bool {
        self.name == name || self.group.as_deref() == Some(name)
    }
}

/// Returns the 16 random bits that a seed has for this name. The mixing is that of SplitMix64.
fn bits(seed: u64, name: &str) -> u16 {
    let mix = |state: u64, byte: u8| {
        let mut x = state.wrapping_add(0x9E37_79B9_7F4A_7C15) ^ u64::from(byte);
        x = (x ^ (x >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        x = (x ^ (x >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        x ^ (x >> 31)
    };
    let [.., high, low] = name.bytes().fold(seed, mix).to_be_bytes();
    u16::from_be_bytes([high, low])
}

fn pick<'a, T>(seed: u64, name: &str, among: &'a [T]) -> Option<&'a T> {
    among.get(usize::from(bits(seed, name)).checked_rem(among.len())?)
}

fn overlay(table: &mut Table, set: &Table) {
    for (key, value) in set {
        match (table.get_mut(key), value) {
            (Some(Value::Table(inner)), Value::Table(set)) => overlay(inner, set),
            _ => drop(table.insert(key.clone(), value.clone())),
        }
    }
}

impl Scenario {
    /// Returns the scenario as this seed runs it, with the features and faults that the seed draws.
    ///
    /// Errors: these features do not fit together.
    pub fn for_seed(&self, seed: u64) -> Result<Self, ScenarioError> {
        let features = self.draw_features(seed);
        let mut drawn = self.with_features("the swarm", &features)?;
        let own_faults = features.iter().any(|feature| feature.set.contains_key("fault"));
        if !own_faults {
            drawn.fault.clone_from(&self.fault);
            let longer_by = drawn.duration.0.saturating_sub(self.duration.0);
            drawn.fault.iter_mut().for_each(|fault| fault.at.0.end += longer_by);
        }
        drawn.fault.retain(|fault| features.iter().all(|it| !it.without.contains(&fault.kind)));
        if let Some(count) = pick(seed, "faults", &std::mem::take(&mut drawn.fault_counts)) {
            drawn.fault = drawn.draw_faults(seed, *count);
        }
        if drawn.fuota.devices.is_some() {
            drawn.fuota.version.get_or_insert(if seed.is_multiple_of(2) { 1 } else { 2 });
        }
        if !features.is_empty() {
            let names: Vec<&str> = features.iter().map(|feature| feature.name.as_str()).collect();
            drawn.title = format!("{}: {}", drawn.title, names.join(", "));
        }
        Ok(drawn)
    }

    fn draw_features(&self, seed: u64) -> Vec<&Feature> {
        let mut drawn: Vec<&Feature> = Vec::new();
        // The features of a group lie side by side on the range from 0 to 1.
        let mut positions: BTreeMap<&str, f64> = BTreeMap::new();
        for feature in &self.feature {
            let group = feature.group.as_ref().unwrap_or(&feature.name);
            let position =
                positions.entry(group).or_insert(f64::from(bits(seed, group)) / 65_536.0);
            let is_drawn = (0.0..feature.share.0).contains(position);
            *position -= feature.share.0;
            let has = |name: &String| drawn.iter().any(|earlier| earlier.is(name));
            if is_drawn && feature.needs.iter().all(has) {
                drawn.push(feature);
            }
        }
        drawn
    }

    fn draw_faults(&self, seed: u64, count: u8) -> Vec<Fault> {
        let mut pool: Vec<&Fault> = self.fault.iter().filter(|it| check::fits(self, it)).collect();
        let mut budget =
            if self.disaster { u32::MAX } else { self.nodes.on_disk().saturating_sub(1) / 2 };
        let cost =
            |fault: &Fault| u32::from(fault.kind.destroys_a_copy()) * fault.times.unwrap_or(1);
        let mut faults = Vec::new();
        for number in 0..count {
            pool.retain(|fault| cost(fault) <= budget);
            let Some(&fault) = pick(seed, &format!("fault {number}"), &pool) else { break };
            budget -= cost(fault);
            faults.push(fault.clone());
        }
        faults
    }

    /// Returns the scenario with these features, and with no faults but theirs.
    ///
    /// * `place`: what an error begins with.
    fn with_features(&self, place: &str, features: &[&Feature]) -> Result<Self, ScenarioError> {
        let plain = Self { feature: Vec::new(), fault: Vec::new(), ..self.clone() };
        let Some(last) = features.last() else { return Ok(plain) };
        let refused = |why: String| ScenarioError::Value {
            file: place.to_owned(),
            why: format!("with the feature `{}`: {why}", quote(&last.name)),
        };
        let mut table = Table::try_from(plain).map_err(|error| refused(error.to_string()))?;
        features.iter().for_each(|feature| overlay(&mut table, &feature.set));
        if table.contains_key("feature") {
            return Err(refused("a feature cannot have features".to_owned()));
        }
        Self::parse("", &table.to_string()).map_err(|error| {
            let text = error.to_string();
            // The line is one of the merged text, which nobody sees.
            refused(text.split_once(": ").map_or(&*text, |(_, why)| why).to_owned())
        })
    }

    /// Returns the scenario with each of its features, and with what that feature needs.
    ///
    /// Errors: a feature has a key or a value that no scenario may have, or needs an unknown one.
    pub(crate) fn variants(&self, file: &str) -> Result<Vec<Self>, ScenarioError> {
        let variant = |(place, last): (usize, &Feature)| {
            let (mut features, mut needs) = (vec![last], last.needs.clone());
            for earlier in self.feature[..place].iter().rev() {
                if needs.extract_if(.., |name| earlier.is(name)).count() > 0 {
                    needs.extend_from_slice(&earlier.needs);
                    features.insert(0, earlier);
                }
            }
            let Some(name) = needs.first() else { return self.with_features(file, &features) };
            let why = format!("no feature `{}` precedes `{}`", quote(name), quote(&last.name));
            Err(ScenarioError::Value { file: file.to_owned(), why })
        };
        self.feature.iter().enumerate().map(variant).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SWARM: &str = r#"
        title = "a"
        duration = "9s"
        fault_counts = [1, 4]
        fault = [
            { kind = "wipe_disk", node = "any", at = "1s..8s" },
            { kind = "kill", node = "n2", at = "1s..8s" },
            { kind = "reboot", device = "any", at = "1s..8s" },
        ]
        feature = [
            { name = "two", group = "cluster", share = 0.25, set.nodes.count = 2 },
            { name = "three", group = "cluster", share = 0.5, set.nodes.count = 3 },
            { name = "ring", needs = ["cluster"], share = 0.5, set.nodes.ring = true },
        ]
    "#;

    fn drawn(text: &str) -> Vec<Scenario> {
        let swarm = Scenario::parse("a.toml", text).unwrap();
        (0..400).map(|seed| swarm.for_seed(seed).unwrap()).collect()
    }

    #[test]
    fn features_are_drawn_by_their_shares_groups_and_needs() {
        let all = drawn(SWARM);
        let count = |nodes, ring| {
            all.iter().filter(|one| (one.nodes.count, one.nodes.ring) == (nodes, ring)).count()
        };
        assert_eq!(count(1, true), 0);
        for (found, expected) in
            [(count(1, false), 100), (count(2, true), 50), (count(3, true), 100)]
        {
            assert!(found.abs_diff(expected) < 25, "{found} instead of {expected}");
        }
    }

    #[test]
    fn only_a_disaster_destroys_a_majority_of_the_copies() {
        let most_wiped = |all: &[Scenario], nodes| {
            let wiped = |one: &Scenario| {
                one.fault.iter().filter(|fault| fault.kind == FaultKind::WipeDisk).count()
            };
            all.iter().filter(|one| one.nodes.count == nodes).map(wiped).max().unwrap()
        };
        let all = drawn(SWARM);
        assert!(all.iter().all(|one| [1, 4].contains(&one.fault.len())));
        assert_eq!([1, 2, 3].map(|nodes| most_wiped(&all, nodes)), [0, 0, 1]);
        assert!(most_wiped(&drawn(&format!("disaster = true{SWARM}")), 3) > 1);
    }

    #[test]
    fn a_feature_keeps_kinds_of_faults_out_of_the_draw() {
        let all = drawn(&SWARM.replace("set.nodes.ring", r#"without = ["kill"], set.nodes.ring"#));
        let has_kills = |ring| {
            let of_seeds = all.iter().filter(|one| one.nodes.ring == ring);
            of_seeds.flat_map(|one| &one.fault).any(|fault| fault.kind == FaultKind::Kill)
        };
        assert_eq!([has_kills(false), has_kills(true)], [true, false]);
    }

    #[test]
    fn what_is_drawn_is_a_scenario_that_draws_nothing() {
        for scenario in drawn(SWARM).iter().take(50) {
            let read = Scenario::parse("drawn.toml", &scenario.to_toml().unwrap()).unwrap();
            assert_eq!(read.for_seed(1).as_ref(), Ok(scenario));
        }
    }

    #[test]
    fn a_mistake_in_a_swarm_is_named_before_any_seed_draws_it() {
        for (right, wrong, said) in [
            ("nodes.ring", "nodes.rng", "feature `ring`: there is no key `rng`"),
            ("count = 3", "count = 30", "feature `three`: nodes.count is 30"),
            (r#"["cluster"]"#, r#"["clusters"]"#, "no feature `clusters` precedes `ring`"),
            ("\"n2\"", "\"n4\"", "fault 2 (kill): there is no `n4`"),
        ] {
            let error = Scenario::parse("a.toml", &SWARM.replace(right, wrong)).unwrap_err();
            assert!(error.to_string().contains(said), "{error}");
        }
    }
}
