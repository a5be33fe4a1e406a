//! The inbox: on disk, the frames that the MAC layer cannot take yet, or has no room for.
//!
//! Entries that [`Wait`] for the same are gathered in a page, which is one record. Of a page that
//! is written, memory has only the size and the addresses. A page is handed in as a whole, and is
//! deleted when its frames are on a disk in another form. After a crash it is thus handed in again,
//! which the MAC layer takes like any copy.
//!
//! Verified frames may fill half of the free space. Any other frame may be junk, so those have a
//! small room of their own.

mod entry;
pub(crate) mod sessions;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use clock::{Duration, Instant, Now};
use lorawan::DevAddr;
use planted_bugs::Bug;
use store::Id;

pub(crate) use self::entry::{Content, Entry, entries};
use self::sessions::News;
use super::local_records::{FORMAT, overflow_prefix};
use crate::effect::Effect;
use crate::input::Token;

/// Key prefix of the pages of unverified frames; 0.4 has stored the uplinks of unknown sessions
/// under it. No key names a cluster, because any cluster can verify a reception. The pages thus go
/// wherever the node goes.
pub const INBOX: &[u8] = b"unverified:";

/// A page is written when it has so many frames, or is [`WRITE_AFTER`] old.
const PAGE_FRAMES: usize = 64;
const WRITE_AFTER: Duration = Duration::from_millis(20);
/// Bounds the memory of the index. So many full pages are about 20 GiB.
const PAGES_MAX: usize = 1 << 20;
/// So long after the MAC layer has taken a frame, it is committed or buffered.
const SETTLES_WITHIN: Duration = Duration::from_secs(2);
/// When the cluster has been whole for so long, each member has handed in its joins and downlinks.
/// A frame that no session verifies by then is another network's.
const SESSION_COMES_WITHIN: Duration = Duration::from_secs(600);

/// What a frame waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// A node that serves, and has time.
    Turn,
    /// A session with this address, or the counter of a downlink that the frame acknowledges.
    Session(DevAddr),
    /// Nothing: the frame is being handled, and this copy is for the case of a crash.
    Commit,
    /// Room in the buffer. The frame is verified.
    Buffer,
    /// The next boot. A node that has lost its data folder then belongs to its cluster again.
    Cluster,
}

impl Wait {
    /// The index in [`Inbox::open`].
    const fn kind(self) -> usize {
        match self {
            Self::Turn => 0,
            Self::Session(_) => 1,
            Self::Commit => 2,
            Self::Buffer => 3,
            Self::Cluster => 4,
        }
    }
}

/// Pages are numbered as they are opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct PageId(u64);

#[derive(Debug, Default)]
struct Page {
    key: Vec<u8>,
    /// `None` if it is from before this boot.
    opened: Option<Instant>,
    /// `None` while only the disk has it.
    record: Option<Vec<u8>>,
    bytes: usize,
    frames: usize,
    is_verified: bool,
    /// Whether its frames count as waiting for the cluster: they are verified, or not read yet.
    is_backlog: bool,
    /// The keys of the records that are deleted once the page is written.
    replaces: Vec<Vec<u8>>,
    addresses: BTreeSet<DevAddr>,
    /// The sessions for which its frames are checked; `None` for all.
    news: Option<Vec<News>>,
}

/// A page that is being handed in.
pub(crate) struct DuePage {
    pub(crate) entries: Vec<Entry>,
    /// `None` if it is from before this boot.
    pub(crate) opened: Option<Instant>,
    /// The sessions for which its frames are checked; `None` for all.
    pub(crate) news: Option<Vec<News>>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Room {
    bytes: usize,
    limit: usize,
}

#[derive(Debug, Default)]
pub(crate) struct Inbox {
    /// The room of unverified frames, and that of verified ones.
    rooms: [Room; 2],
    /// The cluster whose sessions have verified the frames.
    cluster: Id,
    /// Tells the keys of this boot from all others.
    salt: u64,
    last_page: PageId,
    pages: BTreeMap<PageId, Page>,
    /// The page that takes entries, for each kind of [`Wait`].
    open: [Option<PageId>; 5],
    unwritten: BTreeSet<PageId>,
    /// Each page is due from some time on, or is parked until a session comes.
    due: BTreeSet<(Instant, PageId)>,
    parked: BTreeSet<PageId>,
    addresses: BTreeSet<(DevAddr, PageId)>,
    reading: Option<PageId>,
    /// The pages that were handed in, with the time at which their records can go.
    spent: VecDeque<(Instant, PageId, Vec<u8>)>,
    /// Since when this node has had a quorum and reached all members. Kept while pages are parked.
    whole_since: Option<Instant>,
    backlog: usize,
    evicted_frames: usize,
    effects: VecDeque<Effect>,
}

impl Inbox {
    /// * `unverified_bytes`: the room of the frames that may be junk.
    pub(crate) fn new(unverified_bytes: usize, salt: u64) -> Self {
        let rooms = [unverified_bytes, usize::MAX].map(|limit| Room { bytes: 0, limit });
        Self { rooms, salt, ..Self::default() }
    }

