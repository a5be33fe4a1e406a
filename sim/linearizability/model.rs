//! Reference models that define correct behaviour for the linearizability check. This file defines
//! the [`Model`] trait and implements it for devices, gateways and applications.
//!
//! A reference model describes an object that executes operations one at a time. Given a state and
//! an operation, the model says which responses are correct. The model also computes the next
//! state. The checker in [`super::linear`] replays the recorded operations on the model in
//! different orders. The check passes if the operations can be ordered in at least one way that
//! makes every response correct.
//!
//! An object on the server can also change in the background, without any API call. For example,
//! the server removes downlinks from a queue when it sends them. Clients cannot see exactly when a
//! background change happens. The reference model therefore tracks all the states that the server
//! might currently be in. A later API response can narrow down which state the server is really in.

use std::collections::BTreeSet;
use std::fmt::Debug;

/// A reference model of an API object, such as a gateway or a downlink queue. The reference model
/// defines the correct responses when operations run one at a time.
///
/// The server can change an object without any API call, for example by sending a queued downlink.
/// The model must allow for this in every state. For example, the model must treat a queue listing
/// as correct whether or not the server has just sent a downlink. A change that the server makes
/// without an API call must never turn an incorrect response into a correct one. The
/// linearizability checker relies on this requirement to prune its search. Suppose that an
/// operation's response is valid in the current state, and that the operation changes nothing. The
/// checker then puts that operation next in the sequential order, and skips all other candidates.
/// Skipping these candidates never causes the checker to miss a valid order of the operations.
pub trait Model {
    /// The state of the modelled resource, such as the contents of a downlink queue.
    type State: Clone + Ord + Debug;
    /// An API request that reads or changes the object.
    type Input: Clone + Ord + Debug;
    /// The server's response to an API request, either a success or a rejection.
    type Output: Clone + Debug;

    /// Applies an operation whose response is known, and returns the new state. Returns `None` if a
    /// correct server could not have given this response in the given state.
    fn completed(
        state: &Self::State,
        input: &Self::Input,
        output: &Self::Output,
    ) -> Option<Self::State>;

    /// Returns whether this response implies that the operation left the object unchanged. A read
    /// changes nothing on the server, but the reference model can still learn something from the
    /// response. For example, if a read shows that a downlink has left the queue, the reference
    /// model learns that the server has sent the downlink.
    fn does_nothing(output: &Self::Output) -> bool;

    /// Applies an operation whose response was lost, assuming that the server did execute it.
    /// Returns the new state. Returns `None` if `input` changes nothing.
    fn unanswered(state: &Self::State, input: &Self::Input) -> Option<Self::State>;

    /// Returns the strings that the linearizability checker must be able to tell apart, such as
    /// object descriptions or the names of queue items. For example, the result includes every
    /// string that a client has read, because the checker must match each read to a write. All
    /// other strings can be replaced with a common placeholder without affecting the checker's
    /// verdict.
    ///
    /// * `history`: every operation paired with its response, or with `None` if no response
    ///   arrived.
    fn met(history: &[(&Self::Input, Option<&Self::Output>)]) -> BTreeSet<String>;

    /// Returns a copy of the request in which irrelevant values are replaced with a placeholder. A
    /// value is irrelevant if it cannot affect the checker's verdict, such as a description that no
    /// client ever reads. Values in the set `met` are relevant and are never replaced. The caller
    /// gets this set from `Self::met`. Using one placeholder for all irrelevant values leaves fewer
    /// distinct states, which speeds up the linearizability check.
    fn simplified(input: &Self::Input, met: &BTreeSet<String>) -> Self::Input;

    /// Returns whether executing this request could change the response to any other request. The
    /// linearizability checker ignores an unanswered request if the request cannot affect any
    /// response. `input` must already have been passed through [`Self::simplified`].
    fn helps(input: &Self::Input) -> bool;

    /// Returns pairs of operations whose relative order can be deduced from the recorded responses.
    /// In each pair, the earlier operation comes first. These ordering hints only speed up the
    /// linearizability check, and are not needed for correctness.
    fn sequences(
        history: &[(&Self::Input, Option<&Self::Output>)],
    ) -> Vec<(Self::Input, Self::Input)>;
}

/// The reference model for a device, gateway or application. The model tracks only the object's
/// description, which is a string. API clients can create, update, read and delete the object.
#[derive(Clone, Copy, Debug)]
pub struct Register;

/// An operation on a device, gateway or application. No two operations write the same value to an
/// object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RegisterInput {
    /// Creates the device, gateway or application, with the given string as its description.
    Create(String),
    /// Replaces the description of an existing device, gateway or application with the given
    /// string.
    Update(String),
    /// Deletes the object.
    Delete,
    /// Reads the value that was last written to the device, gateway or application.
    Get,
}

/// The response to an operation on a device, gateway or application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RegisterOutput {
    /// The server performed the operation successfully.
    Done,
    /// The server did not create the object because it already exists.
    AlreadyExists,
    /// The object does not exist.
    NotFound,
    /// The value that a `Get` request returned.
    Value(String),
    /// The server rejected the operation for a reason unrelated to the object's state. A rejected
    /// operation must not change anything.
    NotDone,
    /// An unexpected response, stored as text. The model always treats this response as incorrect.
    Odd(String),
}

/// The checker substitutes this placeholder for values that are written but never read, because
/// their content cannot affect the result. Using one shared placeholder leaves fewer distinct
/// states to search, so the linearizability check runs faster.
const UNREAD: &str = "(never read)";

impl Model for Register {
    type State = Option<String>;
    type Input = RegisterInput;
    type Output = RegisterOutput;

