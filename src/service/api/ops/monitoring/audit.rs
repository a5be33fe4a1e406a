//! Operations on the audit log: the search, and its target.
//!
//! The newest records are in the replicated state and the others in two tables of the history. Many
//! are in both, under the same key.

use std::collections::BTreeMap;

use clock::{Duration, WallTime};
use eventual_store::{Key, Query, Span, Subject};
use history::tables::AUDITS;
use integration::target::{AUDIT_TARGET, Target};
use reports::audit::outcome_name;
use store::Id;
use store::audit::{self, AuditCommand, Filter, Outcome, Record};

use super::history::time_range;
use crate::ApiError;
use crate::context::{PAGE_MAX, RequestContext, denied};
use crate::endpoint::{ApiResult, endpoint};
use crate::history_queries::Gaps;
use crate::history_queries::graph::TimeRange;
use crate::http::{Params, ResponseFormat, schema};
use crate::wire::{self, Empty};

const QUERY: &[&str] = &[
    "cursor", "limit", "start", "end", "last", "tenantId", "actor", "object", "action", "outcome",
];
const RECORDS_DEFAULT: usize = 100;
/// A call begins no read after so long, and gives a cursor.
const TIME_MAX: Duration = Duration::from_secs(3);

/// Search the audit log. An empty text matches everything.
#[derive(Clone, Debug, Default)]
pub struct ListAuditRecords {
    /// The `cursor` of the page before.
    pub cursor: String,
    /// Maximum number of records.
    pub limit: Option<u64>,
    /// When they happened.
    pub range: TimeRange,
    /// ID or name of the tenant.
    pub tenant_id: String,
    /// ID or name of the actor.
    pub actor: String,
    /// ID, EUI or name of the object.
    pub object: String,
    /// A part of the action.
    pub action: String,
    /// `done`, `refused` or `begun`.
    pub outcome: String,
    /// Whether the pages become a file, which the log records.
    pub is_export: bool,
}

impl ListAuditRecords {
    fn read(params: &Params, is_export: bool) -> ApiResult<Self> {
        Ok(Self {
            cursor: params.text("cursor"),
            limit: params.number("limit")?,
            range: time_range(params)?,
            tenant_id: params.text("tenantId"),
            actor: params.text("actor"),
            object: params.text("object"),
            action: params.text("action"),
            outcome: params.text("outcome"),
            is_export,
        })
    }
}

#[endpoint(PerObject, AlwaysLocal, GET "/api/v1/audit" {
    summary: "The audit log, newest first: 100 records, or `limit` up to 1,000. With `cursor` the \
        older ones.",
    query: QUERY,
    parse: |params| Self::read(params, false),
}, GET "/api/v1/audit/csv" {
    summary: "All of them, or `limit`, as a CSV file.",
    query: QUERY,
    form: ResponseFormat::AuditCsv,
    parse: |params| Self::read(params, true),
})]
async fn list_audit_records(
    cx: RequestContext,
    call: ListAuditRecords,
) -> ApiResult<wire::AuditPage> {
    let filter = cx.audit_filter(&call)?;
    if call.is_export {
        let tenant =
            filter.tenants.as_deref().and_then(|ids| ids.first().filter(|_| ids.len() == 1));
        let subject = tenant.map_or(audit::Subject::Cluster, |id| audit::Subject::Tenant(Id(*id)));
        cx.trail.reveals("export_audit_log", subject);
    }
    let limit = call.limit.filter(|limit| *limit > 0).map(|limit| limit.min(PAGE_MAX.into()));
    let limit = limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(RECORDS_DEFAULT);
    let span = span_of(&call, cx.now.wall)?;
    let mut search = cx.search_state(filter, span, limit).await?;
    let warning = match search.read_history(&cx).await {
        Ok(gaps) => gaps.coverage(&cx.state).warning,
        Err(error) => {
            search.rests = [None; 2];
            format!("only the newest records are shown: {error}")
        }
    };
    let (records, next) = search.into_page();
    let cursor = next.map(|key| format!("{:x}-{:x}", key.time, key.detail)).unwrap_or_default();
    Ok(wire::AuditPage { records: records.into_iter().map(Into::into).collect(), cursor, warning })
}

