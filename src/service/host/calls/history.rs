//! The history as the API calls it.

use backend::{ApiError, History, Pending, Unavailable};
use bytes::Bytes;
use eventual_store::{Answer, Key, Query, ReadError, Receipt, Row, TableId, WriteError};

use crate::history::handle::HistoryHandle;
use crate::history::reply::HistoryError;

impl History for HistoryHandle {
    fn read(&self, query: Query) -> Pending<'_, Answer> {
        Box::pin(async move { self.read(query).await.map_err(refusal) })
    }

    fn write(&self, table: TableId, key: Key, value: Option<Bytes>) -> Pending<'_, Receipt> {
        Box::pin(async move { self.write(table, key, value).await.map_err(refusal) })
    }

    fn put(&self, table: TableId, rows: Vec<Row>) -> Pending<'_, ()> {
        Box::pin(async move { self.put(table, rows).await.map_err(refusal) })
    }
}

fn refusal(error: HistoryError) -> ApiError {
    let text = error.to_string();
    match error {
        // The API has checked the feature, so `Off` means that the node has only just started.
        HistoryError::Off
        | HistoryError::Closed
        | HistoryError::Busy
        | HistoryError::Read(ReadError::Busy | ReadError::Stopped)
        | HistoryError::Write(WriteError::Backlog | WriteError::Stopped) => {
            ApiError::Unavailable(Unavailable::History)
        }
        HistoryError::Write(WriteError::Unconfirmed) => ApiError::UnknownOutcome,
        HistoryError::Write(WriteError::TableFull { .. }) => ApiError::ResourceExhausted(text),
        HistoryError::Write(WriteError::Erased) => ApiError::NotFound(text),
        HistoryError::Read(_) | HistoryError::Write(_) => ApiError::invalid("request", text),
    }
}
