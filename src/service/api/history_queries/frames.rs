//! Searches the frames of the past, one page for each call.

use clock::WallTime;
use eventual_store::{Key, Query, Span, Subject};
use history::{FrameQuery, Owner, Record};

use super::Gaps;
use super::frame::describe;
use super::graph::TimeRange;
use crate::ApiError;
use crate::call::FrameFilter;
use crate::context::{PAGE_MAX, RequestContext};
use crate::wire::{Frame, PastFrames};
use reports::question::TenantScope;

/// Number of frames for a caller who names no limit, or 0.
const FRAMES_DEFAULT: u64 = 100;
/// Maximum number of reads for one page. Each can wait two seconds for a member that hangs.
pub(super) const READS_MAX: usize = 12;
/// What the ID of a past frame begins with. That of a live one begins with a digit.
pub(crate) const ID_PREFIX: &str = "h-";

impl RequestContext {
    /// Searches one page of frames.
    pub(crate) async fn past_frames(
        &self,
        filter: &FrameFilter,
        range: TimeRange,
    ) -> Result<PastFrames, ApiError> {
        let scope = self.filter_scope(&filter.tenant_id)?;
        // Without an end there is none, because another node's clock may be ahead.
        let (start, end) = range.resolve(self.now.wall)?;
        let end = range.end.map_or(WallTime::from_unix_secs(u32::MAX.into()), |_| end);
        let owner = match filter.dev_eui.as_str() {
            "" => None,
            text => Some(self.device_owner(self.device(text)?.0)?),
        };
        let chosen = self.selection(&FrameFilter { cursor: String::new(), ..filter.clone() })?;
        let limit = filter.limit.filter(|limit| *limit > 0).unwrap_or(FRAMES_DEFAULT);
        let limit = limit.min(PAGE_MAX.into());
        let mut query = FrameQuery {
            applications: applications(&scope),
            tenants: tenants(&scope),
            owner,
            range: (start.unwrap_or(WallTime::UNIX_EPOCH), end),
            filter: history::FrameFilter {
                application: chosen.application,
                gateway: chosen.gateway,
                dev_addr: chosen.dev_addr,
                kind: chosen.kind,
                result: chosen.outcome,
                problems: chosen.problems,
            },
            limit: usize::try_from(limit).unwrap_or(1),
        }
        .query();
        if !filter.cursor.is_empty() {
            let why = "the `cursor` of an earlier page is needed";
            let to = parse_key(&filter.cursor).ok_or_else(|| ApiError::invalid("cursor", why))?;
            query.span.to = query.span.to.min(to);
        }
        self.search_frames(query, &scope).await
    }

    async fn search_frames(
        &self,
        mut query: Query,
        scope: &TenantScope,
    ) -> Result<PastFrames, ApiError> {
        let history = self.history()?;
        let (mut frames, mut gaps) = (Vec::new(), Gaps::default());
        // The highest key that the caller has not been given yet.
        let mut unseen = query.span.to;
        // With `last`, the start of the range can pass a cursor.
        let mut rest = Some(query.span).filter(|span| span.from <= span.to);
        for _ in 0..READS_MAX {
            let Some(span) = rest.filter(|_| query.limit > 0) else { break };
            query.span = span;
            let answer = history.read(query.clone()).await?;
            gaps.add(&answer);
            query.limit = query.limit.saturating_sub(answer.rows.len());
            let records = answer.rows.iter().filter_map(Record::from_row);
            frames.extend(
                records.filter_map(|record| describe(&self.state, &self.vault, scope, &record)),
            );
            unseen = answer.rows.last().and_then(|oldest| oldest.key.previous()).unwrap_or(unseen);
            rest = answer.rest;
        }
        // The store can stop at any key, also at one that has the DevEUI of another tenant. The
        // cursor names only the second of that key.
        let cursor = rest.map(|rest| key_text(Key::last(rest.to.time).min(unseen)));
        let coverage = gaps.coverage(&self.state);
        Ok(PastFrames { frames, cursor: cursor.unwrap_or_default(), coverage })
    }

    /// Reads the frame with this ID.
    pub(crate) async fn past_frame(&self, id: &str) -> Result<Frame, ApiError> {
        let unknown = |warning: &str| {
            let text = "the history has no such frame";
            let text = if warning.is_empty() { text.into() } else { format!("{text} ({warning})") };
            ApiError::NotFound(text)
        };
        let key = parse_key(id).ok_or_else(|| unknown(""))?;
        let scope = self.filter_scope("")?;
        let search = FrameQuery {
            applications: applications(&scope),
            tenants: tenants(&scope),
            owner: None,
            range: (WallTime::UNIX_EPOCH, WallTime::UNIX_EPOCH),
            filter: history::FrameFilter::default(),
            limit: 1,
        };
        let span = Span { from: key, to: key };
        let query = Query { subject: Some(key.subject), span, ..search.query() };
        let answer = self.history()?.read(query).await?;
        let record = answer.rows.first().and_then(Record::from_row);
        let frame = record.and_then(|record| describe(&self.state, &self.vault, &scope, &record));
        frame.ok_or_else(|| unknown(&Gaps::of_read(&answer).coverage(&self.state).warning))
    }

    /// Returns whose history a registered device has.
    pub(crate) fn device_owner(&self, device: &store::model::Device) -> Result<Owner, ApiError> {
        let owner = self.state.device_owner(device.dev_eui);
        owner.ok_or_else(|| crate::context::missing("device", &device.name))
    }

    /// Returns whose history a registered gateway has.
    pub(crate) fn gateway_owner(&self, gateway: &store::model::Gateway) -> Result<Owner, ApiError> {
        let owner = self.state.gateway_owner(gateway.gateway_id);
        owner.ok_or_else(|| crate::context::missing("gateway", &gateway.name))
    }
}

/// Returns a key as the ID of a frame, or as a cursor.
pub(super) fn key_text(Key { time, subject: Subject(high, low), detail }: Key) -> String {
    format!("{ID_PREFIX}{time:x}-{high:x}-{low:x}-{detail:x}")
}

pub(super) fn parse_key(text: &str) -> Option<Key> {
    let mut parts = text.strip_prefix(ID_PREFIX)?.split('-');
    let mut next = || u64::from_str_radix(parts.next()?, 16).ok();
    let time = u32::try_from(next()?).ok()?;
    let key = Key { time, subject: Subject(next()?, next()?), detail: next()? };
    parts.next().is_none().then_some(key)
}

fn tenants(scope: &TenantScope) -> Option<Vec<[u8; 16]>> {
    match scope {
        TenantScope::All => None,
        TenantScope::Tenants(ids) => Some(ids.iter().copied().collect()),
        TenantScope::Limited { whole, .. } => Some(whole.iter().copied().collect()),
    }
}

fn applications(scope: &TenantScope) -> Vec<[u8; 16]> {
    let TenantScope::Limited { applications, .. } = scope else { return Vec::new() };
    applications.iter().copied().collect()
}
