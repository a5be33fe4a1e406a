//! Checks whether the rows of the history have as many copies as the replication factor asks for.

use api::wire::DbInfo;

use super::{Finding, Verdict, ok};

pub(super) fn examine(info: &DbInfo) -> Option<Finding> {
    let own = info.members.iter().find(|member| member.node_id == info.node_id)?;
    let history = own.history.as_ref()?;
    // A single server is no mistake, even if it is configured for more copies.
    let is_expected = |text: &&String| info.members.len() == 1 && **text == history.shortage;
    let warnings: Vec<_> =
        info.warnings.iter().filter(|text| !is_expected(text)).cloned().collect();
    if warnings.is_empty() {
        let (rows, factor) = (history.rows, info.replication_factor);
        return Some(ok(
            "history",
            format!("{rows} rows on this node, replication factor {factor}"),
        ));
    }
    let advice = "see `tern db info`; start or add members, free their disks, or lower the factor \
                  with `tern db set-factor`";
    Some(Verdict::Warning.of("history", warnings.join("\n"), advice))
}
