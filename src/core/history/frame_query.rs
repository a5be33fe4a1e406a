//! Searches frames, and decides for the store which rows are erased and who may see which.
//!
//! No row names its tenant. The registry says whose a device or gateway is, so the history of what
//! is deleted is visible to nobody from that moment on, also before it is swept from the files.

use clock::WallTime;
use eventual_store::{Key, Query, Row, Rules, Span, TableId};
use lorawan::{DevAddr, GatewayEui};
use minicbor::{Decode, Encode};

use crate::frame::{Entry, Frame, FrameKind, FrameResult};
use crate::owner::Owner;
use crate::resolution::seconds;
use crate::{codec, tables};

/// To whom a device or gateway belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place {
    /// Its tenant.
    pub tenant: [u8; 16],
    /// Its application, if it is a device.
    pub application: Option<[u8; 16]>,
}

/// What the history needs to know of the replicated state.
pub trait Registry: Send {
    /// Returns whether the owner's serial number was given out, and its registration has ended.
    fn is_gone(&self, owner: Owner) -> bool;

    /// Returns to whom an owner belongs now, if it is registered under that serial number.
    fn place(&self, owner: Owner) -> Option<Place>;
}

/// Which frames match. `None` matches everything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FrameFilter {
    /// The application of the device.
    pub application: Option<[u8; 16]>,
    /// One of the gateways that heard the frame.
    pub gateway: Option<GatewayEui>,
    /// The DevAddr.
    pub dev_addr: Option<DevAddr>,
    /// The kind of frame.
    pub kind: Option<FrameKind>,
    /// What became of it.
    pub result: Option<FrameResult>,
    /// Whether only frames match that need attention.
    pub problems: bool,
}

/// A search for frames, newest first. Read its rows with [`crate::Record::from_row`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FrameQuery {
    /// The tenants whose frames the caller may see; `None` if it may see all frames.
    pub tenants: Option<Vec<[u8; 16]>>,
    /// Applications of other tenants, whose frames count, too.
    pub applications: Vec<[u8; 16]>,
    /// The device. Without one, all partitions are searched.
    pub owner: Option<Owner>,
    /// The first and the last second.
    pub range: (WallTime, WallTime),
    /// Which frames match.
    pub filter: FrameFilter,
    /// How many to give at most.
    pub limit: usize,
}

/// The filter as it travels between members.
#[derive(Debug, Encode, Decode)]
struct Wire<'a> {
    /// Their ids, one behind the other.
    #[cbor(b(0), with = "minicbor::bytes")]
    tenants: Option<&'a [u8]>,
    #[cbor(n(1), with = "minicbor::bytes")]
    application: Option<[u8; 16]>,
    #[n(2)]
    gateway: Option<GatewayEui>,
    #[n(3)]
    dev_addr: Option<DevAddr>,
    #[n(4)]
    kind: Option<u8>,
    #[n(5)]
    result: Option<u8>,
    #[n(6)]
    problems: bool,
    /// Their ids, one behind the other.
    #[cbor(b(7), with = "minicbor::bytes")]
    applications: Option<&'a [u8]>,
}

impl FrameQuery {
    /// Returns what to ask the store. For more, ask again with the answer's rest as the span.
    pub fn query(&self) -> Query {
        let FrameFilter { application, gateway, dev_addr, kind, result, problems } = self.filter;
        let (kind, result) = (kind.map(|one| one as u8), result.map(|one| one as u8));
        let tenants = self.tenants.as_ref().map(|ids| ids.as_flattened());
        let applications = Some(self.applications.as_flattened()).filter(|ids| !ids.is_empty());
        let wire =
            Wire { tenants, application, gateway, dev_addr, kind, result, problems, applications };
        Query {
            table: tables::FRAMES,
            subject: self.owner.map(Owner::subject),
            span: Span::seconds(seconds(self.range.0), seconds(self.range.1)),
            newest_first: true,
            limit: self.limit,
            filter: minicbor::to_vec(wire).expect("writing to a vector cannot fail"),
        }
    }
}

impl Wire<'_> {
    fn covers(&self, place: Option<Place>) -> bool {
        let is_among =
            |ids: &[u8]| place.is_some_and(|one| ids.as_chunks().0.contains(&one.tenant));
        let application = place.and_then(|one| one.application);
        let is_granted = |ids: &[u8]| application.is_some_and(|id| ids.as_chunks().0.contains(&id));
        (self.tenants.is_none_or(is_among) || self.applications.is_some_and(is_granted))
            && self.application.is_none_or(|id| application == Some(id))
    }

    fn matches(&self, owner: Owner, frame: &Frame) -> bool {
        let is_heard_by = |id| {
            owner == Owner::UnknownGateway(id)
                || frame.receptions.iter().any(|one| one.gateway == id)
        };
        self.gateway.is_none_or(is_heard_by)
            && self.dev_addr.is_none_or(|address| frame.dev_addr == Some(address))
            && self.kind.is_none_or(|kind| frame.kind as u8 == kind)
            && self.result.is_none_or(|result| frame.result as u8 == result)
            && (!self.problems || frame.is_problem)
    }
}

/// The [`Rules`] of the history's tables.
#[derive(Debug)]
pub struct HistoryRules<R>(pub R);

impl<R: Registry> Rules for HistoryRules<R> {
    fn is_erased(&self, table: TableId, key: Key) -> bool {
        Owner::of(table, key.subject).is_some_and(|owner| self.0.is_gone(owner))
    }

    fn matches(&self, table: TableId, filter: &[u8], row: &Row) -> bool {
        if tables::AUDITS.contains(&table) {
            return crate::audit::matches(filter, row);
        }
        let filter = minicbor::decode::<Wire<'_>>(filter).ok().filter(|_| table == tables::FRAMES);
        let Some((filter, owner)) = filter.zip(Owner::of(table, row.key.subject)) else {
            return false;
        };
        filter.covers(self.0.place(owner))
            && matches!(
                row.value.as_deref().and_then(codec::decode),
                Some(Entry::Frame(frame)) if filter.matches(owner, &frame)
            )
    }

    fn sources(&self, table: TableId, now: WallTime) -> Vec<(TableId, u32)> {
        crate::roll_ups::sources_of(table, now)
    }
}
