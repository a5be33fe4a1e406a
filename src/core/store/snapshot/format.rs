//! The formats in which the entries of a table become records of a snapshot.

use core::any::Any;
use core::ops::Bound;
use std::sync::Arc;

use imbl::OrdMap;
use mac::RequestId;
use minicbor::decode::Error;
use minicbor::{Decode, Decoder, Encode};

use super::{Chunk, record, session_parts};
use crate::broker::client_session::{ClientSession, SessionRecord};
use crate::{Reply, State};

/// The key of the last entry that was written, of the key type of its table.
pub(crate) type LastKey = Arc<dyn Any + Send + Sync>;

/// How an entry of an `OrdMap<K, V>` is written and read.
pub(crate) trait Format<K: Ord + Clone + Send + Sync + 'static, V: Clone> {
    fn encode(&self, state: &State, key: &K, value: &V) -> impl Encode<()>;

    fn decode(&self, decoder: &mut Decoder<'_>) -> Result<(K, V), Error>;

    /// Writes the entries behind `after` in key order, until the chunk is full. Returns the last
    /// key that was written, or `None` if the table ended first.
    fn write_table(
        &self,
        state: &State,
        table: &OrdMap<K, V>,
        section: u8,
        after: Option<&LastKey>,
        chunk: &mut Chunk,
    ) -> Option<LastKey> {
        let after = after.map(|key| key.downcast_ref::<K>().expect("a key of this table"));
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        for (key, value) in table.range::<_, K>((from, Bound::Unbounded)) {
            record(section, &self.encode(state, key, value), &mut chunk.bytes);
            if chunk.is_full() {
                return Some(Arc::new(key.clone()));
            }
        }
        None
    }

    fn read_record(
        &self,
        table: &mut OrdMap<K, V>,
        decoder: &mut Decoder<'_>,
    ) -> Result<(), Error> {
        let (key, value) = self.decode(decoder)?;
        table.insert(key, value);
        Ok(())
    }
}

/// Only the value is written. The function finds the key in it.
pub(crate) struct Values<K, V>(pub(crate) fn(&V) -> K);

impl<K, V> Format<K, Arc<V>> for Values<K, V>
where
    K: Ord + Clone + Send + Sync + 'static,
    V: Encode<()> + for<'b> Decode<'b, ()>,
{
    fn encode(&self, _: &State, _: &K, value: &Arc<V>) -> impl Encode<()> {
        value.as_ref()
    }

    fn decode(&self, decoder: &mut Decoder<'_>) -> Result<(K, Arc<V>), Error> {
        decoder.decode().map(|value| (self.0(&value), Arc::new(value)))
    }
}

/// `[key, value]`.
pub(crate) struct Pairs;

impl<K, V> Format<K, V> for Pairs
where
    K: Ord + Clone + Send + Sync + 'static + Encode<()> + for<'b> Decode<'b, ()>,
    V: Clone + Encode<()> + for<'b> Decode<'b, ()>,
{
    fn encode(&self, _: &State, key: &K, value: &V) -> impl Encode<()> {
        (key, value)
    }

    fn decode(&self, decoder: &mut Decoder<'_>) -> Result<(K, V), Error> {
        decoder.decode()
    }
}

/// `[key, value]`, for values in an `Arc`.
pub(crate) struct SharedPairs;

impl<K, V> Format<K, Arc<V>> for SharedPairs
where
    K: Ord + Clone + Send + Sync + 'static + Encode<()> + for<'b> Decode<'b, ()>,
    V: Encode<()> + for<'b> Decode<'b, ()>,
{
    fn encode(&self, _: &State, key: &K, value: &Arc<V>) -> impl Encode<()> {
        (key, value.as_ref())
    }

    fn decode(&self, decoder: &mut Decoder<'_>) -> Result<(K, Arc<V>), Error> {
        decoder.decode().map(|(key, value)| (key, Arc::new(value)))
    }
}

/// Persistent MQTT sessions, without what `session_parts` writes.
pub(crate) struct Sessions;

impl Format<String, Arc<ClientSession>> for Sessions {
    fn encode(&self, state: &State, _: &String, session: &Arc<ClientSession>) -> impl Encode<()> {
        session_parts::head(state, session)
    }

    fn decode(&self, decoder: &mut Decoder<'_>) -> Result<(String, Arc<ClientSession>), Error> {
        let session = ClientSession::from(decoder.decode::<SessionRecord>()?);
        Ok((session.client_id.clone(), Arc::new(session)))
    }
}

/// Cached replies: `[sequence number, request, reply]`.
pub(crate) struct Replies;

type CachedReply = (RequestId, Arc<Reply>);

impl Format<u64, CachedReply> for Replies {
    fn encode(&self, _: &State, number: &u64, (request, reply): &CachedReply) -> impl Encode<()> {
        (number, request, reply.as_ref())
    }

    fn decode(&self, decoder: &mut Decoder<'_>) -> Result<(u64, CachedReply), Error> {
        decoder.decode().map(|(number, request, reply)| (number, (request, Arc::new(reply))))
    }
}
