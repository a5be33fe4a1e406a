//! Waits for the answers to a question that was put to several members.
//!
//! The caller sends the question in its own format, hands in each answer, and ends the survey when
//! [`Survey::is_over`] says so.

use std::collections::BTreeSet;

use clock::Instant;

/// One open question. Members are named by `M`, and answer with an `A`.
#[derive(Debug)]
pub struct Survey<M, A> {
    deadline: Instant,
    awaited: BTreeSet<M>,
    answers: Vec<(M, A)>,
}

impl<M: Ord, A> Survey<M, A> {
    /// Begins to wait for the members that were `asked`. `own` is this node's answer.
    pub fn new(asked: BTreeSet<M>, own: Option<(M, A)>, deadline: Instant) -> Self {
        Self { deadline, awaited: asked, answers: own.into_iter().collect() }
    }

    /// Takes the first answer of a member that was asked. `None` stands for an unreadable one.
    pub fn handle_answer(&mut self, from: M, answer: Option<A>) {
        if self.awaited.remove(&from) {
            self.answers.extend(answer.map(|answer| (from, answer)));
        }
    }

    /// Returns when the survey ends at the latest.
    pub const fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Returns whether all have answered, or the time is up.
    pub fn is_over(&self, now: Instant) -> bool {
        self.awaited.is_empty() || self.deadline <= now
    }

    /// Returns the answers in the order of their arrival.
    pub fn into_answers(self) -> Vec<(M, A)> {
        self.answers
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_survey_ends_with_the_last_answer_or_at_its_deadline() {
        let deadline = Instant::from_secs(1);
        let mut survey = Survey::new([2, 3].into(), Some((1, "own")), deadline);
        survey.handle_answer(3, Some("first"));
        survey.handle_answer(3, Some("again"));
        survey.handle_answer(4, Some("not asked"));
        assert!(!survey.is_over(Instant::ZERO));
        assert!(survey.is_over(deadline));
        survey.handle_answer(2, None);
        assert!(survey.is_over(Instant::ZERO));
        assert_eq!(survey.into_answers(), [(1, "own"), (3, "first")]);
    }
}
