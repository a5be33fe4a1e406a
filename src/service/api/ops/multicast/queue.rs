//! Operations on the downlink queues of multicast groups.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use store::Command;
use store::Reply;
use store::multicast::{MulticastCommand, MulticastItem};

use super::groups::commit;
use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::{ApiResult, endpoint};
use crate::http::wrapped_as;
use crate::wire::{self, Empty};

/// Add a downlink to the queue of a multicast group.
#[endpoint(PerObject, Write, POST "/api/multicast-groups/{id}/queue" {
    summary: "Queue a downlink for all members.",
    body: |generator| wrapped_as::<wire::MulticastQueueItem>(generator, "queueItem"),
    example: r#"{"queueItem": {"fPort": 10, "data": "AQI="}}"#,
    parse: |params| {
        let set = |item: &mut wire::MulticastQueueItem, id| item.multicast_group_id = id;
        Ok(Self(params.with_path("queueItem", "id", set)?))
    },
})]
async fn enqueue_multicast(
    cx: RequestContext,
    item: wire::MulticastQueueItem,
) -> ApiResult<wire::MulticastEnqueued> {
    let id = cx.group_to_change(&item.multicast_group_id)?.id;
    let wire::MulticastQueueItem { f_port, data, expires_at, expires_in_seconds, .. } = item;
    let checked = cx.item_of_wire(wire::QueueItem {
        f_port,
        data,
        expires_at,
        expires_in_seconds,
        ..Default::default()
    })?;
    let item = MulticastItem {
        f_port: checked.f_port,
        data: checked.data,
        expires_at: checked.expires_at,
        lifetime: checked.lifetime,
    };
    cx.need_downlink_quota(cx.state.multicast_group(id).map(|one| one.application_id))?;
    let command = Command::Multicast(Box::new(MulticastCommand::Enqueue(id, item)));
    let Reply::FCnt(f_cnt) = cx.commit_with_reply(vec![command]).await? else {
        return Err(ApiError::UnknownOutcome);
    };
    Ok(wire::MulticastEnqueued { f_cnt })
}

/// Show the queue of a multicast group.
#[endpoint(PerObject, List, GET "/api/multicast-groups/{id}/queue" {
    summary: "The queue.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn get_multicast_queue(cx: RequestContext, id: String) -> ApiResult<wire::MulticastQueue> {
    let group = cx.multicast_group(&id)?;
    // The items of a deployment are its firmware image.
    let shows_data = group.deployment.is_none() || cx.rights_in(group.application_id).devices;
    let item = |(f_cnt, item): (u32, &MulticastItem)| wire::MulticastQueueItem {
        multicast_group_id: group.id.to_string(),
        f_cnt,
        f_port: item.f_port.into(),
        data: if shows_data { STANDARD.encode(&item.data) } else { String::new() },
        expires_at: item.expires_at,
        expires_in_seconds: None,
    };
    let items = cx.state.multicast_queue(group.id).map(item).collect();
    Ok(wire::MulticastQueue { items })
}

/// Empty the queue of a multicast group.
#[endpoint(PerObject, Write, DELETE "/api/multicast-groups/{id}/queue" {
    summary: "Drop what waits.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn flush_multicast_queue(cx: RequestContext, id: String) -> ApiResult<Empty> {
    commit(&cx, MulticastCommand::FlushQueue(cx.group_to_change(&id)?.id)).await
}