    pub(crate) const fn set_cluster(&mut self, cluster: Id) {
        self.cluster = cluster;
    }

    /// Leaves the other half of the space to the log, which must take the frames in the end.
    pub(crate) fn set_free_bytes(&mut self, free: u64) {
        let [_, verified] = &mut self.rooms;
        let free = usize::try_from(free).unwrap_or(usize::MAX);
        verified.limit = free.saturating_add(verified.bytes) / 2;
    }

    /// Returns whether [`Self::put_overflow`] may be called.
    pub(crate) fn takes_overflow(&self) -> bool {
        let [_, verified] = self.rooms;
        verified.bytes < verified.limit && self.pages.len() < PAGES_MAX
    }

    /// Takes note of a page that the disk has at boot. It counts even beyond the limit.
    pub(crate) fn restore(&mut self, key: &[u8], record: &[u8]) {
        if planted_bugs::planted(Bug::InboxNotRestored) {
            return;
        }
        let is_counted =
            |entry: &Entry| matches!(entry.content, Content::Counted(_) | Content::Visitor(_));
        let page = Page {
            is_verified: !key.starts_with(INBOX),
            key: key.to_vec(),
            bytes: record.len(),
            frames: entries(record).map(|entry| entry.content.frames()).sum(),
            is_backlog: !entries(record).all(|entry| is_counted(&entry)),
            ..Page::default()
        };
        self.rooms[usize::from(page.is_verified)].bytes += page.bytes;
        self.backlog += if page.is_backlog { page.frames } else { 0 };
        let id = self.add(page);
        self.due.insert((Instant::ZERO, id));
    }

    /// Keeps an unverified frame. Returns the page that has taken it; `None` if there is no room.
    /// Frames that no session verifies make room, the oldest first, and no other frame does.
    pub(crate) fn put(&mut self, now: Now, wait: Wait, entry: &Entry) -> Option<PageId> {
        let encoded = entry.encode();
        while let [unverified, _] = self.rooms
            && (unverified.bytes + encoded.len() > unverified.limit
                || self.pages.len() >= PAGES_MAX)
        {
            let oldest = *self.parked.first().filter(|_| wait != Wait::Commit)?;
            self.evicted_frames += self.discard(now.instant, oldest);
        }
        self.append(now, wait, (&encoded, entry.content.frames()), None)
    }

    /// Keeps a verified frame in the place of the record `replaces`.
    pub(crate) fn put_overflow(&mut self, now: Now, frame: Bytes, replaces: Vec<u8>) {
        let encoded = Entry { arrived: now.wall, content: Content::Verified(frame) }.encode();
        self.append(now, Wait::Buffer, (&encoded, 1), Some(replaces));
    }

    fn append(
        &mut self,
        now: Now,
        wait: Wait,
        (encoded, frames): (&[u8], usize),
        replaces: Option<Vec<u8>>,
    ) -> Option<PageId> {
        let id = self.open[wait.kind()].unwrap_or_else(|| self.open_page(now, wait));
        let page = self.pages.get_mut(&id)?;
        page.record.get_or_insert_with(|| vec![FORMAT]).extend_from_slice(encoded);
        page.bytes += encoded.len();
        page.frames += frames;
        page.replaces.extend(replaces);
        self.rooms[usize::from(page.is_verified)].bytes += encoded.len();
        self.backlog += if page.is_backlog { frames } else { 0 };
        if let Wait::Session(dev_addr) = wait {
            page.addresses.insert(dev_addr);
            self.addresses.insert((dev_addr, id));
        }
        if page.frames >= PAGE_FRAMES {
            self.write(id);
        }
        Some(id)
    }

    /// Writes the open pages now.
    pub(crate) fn flush(&mut self) {
        self.open.into_iter().flatten().for_each(|id| self.write(id));
    }

    pub(crate) fn handle_written(&mut self, id: PageId) {
        self.unwritten.remove(&id);
        if let Some(page) = self.pages.get_mut(&id) {
            page.record = None;
            let replaced = core::mem::take(&mut page.replaces);
            self.effects.extend(replaced.into_iter().map(|key| Effect::DeleteRecord { key }));
        }
    }

