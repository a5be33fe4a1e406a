//! The list of problems. It runs the same search that raises the alerts, so the overview, the
//! doctor and the e-mails agree. Any node answers, also without a quorum.

use std::collections::BTreeMap;

use node::alerts::{Findings, PAUSE_PER_DEVICE, Problem, View};
use reports::alert_text::{describe, kind_name};

use super::alert_lists::view_of;
use super::alerts::scope;
use crate::context::{RequestContext, counted};
use crate::endpoint::{ApiResult, endpoint};
use crate::wire::{self, MemberDetails};

/// Maximum number of problems of one kind in the list.
const OF_KIND_MAX: u32 = 5;

/// List the problems of one tenant, by id or name. If the text is empty, list all that the caller
/// can see.
#[endpoint(PerObject, AlwaysLocal, GET "/api/v1/problems" {
    summary: "What is wrong now: the open alerts, and what becomes one if it lasts.",
    query: &["tenantId"],
    parse: |params| Ok(Self(params.text("tenantId"))),
})]
async fn list_problems(cx: RequestContext, tenant: String) -> ApiResult<wire::ProblemList> {
    let mut scope = scope(&cx, &tenant)?;
    // The nodes carry every tenant's readings.
    if cx.caller.is_admin {
        scope.rights.entry(None).or_default();
    }
    let members = cx.membership()?.members().await?.members;
    let view = view_of(&cx).await?;
    let mut findings = Findings::of_own(&view);
    findings.extend(Findings::of_cluster(&view, &members, None));
    let mut list = wire::ProblemList::default();
    if !scope.limited.is_empty() {
        let why = "problems of integrations, and of many devices at once, are shown only to users \
                   of the whole tenant";
        list.warnings.push(why.to_owned());
    }
    if view.is_halted {
        list.warnings.push("this node serves no gateways, so it cannot check them".to_owned());
    } else if view.leader.is_some() {
        if members.iter().any(|member| member.report.is_none()) {
            list.warnings.push("not every node has sent its report".to_owned());
        }
        findings.extend(search_fleet(&cx, &view, members).await?);
    } else {
        let why = "this node has no majority, so it cannot check gateways and devices";
        list.warnings.push(why.to_owned());
    }
    let mut listed = BTreeMap::new();
    for Problem { alert, is_raised } in findings.problems(&view) {
        if !scope.sees(&view.state, &alert.key) {
            continue;
        }
        list.total_count += 1;
        let of_kind: &mut u32 = listed.entry(alert.key.kind).or_default();
        *of_kind += 1;
        if *of_kind > OF_KIND_MAX {
            *list.omitted.entry(kind_name(alert.key.kind).to_owned()).or_default() += 1;
            continue;
        }
        let mut described = describe(&alert, None);
        if !is_raised {
            described.id.clear();
        }
        list.result.push(described);
    }
    Ok(list)
}

/// The search visits every device. In a large network all callers share its result for a while.
async fn search_fleet(
    cx: &RequestContext,
    view: &View,
    members: Vec<MemberDetails>,
) -> ApiResult<Findings> {
    let now = view.now.instant;
    if let Some((_, findings)) = cx.memory.findings().as_ref().filter(|(due, _)| now < *due) {
        return Ok(findings.clone());
    }
    let fleet = cx.backend.with_node(|node, now| node.alert_fleet(now)).await?;
    let search = move || {
        let mut findings = Findings::default();
        fleet.search(&members, &mut findings);
        findings
    };
    let findings = cx.backend.compute(search).await?;
    let due = now + PAUSE_PER_DEVICE * counted(view.state.device_count());
    *cx.memory.findings() = Some((due, findings.clone()));
    Ok(findings)
}
