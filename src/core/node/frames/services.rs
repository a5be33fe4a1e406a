//! Tells the operator what works on this node while it has no quorum, and what waits.

use reports::ClusterInfo;

use crate::context::{Context, Phase};

/// Fills in `works` and `waits`, with the numbers of `info.kept`.
pub(super) fn describe(cx: &Context, info: &mut ClusterInfo) {
    match why_no_devices(cx) {
        Some(why) => info.waits.push(format!("uplinks, joins and downlinks, because {why}")),
        None => describe_devices(cx, info),
    }
    info.works.push("reads, which may be out of date".to_owned());
    info.waits.push("changes to the registry, which are refused meanwhile".to_owned());
}

fn describe_devices(cx: &Context, info: &mut ClusterInfo) {
    let ClusterInfo { works, waits, kept, .. } = info;
    let is_in_memory = cx.state.is_in_memory(cx.node);
    let place = if is_in_memory { "in memory" } else { "on disk" };
    works.push(format!("uplinks, which are buffered {place} ({})", waiting(kept.frames, "frame")));
    if is_in_memory {
        waits.push("ACKs, because this node has no disk".to_owned());
    } else {
        works.push("ACKs, while this node has frame counters reserved for the device".to_owned());
    }
    match why_no_joins(cx) {
        Some(why) => waits.push(format!("joins, because {why}")),
        None => works.push(format!("joins ({} to be committed)", waiting(kept.joins, "join"))),
    }
    if cx.state.uses_local_downlinks() && !is_in_memory {
        works.push("new downlinks in class A and C, if the profile has local downlinks".to_owned());
    }
    waits.push(
        "queued downlinks of applications; new ones need a profile with local downlinks".to_owned(),
    );
    waits.push("ADR, other MAC requests of the server, and rejoins".to_owned());
    if cx.rules.provisional {
        works.push("provisional MQTT events of uplinks, for this node's clients".to_owned());
        waits.push("final MQTT events".to_owned());
    } else {
        waits.push("MQTT events".to_owned());
    }
    if let Some(site) = cx.state.member(cx.node).and_then(|member| member.site) {
        let what = format!("delivery of uplinks to the integrations of the site {site}");
        let all = cx.local_deliveries.len();
        match cx.local_deliveries.values().filter(|one| !one.error.is_empty()).count() {
            0 => works.push(what),
            failing => waits.push(format!(
                "{what}, which fails for {failing} of {all}; see `tern integration list`"
            )),
        }
        waits.push("other integrations".to_owned());
    } else {
        waits.push("integrations".to_owned());
    }
}

fn why_no_devices(cx: &Context) -> Option<&'static str> {
    let reasons = [
        (cx.rules.witness, "this node is a witness, which serves no devices"),
        (cx.halted, "a second cluster serves the same devices"),
        (cx.phase == Phase::Starting, "this node is still starting"),
        (matches!(cx.phase, Phase::Draining(_)), "this node is drained"),
        (cx.disk_full, "this node's disk is full; frames may be lost"),
    ];
    reasons.into_iter().find_map(|(applies, why)| applies.then_some(why))
}

fn why_no_joins(cx: &Context) -> Option<&'static str> {
    if !cx.rules.local_joins {
        Some("minority.joins is off")
    } else if cx.local_sessions.is_full() {
        Some("too many of them wait already")
    } else if cx.state.join_lane(cx.node).is_some() {
        None
    } else if cx.state.is_in_memory(cx.node) {
        Some("this node has no disk")
    } else {
        Some("the cluster has given this node no JoinNonces")
    }
}

fn waiting(count: u64, noun: &str) -> String {
    match count {
        0 => format!("no {noun} waits"),
        1 => format!("1 {noun} waits"),
        many => format!("{many} {noun}s wait"),
    }
}
