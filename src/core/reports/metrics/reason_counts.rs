//! The values of a counter whose only label is `reason`.

use std::collections::BTreeMap;

/// Counts by reason.
///
/// Counting happens for each frame, so it compares the addresses of reasons and not their text.
/// Reasons are constants of the program, which bounds the list. Equal texts at different addresses
/// are summed on export.
#[derive(Debug, Default)]
pub struct ReasonCounts(Vec<(&'static str, u64)>);

impl ReasonCounts {
    /// Adds 1.
    pub fn count(&mut self, reason: &'static str) {
        self.add(reason, 1);
    }

    /// Adds `amount`. A reason has no sample until its count is above 0.
    pub fn add(&mut self, reason: &'static str, amount: u64) {
        if amount == 0 {
            return;
        }
        match self.0.iter_mut().find(|(known, _)| std::ptr::eq(*known, reason)) {
            Some((_, count)) => *count += amount,
            None => self.0.push((reason, amount)),
        }
    }

    /// Returns the counts, sorted by reason, for [`super::Descriptor::export`].
    pub fn samples(&self) -> Vec<([String; 1], u64)> {
        let mut sums = BTreeMap::<&str, u64>::new();
        for &(reason, count) in &self.0 {
            *sums.entry(reason).or_default() += count;
        }
        sums.into_iter().map(|(reason, sum)| ([reason.to_owned()], sum)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_are_told_apart_by_their_text_wherever_it_is_stored() {
        let text: &'static str = "mic mic";
        let mut counts = ReasonCounts::default();
        counts.count(&text[..3]);
        counts.add(&text[4..], 2);
        counts.count(&text[..2]);
        counts.count(&text[..3]);
        counts.add("crc", 0);
        assert_eq!(counts.samples(), [(["mi".to_owned()], 1), (["mic".to_owned()], 4)]);
    }
}
