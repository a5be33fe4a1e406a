//! Operations on operators' notes. A device or gateway has one note, and the last write wins. Notes
//! lie in the history, so they can be read and written without a quorum. A note that loses across
//! a split is shown as a conflict until the next edit.

use history::{NoteVersions, Owner};
use planted_bugs::Bug;

use crate::ApiError;
use crate::context::{RequestContext, denied};
use crate::endpoint::{ApiResult, endpoint};
use crate::history_queries::Gaps;
use crate::http::{Params, schema};
use crate::wire::{self, NoteDetails, NoteText};

/// Maximum size of a note's text. With the longest name of an author it fits a row.
const TEXT_BYTES_MAX: usize = 3_000;
const OF_DEVICE: &str = "/api/v1/history/devices/{devEui}/note";
const OF_GATEWAY: &str = "/api/v1/history/gateways/{gatewayId}/note";

/// What a note is about, by its EUI or name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NoteSubject {
    /// A device.
    Device(String),
    /// A gateway.
    Gateway(String),
}

impl NoteSubject {
    fn of(params: &Params, path: &str) -> Self {
        match path == OF_DEVICE {
            true => Self::Device(params.path("devEui")),
            false => Self::Gateway(params.path("gatewayId")),
        }
    }
}

/// Fetch a note.
#[endpoint(PerObject, AlwaysLocal, GET "/api/v1/history/devices/{devEui}/note" {
    summary: "The note on a device.",
    parse: |params| Ok(Self(NoteSubject::of(params, OF_DEVICE))),
}, GET "/api/v1/history/gateways/{gatewayId}/note" {
    summary: "The note on a gateway.",
    parse: |params| Ok(Self(NoteSubject::of(params, OF_GATEWAY))),
})]
async fn get_note(cx: RequestContext, subject: NoteSubject) -> ApiResult<NoteDetails> {
    let owner = match &subject {
        NoteSubject::Device(text) => cx.device_owner(cx.device(text)?.0)?,
        NoteSubject::Gateway(text) => cx.gateway_owner(cx.gateway(text)?)?,
    };
    let answer = cx.history()?.read(NoteVersions::query(owner)).await?;
    let versions = NoteVersions::of(owner, &answer);
    Ok(NoteDetails {
        note: versions.winner().map(shown),
        conflicts: versions.conflicts().into_iter().map(shown).collect(),
        coverage: Gaps::of_read(&answer).coverage(&cx.state),
    })
}

/// Write a note with this text, in place of the one before.
#[endpoint(PerObject, AlwaysLocal, PUT "/api/v1/history/devices/{devEui}/note" {
    summary: "Replaces it, also without a quorum.",
    body: schema::<NoteText>,
    example: r#"{"text": "Battery changed in May."}"#,
    parse: |params| Ok(Self(NoteSubject::of(params, OF_DEVICE), params.whole::<NoteText>()?.text)),
}, PUT "/api/v1/history/gateways/{gatewayId}/note" {
    summary: "Replaces it, also without a quorum.",
    body: schema::<NoteText>,
    example: r#"{"text": "The key to the roof is at the reception."}"#,
    parse: |params| Ok(Self(NoteSubject::of(params, OF_GATEWAY), params.whole::<NoteText>()?.text)),
})]
async fn set_note(
    cx: RequestContext,
    subject: NoteSubject,
    text: String,
) -> ApiResult<NoteDetails> {
    let owner = owner_to_change(&cx, &subject)?;
    if text.trim().is_empty() || text.len() > TEXT_BYTES_MAX {
        let why = format!("a text of 1 to {TEXT_BYTES_MAX} bytes is needed");
        return Err(ApiError::invalid("text", why));
    }
    let note = history::Note { text, author: cx.author(), written_at: cx.now.wall };
    write(&cx, owner, Some(note)).await
}

/// Delete a note. It is no error if there is none.
#[endpoint(PerObject, AlwaysLocal, DELETE "/api/v1/history/devices/{devEui}/note" {
    summary: "Deletes it.",
    parse: |params| Ok(Self(NoteSubject::of(params, OF_DEVICE))),
}, DELETE "/api/v1/history/gateways/{gatewayId}/note" {
    summary: "Deletes it.",
    parse: |params| Ok(Self(NoteSubject::of(params, OF_GATEWAY))),
})]
async fn delete_note(cx: RequestContext, subject: NoteSubject) -> ApiResult<NoteDetails> {
    write(&cx, owner_to_change(&cx, &subject)?, None).await
}

fn owner_to_change(cx: &RequestContext, subject: &NoteSubject) -> ApiResult<Owner> {
    match subject {
        NoteSubject::Device(text) => cx.device_owner(cx.device_to_change(text)?),
        NoteSubject::Gateway(text) => {
            let gateway = cx.gateway(text)?;
            if !cx.rights(gateway.tenant_id).gateways {
                return Err(denied("a gateway administrator"));
            }
            cx.gateway_owner(gateway)
        }
    }
}

async fn write(
    cx: &RequestContext,
    owner: Owner,
    note: Option<history::Note>,
) -> ApiResult<NoteDetails> {
    let value = note.as_ref().map(history::Note::to_bytes).transpose();
    let value = value.map_err(|error| ApiError::invalid("text", error.to_string()))?;
    let (table, key) = history::Note::key(owner);
    // The read also raises this member's clock, so the edit wins against all that it replaces.
    let before = cx.history()?.read(NoteVersions::query(owner)).await?;
    let mut receipt = cx.history()?.write(table, key, value.clone()).await?;
    receipt.missing.extend(&before.missing);
    let is_kept = !receipt.missing.is_empty() && !planted_bugs::planted(Bug::LosingNoteDropped);
    let kept = value.filter(|_| is_kept).map(|value| (receipt.stamp, value));
    let rows = NoteVersions::of(owner, &before).rows_after_edit(kept);
    if !rows.is_empty() {
        // The note is written, so the error must not say that nothing has happened.
        cx.history()?.put(table, rows).await.map_err(|_| ApiError::UnknownOutcome)?;
    }
    let coverage = Gaps::of_write(receipt).coverage(&cx.state);
    Ok(NoteDetails { note: note.map(shown), conflicts: Vec::new(), coverage })
}

fn shown(history::Note { text, author, written_at }: history::Note) -> wire::Note {
    wire::Note { text, author, written_at }
}
