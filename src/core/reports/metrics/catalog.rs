//! Every metric of `/metrics`, with its name, kind, labels and help text. Dashboards and alerts
//! depend on a released metric, so its name, kind and labels must not change.

use super::{Counter, Durations, Gauge, Seconds};

/// The help text is also the constant's documentation.
macro_rules! metrics {
    ($($id:ident: $kind:ty = $name:literal $labels:tt $help:literal;)*) => {
        $(#[doc = $help] pub const $id: $kind = <$kind>::new($name, $labels, $help);)*
    };
}

// Measured by `node`.
metrics! {
    DOWNLINKS: Counter<1> = "tern_downlinks_total" ["reason"]
        "Downlinks by result, and frames that were given up.";
    MAC_REQUESTS: Counter<1> = "tern_mac_requests_total" ["command"]
        "MAC requests that this node has put into downlinks. Those of ADR are LinkADRReq.";
    DECODES: Counter<1> = "tern_decodes_total" ["result"]
        "Uplinks that this node has given to a payload codec: decoded, failed, or \
         too_late if the leader decodes it after its commit.";
    HELD_EVENTS: Gauge<0> = "tern_events_awaiting_codec" []
        "Uplinks of the cluster that are committed, and whose events wait for a payload codec.";
    INTEGRATION_EVENTS: Counter<1> = "tern_integration_events_total" ["result"]
        "Tries of this node to deliver an event to an integration: delivered, failed, or refused \
         if it was set aside. Without a quorum: local_delivered, local_failed or local_skipped. \
         Downlinks from other brokers: downlink_queued or downlink_refused.";
    INTEGRATION_LAG: Gauge<1> = "tern_integration_lag_seconds" ["integration"]
        "Age of the oldest event that waits for an integration, by the integration's id.";
    INTEGRATION_SET_ASIDE: Gauge<1> = "tern_integration_set_aside_events" ["integration"]
        "Events that an integration has set aside, and that can be sent again, by its id.";
    AUDIT_NOTES: Counter<1> = "tern_audit_notes_total" ["result"]
        "Records that this node has made of what changes nothing, like reads of keys: done, \
         refused, or left_out if refusals came too fast or too many records waited.";
    AUDIT_UNDELIVERED: Gauge<0> = "tern_audit_undelivered_records" []
        "Records of the audit log that wait for its target.";
    CALLS_OVER_QUOTA: Counter<1> = "tern_calls_over_quota_total" ["tenant"]
        "Calls of the API that this node has refused for a quota, by the tenant's id.";
    FUOTA_DEVICES: Gauge<1> = "tern_fuota_devices" ["state"]
        "Devices of the running firmware updates, by state.";
    FUOTA_FRAGMENTS_LEFT: Gauge<1> = "tern_fuota_fragments_left" ["deployment"]
        "Fragments that a running firmware update has yet to send in this round, by its id.";
    GATEWAY_REFUSED: Counter<1> = "tern_gateway_refused_total" ["reason"]
        "Messages and connections of gateways that were refused, or have failed.";
    MQTT_CLOSED: Counter<1> = "tern_mqtt_closed_total" ["reason"]
        "MQTT connections ended, by cause.";
    MQTT_REFUSED: Counter<1> = "tern_mqtt_refused_total" ["reason"]
        "Messages of MQTT clients that were refused.";
    NETWORK: Counter<1> = "tern_network_total" ["reason"]
        "Datagrams not sent, and connections and messages not accepted.";
    EVENTS: Counter<1> = "tern_events_total" ["reason"]
        "Events written to the event log, by kind.";
    MEMBERS: Counter<1> = "tern_members_total" ["reason"]
        "What this node has seen of other nodes: suspected, unheard, heard.";
    PROPOSALS_FAILED: Counter<1> = "tern_proposals_failed_total" ["reason"]
        "Raft proposals that failed or timed out, by reason.";
    UPLINKS: Counter<1> = "tern_uplinks_total" ["reason"]
        "Frames of devices that were received, forwarded or committed; status reports of gateways.";
    UPLINKS_REFUSED: Counter<1> = "tern_uplinks_refused_total" ["reason"]
        "Frames of devices that were refused, by reason.";
    JOIN_SERVER_CALLS: Counter<2> = "tern_join_server_calls_total" ["server", "result"]
        "Join-requests for a join server: accepted, refused, unanswered, bad_answer, too_late, or \
         not sent because of a limit.";
    ROAMING_FRAMES: Counter<3> = "tern_roaming_frames_total" ["partner", "way", "result"]
        "Frames of passive roaming. The way is served_uplink, served_downlink, forwarded_uplink \
         or forwarded_downlink.";
    ROAMING_AIRTIME: Seconds<2> = "tern_roaming_airtime_seconds_total" ["partner", "way"]
        "Time on air of the accepted frames of passive roaming.";
    DROPPED: Counter<1> = "tern_dropped_total" ["reason"]
        "Uplinks, downlinks and MQTT messages that were dropped, by reason.";
    RECORDS: Counter<1> = "tern_records_total" ["reason"]
        "Records of frames written, missed by slow readers or evicted; calls and nodes left out.";
    GATEWAY_DATAGRAMS: Counter<1> = "tern_gateway_datagrams_total" ["reason"]
        "Datagrams of gateways, each counted once, by what became of it.";
    UPTIME_SECONDS: Gauge<0> = "tern_uptime_seconds" []
        "Time since the node started.";
    READY: Gauge<0> = "tern_ready" []
        "1 if the node is ready, as `/health` says, else 0.";
    QUORUM: Gauge<0> = "tern_quorum" []
        "1 if this node is in contact with a majority of the voters, else 0.";
    LEADER: Gauge<0> = "tern_leader" []
        "1 if this node leads the cluster, else 0.";
    LOG_APPLIED_INDEX: Gauge<0> = "tern_log_applied_index" []
        "Index of the last log entry that this node has applied.";
    EVENT_LOG_BYTES: Gauge<0> = "tern_event_log_bytes" []
        "Size of the events in the event log.";
    EVENT_LOG_COVERS_SECONDS: Gauge<0> = "tern_event_log_covers_seconds" []
        "For how long the event log keeps an event, at the rate of the last day.";
    DEVICES: Gauge<0> = "tern_devices" []
        "Registered devices.";
    MQTT_CLIENTS: Gauge<0> = "tern_mqtt_clients" []
        "MQTT clients that are logged in on this node.";
    MQTT_SESSIONS: Gauge<0> = "tern_mqtt_sessions" []
        "Persistent MQTT sessions of the cluster, with and without a client.";
    FRAMES_IN_HAND: Gauge<0> = "tern_frames_in_hand" []
        "Frames of devices that this node still handles.";
    FRAMES_KEPT: Gauge<0> = "tern_frames_kept" []
        "Uplinks that wait on this node's disk: for a quorum, or until the node has time.";
    FRAMES_KEPT_BYTES: Gauge<0> = "tern_frames_kept_bytes" []
        "Memory and disk space of the frames that wait, in bytes.";
    JOINS_KEPT: Gauge<0> = "tern_joins_kept" []
        "Joins that were answered without a quorum, and wait on this node for their commit.";
    DOWNLINKS_KEPT: Gauge<0> = "tern_downlinks_kept" []
        "Downlinks that this node has taken without a quorum, sent or not, until their commit.";
    CLUSTER_MEMBERS: Gauge<1> = "tern_cluster_members" ["status"]
        "Members of the cluster, by status.";
    GATEWAY_CONNECTIONS: Gauge<1> = "tern_gateway_connections" ["protocol"]
        "Gateways that are connected to this node: station or mqtt.";
    FOREIGN_GATEWAYS: Gauge<0> = "tern_foreign_gateways" []
        "Gateways that this node has heard in the last minute without their being registered.";
    GATEWAYS: Gauge<1> = "tern_gateways" ["state"]
        "Registered gateways: online, offline, or never seen.";
    RELAY_GATEWAYS: Gauge<1> = "tern_relay_gateways" ["state"]
        "Relay gateways of the Gateway Mesh: online, offline, or never seen.";
    DUTY_CYCLE_USED: Gauge<0> = "tern_duty_cycle_used_ratio" []
        "Highest share of its air time for an hour that any gateway has used in a sub-band.";
    ALERTS: Gauge<1> = "tern_alerts" ["kind"]
        "Open alerts of the cluster and of this node, by kind.";
    ALERTS_LEFT_OUT: Gauge<0> = "tern_alerts_left_out" []
        "Problems without an alert, because too many alerts are open. Only the leader knows them.";
    ALERT_CHANGES_WAITING: Gauge<1> = "tern_alert_changes_waiting" ["channel"]
        "Alerts and all-clears of the cluster that a channel has not sent yet.";
    ALERT_NOTIFICATIONS: Counter<2> = "tern_alert_notifications_total" ["channel", "result"]
        "Tries of this node to send a notification: sent or failed.";
    UPLINK_ACCEPT_SECONDS: Durations<0> = "tern_uplink_accept_seconds" []
        "Time from the first copy of a frame until the frame is committed.";
    UPLINK_ANSWER_SECONDS: Durations<0> = "tern_uplink_answer_seconds" []
        "Time from the receipt of a frame until a gateway is asked to send the answer.";
}

// Measured by `host`.
metrics! {
    LOAD_RATIO: Gauge<0> = "tern_load_ratio" []
        "Share of the last seconds in which the node's loop was busy, 0 to 1.";
    DISK_FREE_BYTES: Gauge<0> = "tern_disk_free_bytes" []
        "Free disk space for new data, without the reserve.";
    BACKUP_TIMESTAMP_SECONDS: Gauge<0> = "tern_backup_timestamp_seconds" []
        "Unix time of this node's newest scheduled backup; 0 if it has none.";
    PROPOSALS_WAITING: Gauge<0> = "tern_proposals_waiting" []
        "Proposals of this node that are not committed yet.";
    MESSAGES_WAITING: Gauge<0> = "tern_messages_waiting" []
        "Messages from other nodes that this node has not handled yet.";
    UDP_RECEIVE_DROPS: Counter<0> = "tern_udp_receive_drops_total" []
        "Datagrams of gateways that the kernel dropped because the socket's buffer was full.";
    DISK_FULL: Gauge<1> = "tern_disk_full" ["name"]
        "1 if this member's disk is full, so that space must be freed there, else 0.";
    LOG_LAG_ENTRIES: Gauge<1> = "tern_log_lag_entries" ["member"]
        "Log entries that a member lacks, by raft id. Only the leader knows them.";
    CLOCK_OFFSET_SECONDS: Gauge<1> = "tern_clock_offset_seconds" ["member"]
        "Seconds by which a member's clock is ahead of this node's, by raft id.";
    PROPOSAL_SECONDS: Durations<0> = "tern_proposal_seconds" []
        "Time from a proposal of this node until this node has applied the decision.";
}

// Measured by the history's task in `host`.
metrics! {
    HISTORY_ROWS: Gauge<1> = "tern_history_rows" ["table"]
        "Rows of the history on this node, with tombstones.";
    HISTORY_BYTES: Gauge<1> = "tern_history_bytes" ["table"]
        "Size of the rows of the history on this node.";
    HISTORY_FILE_BYTES: Gauge<0> = "tern_history_file_bytes" []
        "Disk space that this node's history file takes.";
    HISTORY_REPLICATION_FACTOR: Gauge<0> = "tern_history_replication_factor" []
        "On how many members each row of the history should lie.";
    HISTORY_LEVEL: Gauge<0> = "tern_history_level" []
        "1 if this node has all the history that the members in its reach last offered it, else 0.";
    HISTORY_DISK_FULL: Gauge<0> = "tern_history_disk_full" []
        "1 if the last write of the history found the disk full, else 0.";
    HISTORY_UNFILLED_PARTITIONS: Gauge<0> = "tern_history_unfilled_partitions" []
        "Partitions that this node holds, and of which it has no whole copy yet.";
    HISTORY_EVENTS_BEHIND: Gauge<0> = "tern_history_events_behind" []
        "Events of the event log that this node has yet to write into its history.";
    HISTORY_TRANSFERS: Gauge<1> = "tern_history_transfers" ["member"]
        "Partitions that a holder has not confirmed since the copies last changed, by raft id.";
    HISTORY_SHORTAGE: Gauge<1> = "tern_history_shortage" ["reason"]
        "1 if a table has too few copies, for `not_enough_members` or `too_many_failed`, else 0.";
    HISTORY_ROW_CHANGES: Counter<1> = "tern_history_row_changes_total" ["reason"]
        "Rows of the history that this node has fetched, repaired or removed, by reason.";
    HISTORY_DROPPED: Counter<1> = "tern_history_dropped_total" ["reason"]
        "Rows, messages, calls and files that the history of this node has refused or given up.";
}

// Measured by the HTTP server.
metrics! {
    HTTP_REQUESTS: Counter<3> = "tern_http_requests_total" ["method", "route", "status"]
        "Requests answered.";
    HTTP_REFUSED: Counter<1> = "tern_http_refused_total" ["reason"]
        "Requests and connections refused, by reason.";
    HTTP_REQUEST_SECONDS: Durations<2> = "tern_http_request_seconds" ["method", "route"]
        "Time to answer a request, by route. Requests with `wait` are left out.";
}
