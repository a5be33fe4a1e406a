//! The questions that each map of the state must answer. `state.rs` has the answers, from which
//! [`tables!`] makes what snapshots, backups, restores and `Dissolve` need.

use crate::State;

/// Whether a table holds data that would be lost if the cluster were set aside or dissolved.
#[derive(Clone, Copy)]
pub(crate) enum Contents {
    /// Only the cluster's own bookkeeping.
    Nothing,
    /// Objects that operators know by this noun, in the singular.
    Counted(&'static str),
    /// The same, unless the function finds only what the bootstrap has created.
    CountedUnless(&'static str, fn(&State) -> bool),
    /// Data that operators know by this text. Its amount would tell them nothing.
    Uncounted(&'static str),
}

/// What becomes of a table in a cluster that is restored or recovered.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Restore {
    /// It stays as it is.
    Keep,
    /// It is emptied.
    Clear,
    /// It names nodes, or has frame counters or nonces, so [`State::renew`] has code for it.
    /// Counters and nonces also need code for a start on a copied data folder, and in `merge.rs`.
    Adjust,
}

/// One map of the state.
pub(crate) struct Table {
    pub(crate) name: &'static str,
    pub(crate) len: usize,
    pub(crate) holds: Contents,
}

impl State {
    /// Returns the name of each map and the number of its records, for operators.
    pub fn table_sizes(&self) -> impl Iterator<Item = (&'static str, usize)> {
        self.tables().map(|table| (table.name, table.len))
    }
}

/// Takes one line for each map of [`State`]: `field: section, format, holds, restore;`. The code
/// does not compile if a field has no line, or if two lines have the same section.
macro_rules! tables {
    ($($field:ident: $section:literal, $format:expr, $holds:expr, $restore:expr;)*) => {
        #[deny(unreachable_patterns)]
        impl $crate::State {
            pub(crate) fn tables(&self) -> impl Iterator<Item = $crate::table::Table> {
                let Self { core: _, events: _, index: _, $($field),* } = self;
                [$($crate::table::Table {
                    name: stringify!($field),
                    len: $field.len(),
                    holds: $holds,
                }),*]
                .into_iter()
            }

            /// Empties the tables that a restore does not keep. The indexes must be rebuilt.
            pub(crate) fn clear_for_restore(&mut self) {
                $(if $restore == $crate::table::Restore::Clear {
                    self.$field.clear();
                })*
            }

            /// Writes the table of a snapshot section, if there is one. See `Format::write_table`.
            pub(crate) fn write_table(
                &self,
                section: u8,
                after: Option<&$crate::snapshot::format::LastKey>,
                chunk: &mut $crate::snapshot::Chunk,
            ) -> Option<$crate::snapshot::format::LastKey> {
                match section {
                    $($section => $format.write_table(self, &self.$field, section, after, chunk),)*
                    _ => None,
                }
            }

            /// Reads one record of a snapshot into the table of its section.
            pub(crate) fn read_record(
                &mut self,
                section: u8,
                decoder: &mut minicbor::Decoder<'_>,
            ) -> Result<(), minicbor::decode::Error> {
                match section {
                    $($section => $format.read_record(&mut self.$field, decoder),)*
                    _ => Err(minicbor::decode::Error::message("section of the snapshot")),
                }
            }
        }
    };
}

pub(crate) use tables;
