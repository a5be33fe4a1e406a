//! Remembers where a damaged file has lost rows, until they are back or would have expired.

use minicbor::{Decode, Encode};

use super::{Local, MemberRecord};
use crate::MemberId;
use crate::message::Root;
use crate::row::Span;
use crate::table::Shard;

/// The keys of one shard among which rows may be lost.
#[derive(Debug, Encode, Decode)]
pub(super) struct Loss {
    #[n(0)]
    pub(super) span: Span,
    /// The other holders at that time. A later holder has only what this member had left.
    #[n(1)]
    pub(super) holders: Vec<MemberId>,
}

impl MemberRecord {
    pub(super) fn add_loss(&mut self, shard: Shard, mut loss: Loss) {
        let losses = self.losses.get_or_insert_default();
        if let Some(earlier) = losses.remove(&shard) {
            loss.span = loss.span.cover(earlier.span);
            loss.holders.retain(|holder| earlier.holders.contains(holder));
        }
        losses.insert(shard, loss);
    }
}

impl Local {
    fn loss(&self, shard: Shard) -> Option<&Loss> {
        self.record.losses.as_ref()?.get(&shard)
    }

    pub(crate) fn lost_span(&self, shard: Shard) -> Option<Span> {
        self.loss(shard).map(|loss| loss.span)
    }

    /// Returns whether a pull from `source` brings back all that a shard has lost.
    pub(crate) fn is_restored_by(&self, shard: Shard, source: MemberId, root: &Root) -> bool {
        self.loss(shard).is_some_and(|loss| {
            loss.holders.contains(&source)
                && root.is_filled
                && root.lost.is_none_or(|lost| !lost.overlaps(loss.span))
        })
    }

    pub(crate) fn forget_loss(&mut self, shard: Shard) {
        self.record.losses.as_mut().and_then(|losses| losses.remove(&shard));
        // This makes a flush due, which writes the member's record too.
        self.changed_tables.insert(shard.table);
    }

    /// Forgets the losses of rows that have expired, and those that are now the other holders' to
    /// make good.
    pub(crate) fn forget_obsolete_losses(&mut self, is_holder: impl Fn(Shard) -> bool) {
        let Some(losses) = &mut self.record.losses else { return };
        losses.retain(|shard, loss| {
            self.tables.get(&shard.table).is_some_and(|table| table.keeps(loss.span.to.time))
                && (loss.holders.is_empty() || is_holder(*shard))
        });
    }
}
