//! Operations on the downlink queues of multicast groups.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use store::Command;
use store::Reply;
use store::multicast::{MulticastCommand, MulticastItem};

use super::groups::commit;
use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::{Access, Endpoint, Handled, Kind};
use crate::http::{Binding, delete, get, post, wrapped_as};
use crate::wire::{self, Empty};

/// Add a downlink to the queue of a multicast group.
#[derive(Clone, Debug)]
pub struct EnqueueMulticast(pub wire::MulticastQueueItem);

impl Endpoint for EnqueueMulticast {
    type Response = wire::MulticastEnqueued;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            post(
                "/api/multicast-groups/{id}/queue",
                "Queue a downlink for all members.",
                |generator| wrapped_as::<wire::MulticastQueueItem>(generator, "queueItem"),
                |p| {
                    let set = |one: &mut wire::MulticastQueueItem, id| one.multicast_group_id = id;
                    Ok(Self(p.with_path("queueItem", "id", set)?))
                },
            )
            .example(r#"{"queueItem": {"fPort": 10, "data": "AQI="}}"#),
        ]
    }

    async fn handle(cx: RequestContext, Self(item): Self) -> Handled<Self> {
        let id = cx.group_to_change(&item.multicast_group_id)?.id;
        let wire::MulticastQueueItem { f_port, data, expires_at, .. } = item;
        let checked = cx.item_of_wire(wire::QueueItem { f_port, data, ..Default::default() })?;
        let item = MulticastItem { f_port: checked.f_port, data: checked.data, expires_at };
        let command = Command::Multicast(Box::new(MulticastCommand::Enqueue(id, item)));
        let Reply::FCnt(f_cnt) = cx.commit_with_reply(vec![command]).await? else {
            return Err(ApiError::UnknownOutcome);
        };
        Ok(wire::MulticastEnqueued { f_cnt })
    }
}

/// Show the queue of a multicast group.
#[derive(Clone, Debug)]
pub struct GetMulticastQueue(pub String);

impl Endpoint for GetMulticastQueue {
    type Response = wire::MulticastQueue;
    const KIND: Kind = Kind::List;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![get("/api/multicast-groups/{id}/queue", "The queue.", |p| Ok(Self(p.path("id"))))]
    }

    async fn handle(cx: RequestContext, Self(id): Self) -> Handled<Self> {
        let group = cx.multicast_group(&id)?;
        // The items of a deployment are its firmware image.
        let shows_data = group.deployment.is_none() || cx.rights_in(group.application_id).devices;
        let item = |(f_cnt, item): (u32, &MulticastItem)| wire::MulticastQueueItem {
            multicast_group_id: group.id.to_string(),
            f_cnt,
            f_port: item.f_port.into(),
            data: if shows_data { STANDARD.encode(&item.data) } else { String::new() },
            expires_at: item.expires_at,
        };
        let items = cx.state.multicast_queue(group.id).map(item).collect();
        Ok(wire::MulticastQueue { items })
    }
}

/// Empty the queue of a multicast group.
#[derive(Clone, Debug)]
pub struct FlushMulticastQueue(pub String);

impl Endpoint for FlushMulticastQueue {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![delete("/api/multicast-groups/{id}/queue", "Drop what waits.", |p| {
            Ok(Self(p.path("id")))
        })]
    }

    async fn handle(cx: RequestContext, Self(id): Self) -> Handled<Self> {
        commit(&cx, MulticastCommand::FlushQueue(cx.group_to_change(&id)?.id)).await
    }
}
