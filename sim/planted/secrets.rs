//! Checks that the simulator's deliberate security bugs really make a node insecure. Each test
//! enables one deliberate bug, and confirms that the bug really leaks a plaintext key to storage or
//! to a log.

use std::sync::{Arc, Mutex};

use ::secrets::Vault;
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Metadata, Subscriber};

use super::bench::{APP_KEY, Bench};
use super::*;
use crate::runtime::locked;

#[test]
fn a_sealed_key_stands_beside_its_ciphertext() {
    let in_clear = || {
        let sealed = Vault::new(1, &[4; 32]).seal(b"root", [9; 24], APP_KEY.expose());
        assert_eq!(**Vault::new(1, &[4; 32]).open(b"root", &sealed).unwrap(), APP_KEY.expose()[..]);
        sealed.nonce.starts_with(APP_KEY.expose())
    };
    assert_eq!(both(Bug::KeyInClear, in_clear), (false, true));
}

/// Collects the text of all log messages, with all their fields.
#[derive(Clone, Default)]
struct LogText(Arc<Mutex<String>>);

impl Visit for LogText {
    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        locked(&self.0).push_str(&format!("{field}={value:?} "));
    }
}

impl Subscriber for LogText {
    fn enabled(&self, _: &Metadata<'_>) -> bool {
        true
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn event(&self, event: &Event<'_>) {
        event.record(&mut self.clone());
    }

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

#[test]
fn a_root_key_is_in_a_log_line() {
    let logged = || {
        let lines = LogText::default();
        let guard = tracing::subscriber::set_default(lines.clone());
        Bench::new().join(1, 1);
        drop(guard);
        locked(&lines.0).contains(&"07".repeat(16))
    };
    assert_eq!(both(Bug::SecretInLog, logged), (false, true));
}
