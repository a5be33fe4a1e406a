//! Reads the graph of one device, gateway, node or tenant.

use clock::{Duration, WallTime};
use history::{Owner, tables};

use super::Gaps;
use super::measurements::apply_kinds;
use super::series::{self, Line};
use crate::ApiError;
use crate::context::RequestContext;
use crate::wire::{self, Resolution};

/// The range of a graph for a caller who names none.
const RANGE_DEFAULT: Duration = Duration::from_hours(24);
/// How far back minutes are chosen unasked. Frames are kept at least so long.
const MINUTES_BACK: Duration = Duration::from_hours(2);

/// A range of time, as a caller gives it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TimeRange {
    /// Where it begins.
    pub start: Option<WallTime>,
    /// Where it ends; `None` is now.
    pub end: Option<WallTime>,
    /// How long it is, in place of `start`.
    pub last: Option<Duration>,
}

impl TimeRange {
    /// Returns the range with so much more at its start.
    pub(crate) fn begun_earlier(self, now: WallTime, by: Duration) -> Result<Self, ApiError> {
        let (start, end) = self.resolve(now)?;
        let start = start.unwrap_or_else(|| before(end, by));
        Ok(Self { start: Some(before(start, by)), end: Some(end), last: None })
    }

    /// Returns the start, if the caller has named one, and the end.
    pub(crate) fn resolve(self, now: WallTime) -> Result<(Option<WallTime>, WallTime), ApiError> {
        let end = self.end.unwrap_or(now);
        if self.start.is_some() && self.last.is_some() {
            return Err(ApiError::invalid("last", "give `start` or `last`, not both"));
        }
        if self.start.is_some_and(|start| start > end) {
            return Err(ApiError::invalid("start", "the range ends before it begins"));
        }
        Ok((self.start.or(self.last.map(|last| before(end, last))), end))
    }
}

/// Which periods a graph shows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GraphQuery {
    /// The range; the last 24 hours by default.
    pub range: TimeRange,
    /// The length of the periods. By default it is the shortest that is kept for the whole range.
    pub resolution: Option<Resolution>,
}

impl RequestContext {
    /// Reads the graph of an owner.
    ///
    /// * Errors: the range is backwards, or has too many periods.
    pub(crate) async fn graph(
        &self,
        owner: Owner,
        query: GraphQuery,
    ) -> Result<wire::Graph, ApiError> {
        let mut graph = self.graph_of(owner, series::lines(owner), query).await?;
        if let Owner::Device(dev_eui, _) = owner {
            let profile = self.state.device(dev_eui).map(|device| device.device_profile_id);
            apply_kinds(&mut graph, profile.and_then(|id| self.state.device_profile(id)));
        }
        Ok(graph)
    }

    /// Like [`Self::graph`], with other lines than the owner's usual ones.
    pub(crate) async fn graph_of(
        &self,
        owner: Owner,
        lines: &[Line],
        query: GraphQuery,
    ) -> Result<wire::Graph, ApiError> {
        let now = self.now.wall;
        let (start, end) = query.range.resolve(now)?;
        let start = start.unwrap_or_else(|| before(end, RANGE_DEFAULT));
        let age = now.since(start);
        let resolution = query.resolution.unwrap_or_else(|| finest_kept(owner, age));
        let graph = history::Graph::new(now, owner, resolution.into(), (start, end));
        let mut graph = graph.map_err(|error| ApiError::invalid("start", error.to_string()))?;
        let history = self.history()?;
        while let Some(query) = graph.query() {
            graph.take(history.read(query).await?);
        }
        let history::Series { points, missing, is_incomplete, shortage } = graph.finish();
        let mut coverage = Gaps { missing, is_incomplete, shortage }.coverage(&self.state);
        if let Some(kept) = kept_for(owner, resolution).filter(|kept| age > *kept) {
            let period = history::Resolution::from(resolution).name();
            coverage.incomplete = true;
            coverage.warn(&format!("{period}s are kept for {} days", kept.as_secs() / 86_400));
        }
        let times = points.iter().map(|(time, _)| *time).collect();
        let series = lines.iter().flat_map(|line| line.series(&points)).collect();
        Ok(wire::Graph { resolution, times, series, coverage })
    }
}

impl From<Resolution> for history::Resolution {
    fn from(resolution: Resolution) -> Self {
        match resolution {
            Resolution::Minute => Self::Minute,
            Resolution::Hour => Self::Hour,
            Resolution::Day => Self::Day,
            Resolution::Month => Self::Month,
        }
    }
}

fn before(time: WallTime, duration: Duration) -> WallTime {
    let micros = i64::try_from(duration.as_micros()).unwrap_or(i64::MAX);
    WallTime::from_unix_micros(
        time.unix_micros().saturating_sub(micros).max(0).min(time.unix_micros()),
    )
}

/// Returns how long periods are kept. For the minutes of a device that is each member's setting.
fn kept_for(owner: Owner, resolution: Resolution) -> Option<Duration> {
    let id = owner.family().table(resolution.into());
    let all = tables::all(&tables::Settings::default());
    all.iter().find(|table| table.id == id && id != tables::FRAMES)?.age_max
}

fn finest_kept(owner: Owner, age: Duration) -> Resolution {
    if age <= MINUTES_BACK {
        return Resolution::Minute;
    }
    let is_kept = |one: &Resolution| kept_for(owner, *one).is_some_and(|kept| age <= kept);
    [Resolution::Hour, Resolution::Day].into_iter().find(is_kept).unwrap_or(Resolution::Month)
}
