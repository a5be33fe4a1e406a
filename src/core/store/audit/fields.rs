//! Finds the fields in which two versions of an object differ, by their names in the API.
//!
//! Each pattern lists all fields, so whoever adds one must name it here, or say that it is not
//! somebody's choice.

use mac::{ChannelPlan, MacProfile};

use crate::ClusterSettings;
use crate::access::{LoginSettings, Provider};
use crate::fuota::Settings;
use crate::integrations::Integration;
use crate::join_servers::JoinServer;
use crate::model::{
    Application, Device, DeviceProfile, Gateway, MqttAccount, Tenant, TenantUser, User,
};
use crate::multicast::MulticastGroup;
use crate::relay_gateways::RelayGatewaySettings;
use crate::roaming::Partner;

/// An object that people edit.
pub(super) trait Fields {
    fn changed_to(&self, new: &Self) -> Vec<&'static str>;
}

/// Takes `Type { field: "name", .. ; ignored, .. }` for each type.
macro_rules! fields {
    ($($type:ident { $($field:ident: $name:literal),+ ; $($ignored:ident),* })+) => {
        $(impl Fields for $type {
            fn changed_to(&self, new: &Self) -> Vec<&'static str> {
                let Self { $($field,)+ $($ignored: _,)* } = self;
                let all = [$((*$field != new.$field).then_some($name)),+];
                all.into_iter().flatten().collect()
            }
        })+
    };
}

fields! {
    Tenant {
        name: "name", description: "description", can_have_gateways: "canHaveGateways",
        max_gateway_count: "maxGatewayCount", max_device_count: "maxDeviceCount",
        private_gateways_up: "privateGatewaysUp", private_gateways_down: "privateGatewaysDown",
        tags: "tags", quotas: "quotas", dev_addr_prefixes: "devAddrPrefixes";
        id, created_at, updated_at
    }
    // The settings are sealed anew with each change, so they always differ.
    JoinServer { prefixes: "joinEuiPrefixes"; name, settings, updated_at }
    Partner {
        name: "name", role: "role", dev_addr_prefixes: "devAddrPrefixes",
        join_eui_prefixes: "joinEuiPrefixes";
        net_id, settings, updated_at, usage, failures
    }
    RelayGatewaySettings {
        name: "name", description: "description", stats_interval_s: "statsInterval";
    }
    TenantUser {
        is_admin: "isAdmin", is_device_admin: "isDeviceAdmin", is_gateway_admin: "isGatewayAdmin",
        grants: "applications";
        by_provider, created_at, updated_at
    }
    User {
        email: "email", note: "note", is_admin: "isAdmin", is_active: "isActive";
        id, password, generation, auth, created_at, updated_at
    }
    MqttAccount {
        scope: "scope", can_publish: "canPublish", password: "password", rules: "rules",
        is_strict: "isStrict";
        name, created_at, updated_at
    }
    Application {
        name: "name", description: "description", tags: "tags", thresholds: "thresholds";
        id, tenant_id, created_at, updated_at
    }
    DeviceProfile {
        name: "name", description: "description", reg_params_revision: "regParamsRevision",
        uplink_interval_s: "uplinkInterval", flush_queue_on_activate: "flushQueueOnActivate",
        tags: "tags", unused: "otherSettings", codec: "payloadCodec", app_layer: "appLayerParams",
        local_downlinks: "localDownlinks", measurements: "measurements",
        saved_downlinks: "savedDownlinks";
        id, tenant_id, mac, created_at, updated_at
    }
    MacProfile {
        region: "region", mac_version: "macVersion", supports_otaa: "supportsOtaa",
        rx1_delay_s: "rx1Delay", rx1_dr_offset: "rx1DrOffset", rx2_dr: "rx2Dr",
        rx2_frequency_hz: "rx2Frequency", channels: "channels", extra_channels_hz: "extraChannels",
        status_requests_per_day: "deviceStatusReqInterval", confirmed_timeout_s: "confirmedTimeout",
        abp_rx1_delay_s: "abpRx1Delay", radio: "radioSettings";
    }
    ChannelPlan {
        description: "description", region: "region", channels: "channels",
        extra_channels_hz: "extraChannels", rx1_frequencies_hz: "rx1Frequencies",
        rx1_delay_s: "rx1Delay", rx1_dr_offset: "rx1DrOffset", rx2_dr: "rx2Dr",
        rx2_frequency_hz: "rx2Frequency", tx_params: "txParams";
        name, updated_at
    }
    Device {
        name: "name", description: "description", application_id: "applicationId",
        device_profile_id: "deviceProfileId", join_eui: "joinEui",
        skip_f_cnt_check: "skipFcntCheck", is_disabled: "isDisabled", variables: "variables",
        tags: "tags";
        dev_eui, keys, sessions, queue, status, last_seen_at, last_reply, earlier_replies,
        last_owner, last_join_eui, heard_by, local_queues, values, created_at, updated_at,
        failures, recent_uplinks, outside_nonces, relay_devices
    }
    Gateway {
        name: "name", description: "description", location: "location", tags: "tags",
        metadata: "metadata", stats_interval_s: "statsInterval", antenna_gain_ddbi: "antennaGain",
        max_eirp_dbm: "maxEirp", downlink_rf_chain: "downlinkRfChain", channel_plan: "channelPlan",
        enforce_duty_cycle: "enforceDutyCycle", is_location_locked: "isLocationLocked",
        site: "site";
        gateway_id, tenant_id, credentials, created_at, updated_at
    }
    Integration {
        name: "name", is_paused: "isPaused", site: "site";
        id, application_id, target, is_trusted, updated_at, progress, set_aside, redecode
    }
    MulticastGroup {
        name: "name", mc_addr: "mcAddr", fingerprint: "keys", f_cnt: "fCnt", channel: "channel",
        gps_time_scheduling: "classCSchedulingType";
        id, application_id, keys, deployment, gateways, queue, created_at, updated_at
    }
    Settings {
        device_profile_id: "deviceProfileId", name: "name", is_class_b: "multicastGroupType",
        is_gps_scheduled: "multicastClassCSchedulingType", dr: "multicastDr",
        ping_slot_periodicity: "multicastClassBPingSlotPeriodicity",
        frequency_hz: "multicastFrequency", session_timeout: "multicastTimeout",
        unicast_max_retry_count: "unicastMaxRetryCount", fragment_size: "fragmentationFragmentSize",
        redundancy_percent: "fragmentationRedundancyPercentage",
        session_index: "fragmentationSessionIndex", matrix: "fragmentationMatrix",
        block_ack_delay: "fragmentationBlockAckDelay", descriptor: "fragmentationDescriptor",
        status_request: "requestFragmentationSessionStatus", payload: "payload",
        on_complete_set_device_tags: "onCompleteSetDeviceTags";
        application_id
    }
    ClusterSettings {
        autoclean_ms: "autoclean", min_members: "minMembers", share_strategy: "shareStrategy",
        mqtt_limits: "mqttLimits", late_max_s: "lateMax", region: "region",
        retention: "eventLog", dev_addr_prefixes: "devAddrPrefixes",
        foreign_sources: "foreignGateways";
    }
    LoginSettings { public_url: "publicUrl", second_factor: "secondFactor", provider: "provider"; }
    Provider {
        name: "name", issuer: "issuer", client_id: "clientId", client_secret: "clientSecret",
        scopes: "scopes", group_claims: "groupClaims", hosted_domains: "hostedDomains",
        ca_certificate: "caCertificate", rules: "rules";
    }
}