fn span_of(call: &ListAuditRecords, now: WallTime) -> ApiResult<Span> {
    let (start, end) = call.range.resolve(now)?;
    let key = |time| Record { time, ..Record::default() }.key();
    // Without an end there is none, because another node's clock may be ahead.
    let to = call.range.end.map_or(Span::ALL.to, |_| key(end));
    let mut span = Span { from: start.map_or(Span::ALL.from, key), to };
    if !call.cursor.is_empty() {
        let parts = call.cursor.split_once('-').and_then(|(time, detail)| {
            u32::from_str_radix(time, 16).ok().zip(u64::from_str_radix(detail, 16).ok())
        });
        let why = "the `cursor` of an earlier page is needed";
        let (time, detail) = parts.ok_or_else(|| ApiError::invalid("cursor", why))?;
        span.to = span.to.min(Key { time, subject: Subject::default(), detail });
    }
    Ok(span)
}

/// The search for one page.
struct Search {
    filter: Filter,
    limit: usize,
    found: BTreeMap<Key, Record>,
    /// What is still to be read of each table.
    rests: [Option<Span>; 2],
}

impl Search {
    /// Returns the highest key that may still be unread. The records above it are all found.
    fn unread(&self) -> Option<Key> {
        self.rests.iter().flatten().map(|rest| rest.to).max()
    }

    async fn read_history(&mut self, cx: &RequestContext) -> ApiResult<Gaps> {
        let (mut gaps, filter) = (Gaps::default(), self.filter.to_bytes());
        while let Some(unread) = self.unread()
            && self.found.range(unread..).count() <= self.limit
            && cx.backend.with_node(|_, now| now.instant).await?.since(cx.now.instant) < TIME_MAX
        {
            for (table, rest) in AUDITS.into_iter().zip(&mut self.rests) {
                let Some(span) = rest.take_if(|rest| rest.to == unread) else { continue };
                let (limit, filter) = (self.limit + 1, filter.clone());
                let query = Query { table, subject: None, span, newest_first: true, limit, filter };
                let answer = cx.history()?.read(query).await?;
                gaps.add(&answer);
                let records = answer.rows.iter().filter_map(Record::from_row);
                self.found.extend(records.map(|record| (record.key(), record)));
                *rest = answer.rest;
            }
        }
        // Too few copies are an alert of their own, and no record is missing for them.
        Ok(Gaps { shortage: None, ..gaps })
    }

    /// Returns the records, and the key at which the next page begins.
    fn into_page(self) -> (Vec<Record>, Option<Key>) {
        let unread = self.unread();
        let all = self.found.into_iter().rev();
        let mut sure = all.take_while(|(key, _)| unread.is_none_or(|unread| *key > unread));
        let records = sure.by_ref().take(self.limit).map(|(_, record)| record).collect();
        // All rows have the lowest subject, so a key with another one is above all of its second.
        let plain = |key: Key| match key.subject == Subject::default() {
            true => key,
            false => Key { detail: u64::MAX, ..key },
        };
        (records, sure.next().map(|(key, _)| key).or(unread.map(plain)))
    }
}

impl RequestContext {
    /// Errors: the caller administers no tenant, or not the one that it names.
    fn audit_filter(&self, call: &ListAuditRecords) -> ApiResult<Filter> {
        let tenants = match (call.tenant_id.as_str(), self.caller.is_admin) {
            ("", true) => None,
            // The records of a tenant outlive it.
            (text, true) => {
                Some(vec![text.parse().or_else(|_| self.tenant(text).map(|one| one.id))?])
            }
            ("", false) => {
                let all = self.state.tenants().map(|one| one.id);
                Some(all.filter(|id| self.rights(*id).admin).collect())
            }
            (text, false) => Some(vec![self.tenant_to_administer(text)?]),
        };
        if tenants.as_ref().is_some_and(Vec::is_empty) {
            return Err(denied("an administrator of a tenant"));
        }
        let text = |field: &str, text: &str| match text.trim() {
            text if text.len() <= 1_000 => Ok(text.to_owned()),
            _ => Err(ApiError::invalid(field, "at most 1,000 bytes")),
        };
        let outcomes = [Outcome::Done, Outcome::Refused, Outcome::Begun];
        let outcome =
            outcomes.into_iter().find(|it| call.outcome.eq_ignore_ascii_case(outcome_name(*it)));
        if outcome.is_none() && !call.outcome.is_empty() {
            return Err(ApiError::invalid("outcome", "`done`, `refused` or `begun` is needed"));
        }
        let device: Option<lorawan::DevEui> = call.object.parse().ok();
        Ok(Filter {
            tenants: tenants.map(|ids| ids.into_iter().map(|Id(id)| id).collect()),
            actor: text("actor", &call.actor)?,
            object: text("object", &call.object)?,
            device,
            action: text("action", &call.action)?.to_lowercase().replace([' ', '-'], "_"),
            outcome,
            is_waiting: None,
        })
    }

