//! Lists the cluster members in the format used by the lorawan-server project. A member that has
//! sent no report has only its name and its alerts.
//!
//! Source: `src/lorawan_admin_servers.erl` in the gotthardp/lorawan-server repository, and for
//! `router_perf` its `src/lorawan_gw_router.erl` and `src/lorawan_admin.erl`. Tern adds alerts of
//! its own: see [`MemberAlert`].

use api::wire::{
    ClusterMembers, DiskUsage, MemberAlert, MemberDetails, MemoryUsage, PerformanceMinute,
};
use clock::Duration;
use schemars::{Schema, SchemaGenerator, json_schema};
use serde_json::{Value, json};

/// Returns a template for one item in the `/api/servers` response, with all fields empty.
fn sample() -> Value {
    json!({"sname": "", "router_perf": [], "modules": {}, "memory": {}, "disk": [],
        "health_alerts": [], "health_decay": 0})
}

/// Returns the schema of the server list that [`list`] produces.
pub(super) fn schema(_: &mut SchemaGenerator) -> Schema {
    let number = json!({"type": "integer", "format": "int64"});
    let text = json!({"type": "string"});
    let disk = json!({"id": text, "size_kb": number, "percent_used": number});
    let date = json!({"type": "string", "format": "date-time"});
    let minute = json!({"date": date, "request_cnt": number, "error_cnt": number});
    let server = json!({
        "sname": text,
        "router_perf": {"type": "array", "items": {"type": "object", "properties": minute}},
        "modules": {"type": "object", "additionalProperties": text},
        "memory": {"type": "object", "additionalProperties": number},
        "disk": {"type": "array", "items": {"type": "object", "properties": disk}},
        "health_alerts": {"type": "array", "items": text},
        "health_decay": number,
    });
    let required = ["sname", "health_alerts", "health_decay"];
    json_schema!({
        "type": "array",
        "items": {"type": "object", "required": required, "properties": server},
        "example": [sample()],
    })
}

/// Returns the list of all members of the cluster.
pub(super) fn list(cluster: &ClusterMembers) -> Value {
    cluster.members.iter().map(server).collect()
}

fn server(member: &MemberDetails) -> Value {
    let alerts = &member.alerts;
    let decay = if alerts.contains(&MemberAlert::Disconnected) { 100 } else { alerts.len() };
    let mut server =
        json!({"sname": member.info.name, "health_alerts": alerts, "health_decay": decay});
    if let Some(report) = &member.report {
        // Only minutes that are over, the newest first.
        server["router_perf"] = report.performance.iter().rev().skip(1).map(minute).collect();
        server["modules"] = json!({"tern": report.version});
        server["memory"] = memory(&report.memory.unwrap_or_default());
        server["disk"] = report.disk.iter().map(disk).collect();
    }
    server
}

/// A sample has the date at which its minute has ended.
fn minute(minute: &PerformanceMinute) -> Value {
    let date = minute.time.saturating_add(Duration::from_mins(1));
    json!({"date": date, "request_cnt": minute.requests, "error_cnt": minute.errors})
}

fn memory(memory: &MemoryUsage) -> Value {
    json!({
        "total_memory": memory.total_bytes,
        "system_total_memory": memory.total_bytes,
        "free_memory": memory.free_bytes,
        "available_memory": memory.available_bytes,
        "buffered_memory": memory.buffered_bytes,
        "cached_memory": memory.cached_bytes,
        "total_swap": memory.swap_total_bytes,
        "free_swap": memory.swap_free_bytes,
    })
}

fn disk(disk: &DiskUsage) -> Value {
    let percent = disk.used_bytes.saturating_mul(100) / disk.total_bytes.max(1);
    json!({"id": disk.path, "size_kb": disk.total_bytes / 1024, "percent_used": percent})
}

#[cfg(test)]
mod tests {
    use api::wire::MemberReport;
    use clock::WallTime;

    use super::*;

    #[test]
    fn the_performance_has_the_finished_minutes_newest_first() {
        let minute = |(seconds, requests)| PerformanceMinute {
            time: WallTime::from_unix_secs(seconds),
            requests,
            errors: 1,
        };
        let performance = [(0, 5), (60, 7), (120, 2)].map(minute).to_vec();
        let report = Some(MemberReport { performance, ..MemberReport::default() });
        let expected = json!([
            {"date": "1970-01-01T00:02:00Z", "request_cnt": 7, "error_cnt": 1},
            {"date": "1970-01-01T00:01:00Z", "request_cnt": 5, "error_cnt": 1},
        ]);
        assert_eq!(
            server(&MemberDetails { report, ..MemberDetails::default() })["router_perf"],
            expected
        );
    }

    #[test]
    fn a_report_gives_figures_and_who_is_away_has_decayed() {
        let disk = DiskUsage {
            path: "data".to_owned(),
            total_bytes: 4_096,
            used_bytes: 1_024,
            available_bytes: 3_072,
        };
        let report = Some(MemberReport { disk: Some(disk), ..MemberReport::default() });
        let members = vec![
            MemberDetails { report, ..MemberDetails::default() },
            MemberDetails { alerts: vec![MemberAlert::Disconnected], ..MemberDetails::default() },
        ];
        let list = list(&ClusterMembers { members, ..ClusterMembers::default() });
        assert_eq!(list[0]["disk"], json!([{"id": "data", "size_kb": 4, "percent_used": 25}]));
        assert_eq!((&list[0]["health_alerts"], &list[0]["health_decay"]), (&json!([]), &json!(0)));
        let away = json!({"sname": "", "health_alerts": ["disconnected"], "health_decay": 100});
        assert_eq!(list[1], away);
    }
}
