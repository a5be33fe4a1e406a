//! Counters. Each writer adds to a *cell* of its own, and readers sum the cells, so that no two
//! members ever write the same row.
//!
//! A writer keeps the totals of its open cells in memory. After a restart, or once it has closed a
//! cell, it opens another. It thus never needs to read what it has written.

use std::collections::BTreeMap;

use bytes::Bytes;
use clock::{Duration, Instant, Now};
use planted_bugs::Bug;

use crate::machine::EventualStore;
use crate::row::{Key, Row, Subject};
use crate::table::TableId;
use crate::varint;
use crate::write::WriteError;

/// Maximum number of open cells. At this limit all are closed.
const CELLS_MAX: usize = 65_536;
/// A cell is closed when nothing was added for this long.
const IDLE_MAX: Duration = Duration::from_secs(120);

/// Separates the parts of a row: numbered fields, named ones, and the latest values of those. No
/// two numbers are so far apart, and no name is so long.
const NEXT_PART: u64 = 1 << 32;

/// What is known of the values of one name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Named {
    /// The bits of an `f64`.
    sum: u64,
    count: u64,
    /// The second and the bits of the latest value. Sums of 0.4 have none.
    latest: Option<(u32, u64)>,
}

/// Sums by the number of their field, and means by name. A field that is left out is 0.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    numbered: Vec<(u32, i64)>,
    named: BTreeMap<String, Named>,
}

impl Counts {
    /// Maximum number of names. Further ones are left out, so that the counts fit a row.
    pub const NAMES_MAX: usize = 64;
    /// Maximum length of a name in bytes.
    pub const NAME_BYTES_MAX: usize = 64;

    /// Adds to one field.
    pub fn add(&mut self, field: u32, amount: i64) {
        match self.numbered.binary_search_by_key(&field, |(known, _)| *known) {
            Ok(place) => self.numbered[place].1 = self.numbered[place].1.saturating_add(amount),
            Err(place) => self.numbered.insert(place, (field, amount)),
        }
    }

    /// Adds a value of this second to the mean of a name.
    pub fn add_value(&mut self, name: &str, second: u32, value: f64) {
        let bits = value.to_bits();
        self.add_named(name, Named { sum: bits, count: 1, latest: Some((second, bits)) });
    }

    fn add_named(&mut self, name: &str, more: Named) {
        if let Some(Named { sum, count, latest }) = self.named.get_mut(name) {
            *sum = (f64::from_bits(*sum) + f64::from_bits(more.sum)).to_bits();
            *count = count.saturating_add(more.count);
            *latest = more.latest.max(*latest);
        } else if self.named.len() < Self::NAMES_MAX && name.len() <= Self::NAME_BYTES_MAX {
            self.named.insert(name.to_owned(), more);
        }
    }

    /// Returns each name with its sum and its number of values.
    pub fn named(&self) -> impl Iterator<Item = (&str, f64, u64)> {
        self.named.iter().map(|(name, one)| (&**name, f64::from_bits(one.sum), one.count))
    }

    /// Returns the latest value of a name, with its second.
    pub fn latest(&self, name: &str) -> Option<(u32, f64)> {
        self.named.get(name)?.latest.map(|(second, bits)| (second, f64::from_bits(bits)))
    }

    /// Leaves out the latest values, with which 0.4 cannot read a row.
    pub fn forget_latest(&mut self) {
        self.named.values_mut().for_each(|one| one.latest = None);
    }

    /// Adds to each field what `other` has in it.
    pub fn add_all(&mut self, other: &Self) {
        self.extend(other.fields());
        self.add_names(other);
    }

    /// Like [`Self::add_all`], for the named fields alone.
    pub fn add_names(&mut self, other: &Self) {
        other.named.iter().for_each(|(name, more)| self.add_named(name, *more));
    }

    /// Returns one field.
    pub fn get(&self, field: u32) -> i64 {
        let place = self.numbered.binary_search_by_key(&field, |(known, _)| *known);
        place.map_or(0, |place| self.numbered[place].1)
    }

    /// Returns the fields to which something was added, by rising number.
    pub fn fields(&self) -> impl ExactSizeIterator<Item = (u32, i64)> {
        self.numbered.iter().copied()
    }

