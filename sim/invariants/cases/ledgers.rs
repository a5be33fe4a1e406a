//! The five ledgers: the rules that say what devices and applications get. They hold under every
//! fault that leaves a majority of the copies, and have no exemptions.

use super::Rule;

/// One promise, and the rules that check it.
pub(crate) struct Ledger {
    pub(crate) name: &'static str,
    pub(crate) promise: &'static str,
    pub(crate) rules: &'static [Rule],
}

pub(crate) const LEDGERS: [Ledger; 5] = [
    Ledger {
        name: "keys",
        promise: "No key stream, frame counter, JoinNonce or DevNonce serves twice, and no secret \
                  leaks.",
        rules: &[
            Rule::Keystreams,
            Rule::FCnts,
            Rule::DevNonces,
            Rule::JoinNonces,
            Rule::Secrets,
            Rule::GroupFrames,
        ],
    },
    Ledger {
        name: "readings",
        promise: "Every event was sent by a device, once. What was acknowledged or delivered \
                  reaches every integration, with its values.",
        rules: &[Rule::Acceptances, Rule::Promised, Rule::EarlyAcks, Rule::Arrivals, Rule::Values],
    },
    Ledger {
        name: "commands",
        promise: "A device takes its items in order, and no more often than its class allows. Each \
                  has an outcome, and `acknowledged` is true.",
        rules: &[Rule::QueueItems],
    },
    Ledger {
        name: "state",
        promise: "The API is linearizable, and the replicas are equal.",
        rules: &[Rule::Calls, Rule::Entries],
    },
    Ledger {
        name: "air",
        promise: "Every transmission is legal in its region.",
        rules: &[Rule::Transmissions, Rule::DutyCycles],
    },
];

#[test]
fn no_ledger_has_an_exemption() {
    for rule in LEDGERS.iter().flat_map(|ledger| ledger.rules) {
        assert_eq!(rule.exemptions(), [], "{rule:?}");
    }
}