    fn completed(
        state: &Self::State,
        input: &Self::Input,
        output: &Self::Output,
    ) -> Option<Self::State> {
        use {RegisterInput as I, RegisterOutput as O};
        let fits = match (input, output) {
            (I::Create(_) | I::Update(_) | I::Delete | I::Get, O::NotDone) => true,
            (I::Create(value), O::Done) => {
                return state.is_none().then(|| Some(value.clone()));
            }
            (I::Update(value), O::Done) => {
                return state.is_some().then(|| Some(value.clone()));
            }
            (I::Delete, O::Done) => return state.is_some().then_some(None),
            (I::Create(_), O::AlreadyExists) => state.is_some(),
            (I::Update(_) | I::Delete | I::Get, O::NotFound) => state.is_none(),
            (I::Get, O::Value(read)) => state.as_ref() == Some(read),
            (I::Create(_), O::NotFound | O::Value(_) | O::Odd(_))
            | (I::Update(_) | I::Delete, O::AlreadyExists | O::Value(_) | O::Odd(_))
            | (I::Get, O::Done | O::AlreadyExists | O::Odd(_)) => false,
        };
        fits.then(|| state.clone())
    }

    fn does_nothing(output: &Self::Output) -> bool {
        *output != RegisterOutput::Done
    }

    fn unanswered(state: &Self::State, input: &Self::Input) -> Option<Self::State> {
        match input {
            RegisterInput::Create(value) => state.is_none().then(|| Some(value.clone())),
            RegisterInput::Update(value) => state.is_some().then(|| Some(value.clone())),
            RegisterInput::Delete => state.is_some().then_some(None),
            RegisterInput::Get => None,
        }
    }

    fn met(history: &[(&Self::Input, Option<&Self::Output>)]) -> BTreeSet<String> {
        let read = history.iter().filter_map(|(_, output)| match output {
            Some(RegisterOutput::Value(value)) => Some(value.clone()),
            Some(_) | None => None,
        });
        read.collect()
    }

    fn simplified(input: &Self::Input, met: &BTreeSet<String>) -> Self::Input {
        match input {
            RegisterInput::Create(value) if !met.contains(value) => {
                RegisterInput::Create(UNREAD.to_owned())
            }
            RegisterInput::Update(value) if !met.contains(value) => {
                RegisterInput::Update(UNREAD.to_owned())
            }
            RegisterInput::Create(_)
            | RegisterInput::Update(_)
            | RegisterInput::Delete
            | RegisterInput::Get => input.clone(),
        }
    }

    fn helps(input: &Self::Input) -> bool {
        match input {
            RegisterInput::Create(_) | RegisterInput::Delete => true,
            // An update never changes whether the object exists, so it cannot cause a later
            // `NotFound` or `AlreadyExists` response. An update can therefore affect another
            // response only if some client reads the new value.
            RegisterInput::Update(value) => value != UNREAD,
            RegisterInput::Get => false,
        }
    }

    fn sequences(_: &[(&Self::Input, Option<&Self::Output>)]) -> Vec<(Self::Input, Self::Input)> {
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use RegisterInput as I;
    use RegisterOutput as O;

    fn some(value: &str) -> Option<String> {
        Some(value.to_owned())
    }

    #[test]
    fn a_register_answers_by_what_is_there() {
        let (a, b) = ("a".to_owned(), "b".to_owned());
        let cases = [
            (None, I::Create(a.clone()), O::Done, Some(some("a"))),
            (some("a"), I::Create(b.clone()), O::Done, None),
            (some("a"), I::Create(b.clone()), O::AlreadyExists, Some(some("a"))),
            (None, I::Create(a.clone()), O::AlreadyExists, None),
            (some("a"), I::Update(b.clone()), O::Done, Some(some("b"))),
            (None, I::Update(b.clone()), O::Done, None),
            (None, I::Update(b.clone()), O::NotFound, Some(None)),
            (some("a"), I::Update(b.clone()), O::NotFound, None),
            (some("a"), I::Delete, O::Done, Some(None)),
            (None, I::Delete, O::Done, None),
            (None, I::Delete, O::NotFound, Some(None)),
            (some("a"), I::Get, O::Value(a.clone()), Some(some("a"))),
            (some("a"), I::Get, O::Value(b), None),
            (None, I::Get, O::Value(a.clone()), None),
            (None, I::Get, O::NotFound, Some(None)),
            (some("a"), I::Get, O::NotFound, None),
            (some("a"), I::Delete, O::NotDone, Some(some("a"))),
            (None, I::Create(a), O::Odd("not allowed".to_owned()), None),
        ];
        for (state, input, output, after) in cases {
            let text = format!("{state:?} {input:?} {output:?}");
            assert_eq!(Register::completed(&state, &input, &output), after, "{text}");
        }
    }

    #[test]
    fn values_that_nobody_read_are_as_good_as_one() {
        let (get, read) = (I::Get, O::Value("a".to_owned()));
        let met = Register::met(&[(&get, Some(&read)), (&get, None)]);
        let simple = |input: I| Register::simplified(&input, &met);
        assert_eq!(simple(I::Update("a".to_owned())), I::Update("a".to_owned()));
        assert_eq!(simple(I::Create("b".to_owned())), simple(I::Create("c".to_owned())));
        assert!(Register::helps(&simple(I::Create("b".to_owned()))));
        assert!(!Register::helps(&simple(I::Update("b".to_owned()))));
        assert!(Register::helps(&simple(I::Update("a".to_owned()))));
        assert_eq!(Register::unanswered(&None, &I::Delete), None);
        assert_eq!(Register::unanswered(&some("a"), &I::Delete), Some(None));
    }
}