    /// Begins with what the state has, and with this node's notes that wait for a quorum.
    async fn search_state(&self, filter: Filter, span: Span, limit: usize) -> ApiResult<Search> {
        // A caller expects to find what it has just changed at another node.
        let look = |node: &mut node::Node, _| node.has_quorum();
        if self.backend.with_node(look).await? {
            self.backend.read_barrier().await.ok();
        }
        let look = |node: &mut node::Node, _| (node.state().clone(), node.unstored_notes());
        let (state, notes) = self.backend.with_node(look).await?;
        let search = move || {
            let all = state.audit_records(0).map(|(_, record)| record.as_ref()).chain(&notes);
            let wanted = all.filter(|one| span.contains(one.key()) && filter.matches(one));
            let wanted: BTreeMap<_, _> = wanted.map(|one| (one.key(), one)).collect();
            let newest = wanted.into_iter().rev().take(limit + 1);
            let found = newest.map(|(key, one)| (key, one.clone())).collect();
            let rest = Some(span).filter(|span| span.from <= span.to);
            Search { filter, limit, found, rests: [rest; 2] }
        };
        self.backend.compute(search).await
    }
}

/// Show the target of the audit log.
#[endpoint(AdminRead, Read, GET "/api/v1/audit/target" {
    summary: "The web hook that gets the audit log, and what waits for it.",
})]
async fn get_audit_target(cx: RequestContext) -> ApiResult<wire::AuditDelivery> {
    let Some((stored, target)) =
        cx.state.audit_target().zip(Target::of_audit_log(&cx.vault, &cx.state))
    else {
        return Ok(wire::AuditDelivery::default());
    };
    let origin = target.url().map(|url| url.origin()).unwrap_or_default();
    let Target { url, headers, signing_secret, ca_certificate, .. } = target;
    Ok(wire::AuditDelivery {
        target: match cx.caller.is_read_only {
            true => wire::AuditTarget { url: origin, ..wire::AuditTarget::default() },
            false => wire::AuditTarget { url, headers, signing_secret, ca_certificate },
        },
        waiting: cx.state.next_audit_record() - stored.next,
        missed: stored.missed,
        error: stored.error.clone(),
    })
}

/// Set the target of the audit log, or remove it. A new one gets the records from now on.
#[endpoint(Admin, Write, PUT "/api/v1/audit/target" {
    summary: "Set it. It gets the records from now on, as JSON arrays.",
    body: schema::<wire::AuditTarget>,
    example: r#"{"url": "https://siem.example.org/tern"}"#,
    parse: |params| Ok(Self(Some(params.whole()?))),
}, DELETE "/api/v1/audit/target" {
    summary: "Remove it.",
    parse: |_| Ok(Self(None)),
})]
async fn set_audit_target(
    cx: RequestContext,
    given: Option<wire::AuditTarget>,
) -> ApiResult<Empty> {
    let target = given.map(|wire::AuditTarget { url, headers, signing_secret, ca_certificate }| {
        let url = url.trim().to_owned();
        Target { url, headers, signing_secret, ca_certificate, ..Target::default() }
    });
    let checked = target.as_ref().map_or(Ok(()), Target::check);
    checked.map_err(|(field, why)| ApiError::invalid(field, why))?;
    let old = Target::of_audit_log(&cx.vault, &cx.state).unwrap_or_default();
    cx.trail.changes_sealed(old.changed_fields(&target.clone().unwrap_or_default()));
    let sealed = target.map(|target| target.seal(&cx.vault, AUDIT_TARGET, cx.random_bytes()));
    cx.commit([AuditCommand::SetTarget(sealed).into()]).await
}
