//! What a node reports about itself and its cluster: state, members, frames, alerts and metrics.
//!
//! The node and the host make these values, members send them to each other as JSON, and the API
//! passes them on. The comments of their fields become the manual's field tables.

mod alert;
pub mod alert_text;
pub mod audit;
mod backup;
mod cluster;
mod cursor;
mod db;
pub mod device_activity;
mod discovery;
mod frame;
pub mod frame_text;
mod gateway;
mod integration;
mod live_view;
mod member;
mod member_report;
pub mod metrics;
mod node;
pub mod position;
pub mod question;
pub mod schema;
mod traffic;
mod upgrade;

pub use self::alert::{
    Acknowledgement, Alert, AlertChannel, AlertChannels, AlertKind, AlertList, AlertReceipt,
    AlertRecipients, AlertSeverity, AlertSubject, FailingDownlinks, ProblemList, RefusedFrames,
};
pub use self::backup::BackupStatus;
pub use self::cluster::{
    Autoheal, BufferedUplinks, ClusterInfo, ClusterSettings, EventLogUsage, MemberInfo,
    MembershipResponse, PartitionInfo, PartitionView,
};
pub use self::db::{
    CopyChange, CopyRequest, CopyType, DbCopy, DbInfo, DbMember, DbTable, HistoryReport,
    HistoryTable, HistoryTransfer, Housekeeping, ReplicationRequest,
};
pub use self::device_activity::{BatteryState, DeviceState};
pub use self::discovery::{DiscoveryAttempt, DiscoveryInfo};
pub use self::frame::{
    ClusterWatchItem, ClusterWatchPage, Frame, FrameAnswer, FrameAttempt, FrameFields, FrameKind,
    FramePage, FrameReception, FrameResult, FrameValue,
};
pub use self::gateway::{GatewayFailure, GatewayProtocol, UnknownGateway};
pub use self::integration::IntegrationTestResult;
pub use self::live_view::{WatchItem, WatchLevel, WatchLine, WatchPage};
pub use self::member::{MemberEvent, MemberEventKind, MemberEventPage};
pub use self::member_report::{
    ActionPreview, ClusterMembers, DiskUsage, MemberAlert, MemberContact, MemberDetails, MemberLog,
    MemberLogLine, MemberPreview, MemberReport, MemoryUsage, PerformanceMinute, PingResult,
};
pub use self::node::{DropInfo, Health, Listen, Metric, MetricKind, NodeInfo, NodeState, Sample};
pub use self::traffic::{
    GatewayNode, GatewayStat, GatewayStats, HeardDevice, Traffic, TrafficMinute, UnknownDevices,
};
pub use self::upgrade::{CookieRotation, MemberLevel, RotationPhase, UpgradeInfo};
