//! Decides whether an upgrade can be finished.
//!
//! The finish raises the feature level of the log, after which an older version of Tern stops at
//! the log. Every member must therefore run the newest version at that moment. The log's record of
//! a member that is away proves nothing, because an operator may be taking that member back.

/// What the finish must know about one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version {
    /// Name of the member.
    pub name: String,
    /// The highest feature level that the member's version of Tern knows.
    pub level: u32,
    /// Whether the member answers now.
    pub is_running: bool,
}

/// The reason why an upgrade cannot be finished.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FinishRefusal {
    /// These members have an older version than another member.
    #[error(
        "an older version of Tern is on {}: upgrade it there, then run `tern cluster upgrade \
         finish`",
        .0.join(", ")
    )]
    Older(Vec<String>),
    /// These members do not answer.
    #[error(
        "no answer from {}: start each with the new version, or take it out with `tern cluster \
         remove`, then run `tern cluster upgrade finish`",
        .0.join(", ")
    )]
    Away(Vec<String>),
}

/// Returns the feature level to which the log can rise; `None` if no member knows a higher level
/// than `level`, the present one.
///
/// * Errors: [`FinishRefusal`]. Members that are away are named first.
pub fn decide_finish(level: u32, members: &[Version]) -> Result<Option<u32>, FinishRefusal> {
    let Some(newest) = members.iter().map(|one| one.level).max().filter(|newest| *newest > level)
    else {
        return Ok(None);
    };
    let names = |is_meant: &dyn Fn(&Version) -> bool| -> Vec<String> {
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

    fn members(all: [(u32, bool); 3]) -> Vec<Version> {
        let version = |(number, (level, is_running))| Version {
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