    /// Call this with the result of an [`Effect::ReadRecord`].
    pub(crate) fn handle_read(&mut self, record: &Bytes) {
        if let Some(page) = self.reading.take().and_then(|id| self.pages.get_mut(&id)) {
            page.record = Some(record.to_vec());
        }
    }

    pub(crate) fn is_written(&self, id: PageId) -> bool {
        !self.unwritten.contains(&id)
    }

    /// Returns the oldest page that is due. If only the disk has it, this asks for its record.
    pub(crate) fn take_due(&mut self, now: Instant) -> Option<DuePage> {
        let &(at, id) = self.due.first().filter(|(at, _)| *at <= now && self.reading.is_none())?;
        self.write(id);
        let page = self.pages.get_mut(&id)?;
        let Some(record) = page.record.take() else {
            self.reading = Some(id);
            self.effects.push_back(Effect::ReadRecord { key: page.key.clone() });
            return None;
        };
        self.due.remove(&(at, id));
        let Page { key, opened, news, .. } = self.remove(id)?;
        self.spent.push_back((now + SETTLES_WITHIN, id, key));
        Some(DuePage { entries: entries(&record).collect(), opened, news })
    }

    /// Has the frames of an address checked against a session that may be new.
    pub(crate) fn wake(&mut self, now: Instant, news: News) {
        let of_address = (news.dev_addr, PageId(0))..=(news.dev_addr, PageId(u64::MAX));
        for id in self.addresses.range(of_address).map(|(_, id)| *id).collect::<Vec<_>>() {
            let is_of_whole = self.has_been_whole_for(id);
            if let Some(known) = self.pages.get_mut(&id).and_then(|page| page.news.as_mut()) {
                // Across a partition, the clocks may differ by any time.
                known.push(News { since: news.since.filter(|_| is_of_whole), ..news });
            }
            self.unpark(now, id);
        }
    }

    /// Has all frames checked against all sessions.
    pub(crate) fn wake_all(&mut self, now: Instant) {
        self.pages.values_mut().for_each(|page| page.news = None);
        self.parked.clone().into_iter().for_each(|id| self.unpark(now, id));
    }

    /// Returns whether a frame that has waited so long for its session should wait no longer.
    pub(crate) fn is_in_vain(&self, now: Instant, waited: Duration) -> bool {
        self.whole_since.is_some_and(|at| now.since(at).min(waited) >= SESSION_COMES_WITHIN)
    }

    /// Writes and deletes what is due.
    ///
    /// * `is_whole`: whether this node has a quorum, and reaches all members.
    /// * `has_room`: whether the disk takes writes, and thus the frames that were handed in.
    pub(crate) fn maintain(&mut self, now: Instant, is_whole: bool, has_room: bool) {
        for id in self.open.into_iter().flatten() {
            if self.opened(id).is_some_and(|at| now.since(at) >= WRITE_AFTER) {
                self.write(id);
            }
        }
        let is_watched = is_whole && (self.awaits_sessions() || !self.parked.is_empty());
        self.whole_since = is_watched.then(|| self.whole_since.unwrap_or(now));
        while let Some((_, oldest)) = self.next_expiry().filter(|(at, _)| *at <= now) {
            self.discard(now, oldest);
        }
        if has_room {
            self.delete_spent(now);
        }
    }

    /// Deletes the records of all pages that were handed in. Call it when their frames are safe.
    pub(crate) fn delete_all_spent(&mut self, now: Instant) {
        self.delete_spent(now + SETTLES_WITHIN);
    }

    /// Returns when [`Self::maintain`] has something to do, if the disk has room.
    pub(crate) fn next_maintenance(&self, has_room: bool) -> Option<Instant> {
        let opened = self.open.iter().flatten().filter_map(|id| self.opened(*id));
        let deletion = self.spent.front().filter(|_| has_room).map(|(at, ..)| *at);
        let expiry = self.next_expiry().map(|(at, _)| at);
        opened.map(|at| at + WRITE_AFTER).chain(deletion).chain(expiry).min()
    }

    /// Returns from when on [`Self::take_due`] has something to do.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.due.first().filter(|_| self.reading.is_none()).map(|(at, _)| *at)
    }

