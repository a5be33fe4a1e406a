//! The inputs of MQTT connections that wait for the node's main loop, which handles frames first.
//!
//! The connections take turns. One read can hold a thousand packets, each with thousands of
//! subscribers, so its bytes go to the node in parts. A part grows only while the parts are quick.

use std::collections::VecDeque;

use clock::{Duration, Instant};
use node::Input;

/// Size of the first part of each read, and of every part while the parts are slow.
const PART_BYTES_MIN: usize = 256;
/// After a part that took less than [`QUICK`], the next part is this many times as large.
const GROWTH: usize = 4;
const QUICK: Duration = Duration::from_micros(500);

/// An input, or what is left of it.
pub(crate) struct Waiting<T> {
    input: Input,
    part_bytes: usize,
    /// For a read: when its first bytes have arrived, and a guard. That is dropped when the read is
    /// handled to its end, which lets the connection's reader go on.
    read: Option<(Instant, T)>,
}

/// Each connection has at most one read in this queue.
pub(crate) struct StreamInputs<T>(VecDeque<Waiting<T>>);

impl<T> StreamInputs<T> {
    pub(crate) const fn new() -> Self {
        Self(VecDeque::new())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn push(&mut self, input: Input) {
        self.0.push_back(Waiting { input, part_bytes: PART_BYTES_MIN, read: None });
    }

    pub(crate) fn push_read(&mut self, input: Input, since: Instant, guard: T) {
        self.0.push_back(Waiting { input, part_bytes: PART_BYTES_MIN, read: Some((since, guard)) });
    }

    /// Moves reads to another queue, chosen by the time of their first bytes.
    pub(crate) fn move_to(&mut self, other: &mut Self, is_chosen: impl Fn(Instant) -> bool) {
        for waiting in core::mem::take(&mut self.0) {
            let moves = waiting.read.as_ref().is_some_and(|(since, _)| is_chosen(*since));
            if moves { other.0.push_back(waiting) } else { self.0.push_back(waiting) }
        }
    }

    /// Returns the next input for the node. If that is only a part, the rest comes with it and
    /// belongs into [`Self::put_back`].
    pub(crate) fn pop(&mut self) -> Option<(Input, Option<Waiting<T>>)> {
        let mut first = self.0.pop_front()?;
        if let Input::StreamBytes { stream, bytes } = &mut first.input
            && bytes.len() > first.part_bytes
        {
            let (stream, bytes) = (*stream, bytes.split_to(first.part_bytes));
            return Some((Input::StreamBytes { stream, bytes }, Some(first)));
        }
        drop(first.read);
        Some((first.input, None))
    }

    /// Queues the rest of an input behind all others. Its last part `took` this long.
    pub(crate) fn put_back(&mut self, mut rest: Waiting<T>, took: Duration) {
        rest.part_bytes = if took < QUICK {
            rest.part_bytes * GROWTH
        } else {
            PART_BYTES_MIN.max(rest.part_bytes / 2)
        };
        self.0.push_back(rest);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use broker::StreamId;

    use super::*;

    /// The stream and the length of each part, if every part takes the time `took`.
    fn parts(reads: &[usize], took: Duration) -> Vec<(u64, usize)> {
        let (mut inputs, guard, mut parts) = (StreamInputs::new(), Arc::new(()), Vec::new());
        for (stream, length) in (1..).map(StreamId).zip(reads) {
            let bytes = vec![0; *length].into();
            inputs.push_read(
                Input::StreamBytes { stream, bytes },
                Instant::ZERO,
                Arc::clone(&guard),
            );
        }
        while let Some((Input::StreamBytes { stream, bytes }, rest)) = inputs.pop() {
            parts.push((stream.0, bytes.len()));
            rest.into_iter().for_each(|rest| inputs.put_back(rest, took));
            assert_eq!(Arc::strong_count(&guard) - 1, inputs.0.len(), "readers that wait");
        }
        parts
    }

    #[test]
    fn a_costly_read_is_handled_in_small_parts_and_others_get_their_turn() {
        let parts = parts(&[1_000, 2], Duration::from_millis(5));
        assert_eq!(parts, [(1, 256), (2, 2), (1, 256), (1, 256), (1, 232)]);
    }

    #[test]
    fn a_cheap_read_needs_few_parts() {
        let parts = parts(&[16_384], Duration::ZERO);
        assert_eq!(parts, [(1, 256), (1, 1_024), (1, 4_096), (1, 11_008)]);
    }
}
