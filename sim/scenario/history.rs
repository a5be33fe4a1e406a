//! The table `[history]` of a scenario: whether the nodes keep a history, and what operators do
//! with it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::value::SpanRange;

/// The table `[history]` of a scenario.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct History {
    /// Whether the nodes keep a history. The run then ends with a fifth phase, which compares its
    /// copies.
    pub enabled: bool,
    /// The replication factor at the beginning of the workload.
    pub factor: u8,
    /// Number of operators (0 to 20) who write, delete and read notes, each time on a random node.
    pub operators: u32,
    /// Time between two calls of an operator.
    pub every: SpanRange,
    /// Time after which the operators only read. By default, they write until the workload ends.
    pub writes_until: Option<SpanRange>,
    /// Time between two changes of the replication factor or of a node's kind of copy. By default,
    /// neither changes.
    pub change_every: Option<SpanRange>,
    /// Whether the run ends with the loss of one node for good. It takes three nodes or more.
    pub permanent_loss: bool,
}

impl Default for History {
    fn default() -> Self {
        Self {
            enabled: false,
            factor: 2,
            operators: 2,
            every: SpanRange::ms(300, 2_000),
            writes_until: None,
            change_every: None,
            permanent_loss: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::Scenario;

    const FAULT: &str = "[[fault]]\nkind = \"history_rot\"\nnode = \"n1\"\nat = \"1s\"\n";

    fn parse(history: &str) -> Result<Scenario, crate::ScenarioError> {
        Scenario::parse("s.toml", &format!("title = \"t\"\nduration = \"9s\"\n{history}{FAULT}"))
    }

    #[test]
    fn a_fault_of_the_history_needs_a_history() {
        assert!(parse("").unwrap_err().to_string().contains("it takes `history.enabled`"));
    }
}