    pub(crate) fn poll_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.pages.is_empty() && self.spent.is_empty() && self.effects.is_empty()
    }

    /// Returns whether no frame here can become an uplink, unless the log brings a new session.
    pub(crate) fn is_settled(&self) -> bool {
        self.due.is_empty()
    }

    pub(crate) fn awaits_sessions(&self) -> bool {
        !self.addresses.is_empty()
    }

    /// Returns how many frames wait for their turn, or for room in the buffer.
    ///
    /// Without a quorum it adds the frames that wait for a session, for their devices may have
    /// joined on the other side. With one, those are mostly a neighbour's.
    pub(crate) fn kept(&self, has_quorum: bool) -> usize {
        let parked = self.parked.iter().filter(|_| !has_quorum).filter_map(|id| self.pages.get(id));
        self.backlog + parked.filter(|page| !page.is_backlog).map(|page| page.frames).sum::<usize>()
    }

    /// Returns how many frames have made room since the last call.
    pub(crate) fn take_evicted(&mut self) -> u64 {
        core::mem::take(&mut self.evicted_frames) as u64
    }

    fn add(&mut self, page: Page) -> PageId {
        self.last_page.0 += 1;
        self.pages.insert(self.last_page, page);
        self.last_page
    }

    fn open_page(&mut self, now: Now, wait: Wait) -> PageId {
        // The keys sort by age, which is the order of the pages after a boot.
        let time = now.wall.unix_micros().to_be_bytes();
        let number = self.salt.wrapping_add(self.last_page.0).to_be_bytes();
        let is_verified = wait == Wait::Buffer;
        let prefix = if is_verified { overflow_prefix(self.cluster) } else { INBOX.to_vec() };
        let id = self.add(Page {
            key: [&prefix[..], &time, &number].concat(),
            is_verified,
            opened: Some(now.instant),
            is_backlog: is_verified || wait == Wait::Turn,
            news: matches!(wait, Wait::Session(_)).then(Vec::new),
            ..Page::default()
        });
        match wait {
            Wait::Turn | Wait::Buffer => self.due.insert((now.instant, id)),
            Wait::Commit => self.due.insert((now.instant + SETTLES_WITHIN, id)),
            Wait::Session(_) | Wait::Cluster => self.parked.insert(id),
        };
        self.unwritten.insert(id);
        self.open[wait.kind()] = Some(id);
        id
    }

    /// Closes a page, and returns whether it was open.
    fn close(&mut self, id: PageId) -> bool {
        self.open.iter_mut().any(|open| open.take_if(|open| *open == id).is_some())
    }

    /// Writes a page, unless that has begun.
    fn write(&mut self, id: PageId) {
        if self.close(id)
            && let Some(Page { key, record: Some(record), .. }) = self.pages.get(&id)
        {
            let (token, key, value) = (Token::Inbox(id), key.clone(), record.clone());
            self.effects.push_back(Effect::PersistRecord { token, key, value });
        }
    }

    fn unpark(&mut self, now: Instant, id: PageId) {
        if self.parked.remove(&id) {
            self.write(id);
            self.due.insert((now, id));
        }
    }

    fn remove(&mut self, id: PageId) -> Option<Page> {
        let page = self.pages.remove(&id)?;
        self.rooms[usize::from(page.is_verified)].bytes -= page.bytes;
        self.backlog -= if page.is_backlog { page.frames } else { 0 };
        for dev_addr in &page.addresses {
            self.addresses.remove(&(*dev_addr, id));
        }
        debug_assert_eq!(self.pages.len(), self.due.len() + self.parked.len(), "due or parked");
        Some(page)
    }

    /// Deletes a parked page, and returns its number of frames.
    fn discard(&mut self, now: Instant, id: PageId) -> usize {
        self.parked.remove(&id);
        self.close(id);
        let Some(Page { key, frames, .. }) = self.remove(id) else { return 0 };
        self.spent.push_front((now, id, key));
        frames
    }

    fn delete_spent(&mut self, until: Instant) {
        while let Some((_, id, key)) = self.spent.pop_front_if(|(at, ..)| *at <= until) {
            self.unwritten.remove(&id);
            self.effects.push_back(Effect::DeleteRecord { key });
        }
    }

    fn opened(&self, id: PageId) -> Option<Instant> {
        self.pages.get(&id)?.opened
    }

    fn has_been_whole_for(&self, id: PageId) -> bool {
        self.whole_since.is_some_and(|since| self.opened(id) >= Some(since))
    }

    fn next_expiry(&self) -> Option<(Instant, PageId)> {
        let oldest = *self.parked.first()?;
        Some((self.opened(oldest)?.max(self.whole_since?) + SESSION_COMES_WITHIN, oldest))
    }
}