    /// Returns the counts as the value of a row.
    pub fn to_bytes(&self) -> Bytes {
        let (mut out, mut before) = (Vec::with_capacity(4 * self.numbered.len()), 0);
        for (field, amount) in self.fields() {
            varint::put(&mut out, u64::from(field - before));
            varint::put_signed(&mut out, amount);
            before = field;
        }
        if !self.named.is_empty() {
            varint::put(&mut out, NEXT_PART);
        }
        for (name, Named { sum, count, .. }) in &self.named {
            varint::put(&mut out, name.len() as u64);
            out.extend_from_slice(name.as_bytes());
            out.extend_from_slice(&sum.to_le_bytes());
            varint::put(&mut out, *count);
        }
        if self.named.values().any(|one| one.latest.is_some()) {
            varint::put(&mut out, NEXT_PART);
            for (second, bits) in self.named.values().map(|one| one.latest.unwrap_or_default()) {
                varint::put(&mut out, second.into());
                // The low bytes of a whole number are 0.
                varint::put(&mut out, bits.swap_bytes());
            }
        }
        out.into()
    }

    /// Reads what [`Self::to_bytes`] has written.
    pub fn from_bytes(mut bytes: &[u8]) -> Option<Self> {
        let (mut counts, mut field) = (Self::default(), 0_u32);
        while !bytes.is_empty() {
            let step = varint::take(&mut bytes)?;
            if step == NEXT_PART {
                break;
            }
            field = field.checked_add(u32::try_from(step).ok()?)?;
            counts.add(field, varint::take_signed(&mut bytes)?);
        }
        while !bytes.is_empty() {
            let length = varint::take(&mut bytes)?;
            if length == NEXT_PART {
                break;
            }
            let name = str::from_utf8(bytes.split_off(..usize::try_from(length).ok()?)?).ok()?;
            let sum = u64::from_le_bytes(bytes.split_off(..8)?.try_into().ok()?);
            counts.add_named(name, Named { sum, count: varint::take(&mut bytes)?, latest: None });
        }
        if !bytes.is_empty() {
            for one in counts.named.values_mut() {
                let second = u32::try_from(varint::take(&mut bytes)?).ok()?;
                let bits = varint::take(&mut bytes)?.swap_bytes();
                one.latest = (second > 0).then_some((second, bits));
            }
        }
        Some(counts)
    }

    /// Sums the cells among `rows`, by time and subject. Returns `None` if one is no cell.
    pub fn sum(rows: &[Row]) -> Option<BTreeMap<(u32, Subject), Self>> {
        let mut sums = BTreeMap::<_, Self>::new();
        for Row { key, value, .. } in rows {
            let cell = Self::from_bytes(value.as_deref()?)?;
            sums.entry((key.time, key.subject)).or_default().add_all(&cell);
        }
        Some(sums)
    }
}

impl Extend<(u32, i64)> for Counts {
    fn extend<I: IntoIterator<Item = (u32, i64)>>(&mut self, fields: I) {
        fields.into_iter().for_each(|(field, amount)| self.add(field, amount));
    }
}

impl FromIterator<(u32, i64)> for Counts {
    fn from_iter<I: IntoIterator<Item = (u32, i64)>>(fields: I) -> Self {
        let mut counts = Self::default();
        counts.extend(fields);
        counts
    }
}

#[derive(Debug)]
struct Cell {
    /// The detail of its key.
    name: u64,
    /// The number of additions.
    version: u64,
    totals: Counts,
    used_at: Instant,
}

#[derive(Debug, Default)]
pub(crate) struct Cells {
    open: BTreeMap<(TableId, u32, Subject), Cell>,
    /// Rises whenever cells are closed, so that their names are not used again.
    generation: u64,
}

impl Cells {
    pub(crate) fn close_idle(&mut self, now: Instant) {
        let before = self.open.len();
        self.open.retain(|_, cell| now.since(cell.used_at) < IDLE_MAX);
        if !planted_bugs::planted(Bug::CellNameReused) {
            self.generation += u64::from(self.open.len() < before);
        }
    }
}

impl EventualStore {
    /// Adds to the counters of a subject and a time, like the start of a minute. Read them with
    /// [`Counts::sum`]. A crash loses what was added in the last five seconds, and doubles nothing.
    pub fn count(
        &mut self,
        now: Now,
        (table, time, subject): (TableId, u32, Subject),
        amounts: &Counts,
    ) -> Result<(), WriteError> {
        if self.cells.open.len() >= CELLS_MAX {
            self.cells = Cells { open: BTreeMap::new(), generation: self.cells.generation + 1 };
        }
        let (name, version, mut totals) = match self.cells.open.get(&(table, time, subject)) {
            Some(cell) => (cell.name, cell.version + 1, cell.totals.clone()),
            None => (self.incarnation.wrapping_add(self.cells.generation), 1, Counts::default()),
        };
        totals.add_all(amounts);
        self.put(now, (table, Key { time, subject, detail: name }), version, totals.to_bytes())?;
        let cell = Cell { name, version, totals, used_at: now.instant };
        self.cells.open.insert((table, time, subject), cell);
        Ok(())
    }
}
