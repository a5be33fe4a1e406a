//! Decides whether a cluster upgrade can be finalised.
//!
//! Finalising an upgrade raises the cluster's feature level. The feature level determines which
//! commands are allowed in the Raft log. If the cluster's feature level is too high for a node's
//! version of Tern, the node exits when it reads the Raft log. An upgrade can therefore be
//! finalised only when every member runs the newest version. Every member must also be reachable.
//! An operator might be downgrading an unreachable member, which would then come back with an older
//! version of Tern.

/// The information about one member that is needed to decide whether an upgrade can be finalised.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberVersion {
    /// Name of the member.
    pub name: String,
    /// The highest feature level that the member's version of Tern supports.
    pub level: u32,
    /// Whether the member is currently responding.
    pub is_running: bool,
}

/// The reasons why a cluster upgrade cannot be finalised.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FinishRefusal {
    /// The listed members have not been upgraded yet: another member runs a newer version of Tern.
    #[error(
        "an older version of Tern is on {}: upgrade it there, then run `tern cluster upgrade \
         finish`",
        .0.join(", ")
    )]
    Older(Vec<String>),
    /// The listed members do not respond.
    #[error(
        "no answer from {}: start each with the new version, or take it out with `tern cluster \
         remove`, then run `tern cluster upgrade finish`",
        .0.join(", ")
    )]
    Away(Vec<String>),
}

/// Returns the feature level that the cluster can be upgraded to. `level` is the cluster's current
/// feature level. Returns `None` if no member supports a higher feature level than the current one.
///
/// * Errors: [`FinishRefusal`]. If both errors apply, the function reports the unreachable members
///   rather than the outdated ones.
pub fn decide_finish(level: u32, members: &[MemberVersion]) -> Result<Option<u32>, FinishRefusal> {
    let Some(newest) = members.iter().map(|one| one.level).max().filter(|newest| *newest > level)
    else {
        return Ok(None);
    };
    let names = |is_meant: &dyn Fn(&MemberVersion) -> bool| -> Vec<String> {
        members.iter().filter(|one| is_meant(one)).map(|one| one.name.clone()).collect()
    };
    match (names(&|one| !one.is_running), names(&|one| one.level < newest)) {
        (away, _) if !away.is_empty() => Err(FinishRefusal::Away(away)),
        (_, older) if !older.is_empty() => Err(FinishRefusal::Older(older)),
        _ => Ok(Some(newest)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(all: [(u32, bool); 3]) -> Vec<MemberVersion> {
        let version = |(number, (level, is_running))| MemberVersion {
            name: format!("n{number}"),
            level,
            is_running,
        };
        (1..).zip(all).map(version).collect()
    }

    #[test]
    fn the_finish_needs_every_member_running_and_new() {
        let finish = |all| decide_finish(2, &members(all));
        assert_eq!(finish([(5, true); 3]), Ok(Some(5)));
        assert_eq!(finish([(2, true), (2, true), (2, false)]), Ok(None));
        let older = FinishRefusal::Older(vec!["n1".into(), "n3".into()]);
        assert_eq!(finish([(2, true), (5, true), (4, true)]), Err(older));
        let away = FinishRefusal::Away(vec!["n2".into()]);
        assert_eq!(finish([(5, true), (5, false), (5, true)]), Err(away));
    }
}
