//! Tests that the encoding of each command never changes.

use minicbor::Decoder;

use super::codec::entry;
use super::*;
use crate::Qos2Ack::{Pubcomp, Pubrec, Pubrel};
use crate::fuota::{FuotaCommand, Settings, Step};
use crate::model::TenantUser;
use crate::model::{Credential, CredentialChange, CredentialKind};
use crate::multicast::{MulticastCommand, MulticastItem};
use crate::{
    ClusterSettings, EventRecord, ImportedDevice, ImportedKeys, LayoutUpdate, LogCode,
    MemberStatus, MqttMessage, NodeIdentity, Update, encode_entry,
};

/// At least one command of each kind.
pub(super) fn samples() -> Vec<Command> {
    let keys =
        ImportedKeys { nwk_key: sealed(1), app_key: None, join_nonce: None, gen_app_key: None };
    let identity = NodeIdentity { key: [2; 32], name: "n2".into(), address: "b:1".into() };
    let mut log = Log::with_session();
    let recorded = log.propose(accept(uplink(8))).1.events;
    let events = recorded.iter().map(|one| EventRecord { history: None, ..one.clone() }).collect();
    let merged: Vec<_> = log.state.devices_to_merge().collect();
    let mut without_dialogue = merged.clone();
    for session in without_dialogue.iter_mut().filter_map(|device| device.session.as_mut()) {
        session.dialogue = None;
    }
    let down = MqttMessage {
        topic: "a/b".into(),
        payload: Bytes::from_static(b"x"),
        qos: 1,
        retain: false,
        queue: true,
        expires_at: None,
        content_type: None,
        response_topic: None,
        correlation_data: Some(vec![1, 2]),
        user_properties: vec![("k".into(), "v".into())],
        is_utf8: true,
        lifetime: None,
        publisher: "c".into(),
        fence: None,
    };
    let fenced = Command::PublishMessage(MqttMessage { fence: Some(3), ..down.clone() });
    vec![
        Command::Boot { node: NODE, boot: 2, feature_level: 3, identity: None },
        Command::DeleteDevice(DEVICE),
        accept(uplink(300)),
        Command::AcceptJoin(Box::new(join(7, 8))),
        Command::PlanDownlink(plan_request(1)),
        enqueue(item(1, true, 3)),
        activate(ADDRESS, 5),
        Command::PutTenant(create(tenant(TENANT, "t"))),
        Command::PutDevice(Box::new(change(device(DEVICE)))),
        Command::AckMessages { client_id: "c".into(), fence: 9, taken: vec![1, 2] },
        Command::PublishMessage(down),
        Command::CancelItem { dev_eui: DEVICE, item_id: id(1) },
        fenced,
        Command::ImportDevices(vec![ImportedDevice {
            put: create(device(DEVICE)),
            keys: Some(keys),
            session: None,
            queue: vec![item(1, false, 1)],
            guard: None,
            updated_at: None,
        }]),
        Command::SetTimeForward(crate::ClockStep { from: wall(0), to: wall(1), led_micros: 2 }),
        Command::SetTimeBack(wall(0)),
        Command::SkipFCnts(wall(0)),
        groups::set_will(1, 5, true),
        groups::publish_will(1),
        dissolve::dissolve(3),
        qos2::publish(3, 7, Some(item(1, false, 1))),
        qos2::acks(3, &[Pubrel(7), Pubrec(8, Some(1)), Pubcomp(9)]),
        Command::Bootstrap {
            cluster_id: id(9),
            cluster_name: "c".into(),
            node: NODE,
            admin: user(ADMIN, "u"),
            tenant: tenant(TENANT, "t"),
            initial_members: vec![(NODE, identity.clone())],
            feature_level: Some(9),
        },
        frames::tx_ack(5, 1, Some(lorawan::TxStatus::Ok)),
        Command::DeleteTenant(TENANT),
        Command::SetTenantUser {
            tenant_id: TENANT,
            user_id: ADMIN,
            rights: Some(TenantUser { is_admin: true, ..TenantUser::default() }),
        },
        Command::PutUser(create(user(ADMIN, "u"))),
        Command::SetPassword { user_id: ADMIN, password: PasswordHash::Sha256([1; 32]) },
        Command::LogOut { user_id: ADMIN, login: id(5), ends: wall(0) },
        Command::DeleteUser(ADMIN),
        Command::CreateApiKey(registry::api_key(id(5), Some(TENANT))),
        Command::DeleteApiKey(id(5)),
        Command::PutMqttAccount(create(account("a", MqttScope::Tenant(TENANT)))),
        Command::DeleteMqttAccount("a".into()),
        Command::PutApplication(create(application(APPLICATION, TENANT, "a"))),
        Command::DeleteApplication(APPLICATION),
        Command::PutDeviceProfile(create(profile(PROFILE, Some(TENANT), "p"))),
        Command::DeleteDeviceProfile(PROFILE),
        frames::keys(),
        Command::DeleteDeviceKeys(DEVICE),
        Command::FlushDevNonces(DEVICE),
        Command::Deactivate(DEVICE),
        Command::FlushQueue(DEVICE),
        Command::PutGateway(Box::new(create(registry::gateway(1, TENANT)))),
        Command::DeleteGateway(reception(1).gateway),
        clients::open("c", "a", true, 60, 1),
        clients::close("c", 9, true),
        clients::subscribe("c", 9, "a/#", 1),
        Command::RaiseFeatureLevel(9),
        Command::AdmitMember { identity, feature_level: 9, replaces: Some(NODE) },
        Command::AdmitRamMember { identity: Default::default(), feature_level: 10, replaces: None },
        Command::SetSchemaCopy { node: NODE, on_disk: true },
        Command::SetMemberSite(NODE, "a".parse().ok()),
        Command::SetMemberStatus { node: NODE, status: MemberStatus::Down },
        Command::DeleteDevices { application_id: APPLICATION, dev_euis: vec![DEVICE] },
        Command::Settled { node: NODE, index: 7 },
        Command::SetClusterSettings(ClusterSettings { min_members: Some(2), ..Default::default() }),
        Command::MergeDevices(without_dialogue),
        Command::MergeDevices(merged),
        Command::MergeEvents { merges: 1, events },
        Command::MergeEvents { merges: 1, events: recorded },
        Command::SetReplicationFactor(3),
        Command::SetCopy { node: NODE, tables: vec![4, 5], kind: eventual_store::CopyKind::Ram },
        Command::UpdateLayout(LayoutUpdate::Witness { node: NODE, is_witness: true }),
        Command::UpdateLayout(LayoutUpdate::LeaveOut { node: NODE, cleaned_at: 7 }),
        Command::UpdateLayout(LayoutUpdate::InitialFactor(3)),
        Command::EndClientSessions(vec!["c".into()]),
        Update::Tenant(change(tenant(TENANT, "t"))).into_command(Some(wall(0))),
        Command::MoveDevices {
            devices: vec![(DEVICE, APPLICATION)],
            application_id: None,
            device_profile_id: Some(PROFILE),
        },
        Command::DeleteDeviceBatch(vec![(DEVICE, APPLICATION)]),
        alerts::sample_steps(),
        alerts::sample_delivery(),
        channel_plans::put_plan(5),
        Command::DeleteChannelPlan("site".into()),
        integrations::put_hook(),
        Command::DeleteIntegration(id(40)),
        integrations::record(1, 2),
        Command::PutTenant(create(tenant(TENANT, "t"))).allowing_equal_name(),
        Command::SetGatewayCredentials(
            lorawan::GatewayEui::from_be_bytes([1; 8]),
            Box::new(CredentialChange::Replace(Credential {
                kind: CredentialKind::Token,
                digest: [7; 32],
                created_at: WallTime::UNIX_EPOCH,
            })),
        ),
        Command::Multicast(Box::new(MulticastCommand::Enqueue(
            id(5),
            MulticastItem {
                f_port: 1,
                data: Bytes::from_static(b"x"),
                expires_at: None,
                lifetime: None,
            },
        ))),
        Command::Fuota(Box::new(FuotaCommand::Create { id: id(5), settings: Settings::default() })),
        Command::Fuota(Box::new(FuotaCommand::Step {
            id: id(5),
            revision: 1,
            step: Step::EndPhase,
        })),
        Command::ForceRejoin(DEVICE, mac::ForceRejoin::default()),
        Command::FinishDecodes(vec![crate::held_events::LateDecode {
            key: (Id([1; 16]), DEVICE, 2),
            id: Id([5; 16]),
            decoded: mac::Decoded::Object("{}".into()),
        }]),
        Command::AcceptLocalJoin(local_joins::answered(&device(DEVICE), 1)),
        local_queues::hand_over(WallTime::UNIX_EPOCH, Vec::new()),
        Command::ReserveRanges(NODE, vec![DEVICE]),
        Command::ReportGateway(
            lorawan::GatewayEui::from_be_bytes([1; 8]),
            Box::new(crate::model::GatewayReport { location: None, metadata: Some([].into()) }),
        ),
        Command::SetAlertRecipients(TENANT, vec!["a@b".into()]),
        Command::RecordTenantDelivery(TENANT, crate::alerts::AlertDelivery::default()),
        Command::SetBackupSchedule(Some(Box::new(crate::BackupSchedule {
            every_s: 1,
            keep: 2,
            without_events: true,
            without_history: false,
            passphrase: sealed(1),
            passphrase_at: WallTime::UNIX_EPOCH,
        }))),
        crate::access::AccessCommand::EndLogins(TENANT).into(),
        crate::audit::AuditCommand::Trim(5).into(),
        join_servers::put("a", &["0102030405060708"]),
        Command::DeleteJoinServer("a".into()),
        Command::RelayGateway(Box::new(crate::relay_gateways::RelayGatewayCommand::Delete(
            TENANT,
            lorawan::RelayId::from_be_bytes([1, 2, 3, 4]),
        ))),
        Command::AddRelayDevice(DevEui::from_be_bytes([1; 8]), DevEui::from_be_bytes([2; 8])),
        Command::RemoveRelayDevice(DevEui::from_be_bytes([1; 8]), DevEui::from_be_bytes([2; 8])),
        crate::roaming::RoamingCommand::Delete(lorawan::NetId::from_be_bytes([1, 2, 3])).into(),
        Command::RaiseWithoutOldMembers(11),
        Command::CorrectValues(vec![crate::redecode::Correction {
            dev_eui: DevEui::from_be_bytes([1; 8]),
            at: WallTime::from_unix_micros(2),
            f_port: 3,
            object: "{}".into(),
        }]),
        Command::LimitSparedBytes(NodeId(1), Some(2)),
        crate::DeviceLog::of_refusal(DevEui::from_be_bytes([1; 8]), None, LogCode::Unknown, "no")
            .into(),
        Command::RemoveMember { node: NodeId(1), by: NodeId(2) },
    ]
}

/// The bytes of [`entry`] before its command.
const HEAD: &str = "01831b00065bfeda3522400281825005050505050505050505050505050505";

/// The bytes of [`samples`], in the same order.
const BYTES: &[&str] = &[
    // Boot
    "820183010203",
    // DeleteDevice
    "821581480202030405060708",
    // AcceptUplink
    "820281934802020304050607080119012c503131313131313131313131313131313101f6f4f4f4f4f40143010203\
     40051a33be27a0820083071a0001e84800801b00065bfeda25e000",
    // AcceptJoin
    "82038191480202030405060708480707070707070707070844010203040483015818020202020202020202020202\
     02020202020202020202020258500202020202020202020202020202020202020202020202020202020202020202\
     02020202020202020202020202020202020202020202020202020202020202020202020202020202020202020202\
     02020100008001051a33be27a0820083071a0001e84800801b00065bfeda25e000",
    // PlanDownlink
    "820481894802020304050607080101f6f618330000f4",
    // Enqueue
    "82181b824802020304050607088850010101010101010101010101010101010af543010101f6f682008000",
    // Activate
    "82181982480202030405060708950044010203040483015818010101010101010101010101010101010101010101\
     01010158500101010101010101010101010101010101010101010101010101010101010101010101010101010101\
     01010101010101010101010101010101010101010101010101010101010101010101010101010181078405f60005\
     8400f600000100001a33d3e60881820700a0000001f480a0f6f5",
    // PutTenant
    "82068182f48b5001010101010101010101010101010101617460f50000f4f4a00000",
    // PutDevice
    "82148182f59548020203040506070850020202020202020202020202020202025003030303030303030303030303\
     0303037773656e736f72203032303230333034303530363037303860f6f4f4a0a0f6f6f60080f6f6f6f60000",
    // AckMessages
    "82182283616309820102",
    // PublishMessage
    "821823818c63612f62417801f4f5f6f6f64201028182616b6176f56163",
    // CancelItem
    "821825824802020304050607085001010101010101010101010101010101",
    // PublishMessage
    "821823818d63612f62417801f4f5f6f6f64201028182616b6176f5616303",
    // ImportDevices
    "82182881818482f49548020203040506070850020202020202020202020202020202025003030303030303030303\
     0303030303037773656e736f72203032303230333034303530363037303860f6f4f4a0a0f6f6f60080f6f6f6f600\
     00818301581801010101010101010101010101010101010101010101010158500101010101010101010101010101\
     01010101010101010101010101010101010101010101010101010101010101010101010101010101010101010101\
     0101010101010101010101010101010101010101f6818850010101010101010101010101010101010af44101f6f6\
     82008000",
    // SetTimeForward
    "82187881831b00065bfeda25e0001b00065bfeda35224002",
    // SetTimeBack
    "82182a811b00065bfeda25e000",
    // SkipFCnts
    "82182b811b00065bfeda25e000",
    // SetWill
    "82182e82858c6477696c6c417801f4f5f6f6f6f680f4697075626c697368657263616c6c8201010105f5",
    // EndWill
    "82182f83697075626c6973686572820101f5",
    // Dissolve
    "82183082676e393a3633363903",
    // PublishQos2
    "82183b81838d6161417802f4f5f6f6f6f680f4697075626c69736865720307824802020304050607088850010101\
     010101010101010101010101010af44101f6f682008000",
    // AckQos2
    "82183c83697075626c6973686572038382008107820182080182028109",
    // Bootstrap
    "8200875009090909090909090909090909090909616301895004040404040404040404040404040404617560f5f5\
     8200816a246172676f6e326964240000008b5001010101010101010101010101010101617460f50000f4f4a00000\
     8182018358200202020202020202020202020202020202020202020202020202020202020202626e3263623a3109",
    // RecordTxAck
    "8205818c4802020304050607080105f4500101010101010101010101010101010100480000000000000000184d1a\
     33be27a00e820083071a0001e8480001",
    // DeleteTenant
    "8207815001010101010101010101010101010101",
    // SetTenantUser
    "8208835001010101010101010101010101010101500404040404040404040404040404040485f5f4f40000",
    // PutUser
    "82098182f4895004040404040404040404040404040404617560f5f58200816a246172676f6e32696424000000",
    // SetPassword
    "820a8250040404040404040404040404040404048201815820010101010101010101010101010101010101010101\
     0101010101010101010101",
    // LogOut
    "82184683500404040404040404040404040404040450050505050505050505050505050505051b00065bfeda25e0\
     00",
    // DeleteUser
    "820b815004040404040404040404040404040404",
    // CreateApiKey
    "820c81875005050505050505050505050505050505636b6579f45001010101010101010101010101010101f48201\
     815820000000000000000000000000000000000000000000000000000000000000000000",
    // DeleteApiKey
    "820d815005050505050505050505050505050505",
    // PutMqttAccount
    "820e8182f48561618201815001010101010101010101010101010101f58200816a246172676f6e3269642400",
    // DeleteMqttAccount
    "820f816161",
    // PutApplication
    "82108182f48750020202020202020202020202020202025001010101010101010101010101010101616160a00000",
    // DeleteApplication
    "8211815002020202020202020202020202020202",
    // PutDeviceProfile
    "82128182f48b500303030303030303030303030303030350010101010101010101010101010101016170608b6545\
     5538363804f50100f6f6f68000006141190e10f4a00000",
    // DeleteDeviceProfile
    "8213815003030303030303030303030303030303",
    // SetDeviceKeys
    "821683480202030405060708f4830158180909090909090909090909090909090909090909090909095850090909\
     09090909090909090909090909090909090909090909090909090909090909090909090909090909090909090909\
     09090909090909090909090909090909090909090909090909090909090909",
    // DeleteDeviceKeys
    "821781480202030405060708",
    // FlushDevNonces
    "82181881480202030405060708",
    // Deactivate
    "82181a81480202030405060708",
    // FlushQueue
    "82181c81480202030405060708",
    // PutGateway
    "82181d8182f48d4800000000000000015001010101010101010101010101010101696761746577617920316083fb\
     0000000000000000fb0000000000000000fb0000000000000000a0a0181e00f6f60000",
    // DeleteGateway
    "82181e81480000000000000001",
    // OpenClientSession
    "82181f8561636161f5183c01",
    // CloseClientSession
    "82182083616309f5",
    // Subscribe
    "82182184616309818563612f2301f4f40080",
    // RaiseFeatureLevel
    "8218248109",
    // AdmitMember
    "821826838358200202020202020202020202020202020202020202020202020202020202020202626e3263623a31\
     0901",
    // AdmitRamMember
    "82185a82835820000000000000000000000000000000000000000000000000000000000000000060600a",
    // SetSchemaCopy
    "82185b8201f5",
    // SetMemberSite
    "82185c82016161",
    // SetMemberStatus
    "821827820104",
    // DeleteDevices
    "82182982500202020202020202020202020202020281480202030405060708",
    // Settled
    "82182c820107",
    // SetClusterSettings
    "82182d8182f602",
    // MergeDevices
    "821831818186480202030405060708f6960144010203040483015818010101010101010101010101010101010101\
     01010101010158500101010101010101010101010101010101010101010101010101010101010101010101010101\
     01010101010101010101010101010101010101010101010101010101010101010101010101010101010184085008\
     0808080808080808080808080808081b00065bfeda25e000008406840101050601058400f600000100001a33d3e6\
     0881820700a0050001f480a0f6f5861a00079646000000f4f5f61b00065bfeda25e000a144010203048406010000",
    // MergeDevices, with the MAC dialogue
    "821831818186480202030405060708f6981b01440102030404830158180101010101010101010101010101010101\
     01010101010101585001010101010101010101010101010101010101010101010101010101010101010101010101\
     01010101010101010101010101010101010101010101010101010101010101010101010101010101010101840850\
     080808080808080808080808080808081b00065bfeda25e000008406840101050601058400f600000100001a33d3\
     e60881820700a0050001f480a0f6f5861a00079646000000f4f5f6f6f6f68608f400000000f61b00065bfeda25e0\
     00a144010203048406010000",
    // MergeEvents
    "8218328201818501500cb2e0c6ada0834783b9841b76c66f721b00065bfeda25e0008a5001010101010101010101\
     010101010101636f6e65500202020202020202020202020202020263617070500303030303030303030303030303\
     03036770726f66696c657773656e736f722030323032303330343035303630373038480202030405060708a06565\
     753836388200818b4401020304f4050801f443010203801a33be27a0820083071a0001e84800f4",
    // MergeEvents, with the fields for the history
    "8218328201818601500cb2e0c6ada0834783b9841b76c66f721b00065bfeda25e0008a5001010101010101010101\
     010101010101636f6e65500202020202020202020202020202020263617070500303030303030303030303030303\
     03036770726f66696c657773656e736f722030323032303330343035303630373038480202030405060708a06565\
     753836388200818b4401020304f4050801f443010203801a33be27a0820083071a0001e84800f483010080",
    // SetReplicationFactor
    "8218488103",
    // SetCopy
    "821849830182040500",
    // UpdateLayout
    "82184a8182008201f5",
    "82184a818201820107",
    "82184a8182028103",
    // EndClientSessions
    "82183781816163",
    // UpdateIfUnchanged
    "821840821b00065bfeda25e00082008182f58b5001010101010101010101010101010101617460f50000f4f4a000\
     00",
    // MoveDevices
    "8218418381824802020304050607085002020202020202020202020202020202f650030303030303030303030303\
     03030303",
    // DeleteDeviceBatch
    "8218428181824802020304050607085002020202020202020202020202020202",
    // RecordAlerts
    "82185081838200818683f60282018101616e6001011b00065bfeda25e00082018283f602820181010282028283f6\
     02820181011b00065bfeda25e000",
    // RecordAlertDelivery
    "82185182018301f660",
    // PutChannelPlan
    "8218648182f68b647369746560654555383638f680a00500f6f682f4f4",
    // DeleteChannelPlan
    "821865816473697465",
    // PutIntegration
    "8218668182f6885028282828282828282828282828282828500202020202020202020202020202020264686f6f6b\
     83015818010101010101010101010101010101010101010101010101585001010101010101010101010101010101\
     01010101010101010101010101010101010101010101010101010101010101010101010101010101010101010101\
     010101010101010101010101010101010101f4f4008900f600f60000006080",
    // DeleteIntegration
    "821867815028282828282828282828282828282828",
    // StepDelivery
    "8218688250282828282828282828282828282828288201818901f602f60000006080",
    // PutWithEqualName
    "8218698182008182f48b5001010101010101010101010101010101617460f50000f4f4a00000",
    // SetGatewayCredentials
    "82186a82480101010101010101820181830058200707070707070707070707070707070707070707070707070707\
     07070707070700",
    // Multicast
    "82186b81820682500505050505050505050505050505050582014178",
    // Fuota
    "82186c81820082500505050505050505050505050505050593500000000000000000000000000000000050000000\
     0000000000000000000000000060f4f4000000f600f60000000044000000000040a0",
    "82186c81820883500505050505050505050505050505050501820480",
    // ForceRejoin
    "82186d824802020304050607088400000000",
    // FinishDecodes
    "82186e81818383500101010101010101010101010101010148020203040506070802500505050505050505050505\
     0505050505820081627b7d",
    // AcceptLocalJoin
    "82187381859148020203040506070848070707070707070701124401020304048301581802020202020202020202\
     02020202020202020202020202025850020202020202020202020202020202020202020202020202020202020202\
     02020202020202020202020202020202020202020202020202020202020202020202020202020202020202020202\
     020202020100008002051a33be27a0820083071a0001e84800801b00065bfeda25e0000000018301581809090909\
     09090909090909090909090909090909090909095850090909090909090909090909090909090909090909090909\
     09090909090909090909090909090909090909090909090909090909090909090909090909090909090909090909\
     09090909090909090909",
    // AcceptLocalQueue
    "82187d81885001010101010101010101010101010101480202030405060708000080f6f580",
    // ReserveRanges
    "82187e820181480202030405060708",
    // ReportGateway
    "82186f8248010101010101010182f6a0",
    // SetAlertRecipients
    "8218828250010101010101010101010101010101018163614062",
    // RecordTenantDelivery
    "8218838250010101010101010101010101010101018300f660",
    // SetBackupSchedule
    "82188481860102f5f4830158180101010101010101010101010101010101010101010101015850\
     01010101010101010101010101010101010101010101010101010101010101010101010101010101\
     0101010101010101010101010101010101010101010101010101010101010101010101010101010100",
    // Access
    "821885818201815001010101010101010101010101010101",
    // Audit
    "8218868182018105",
    // PutJoinServer
    "8218878182f48461618182480102030405060708184083015818\
     010101010101010101010101010101010101010101010101410100",
    // DeleteJoinServer
    "821888816161",
    // RelayGateway
    "8218898182028250010101010101010101010101010101014401020304",
    // AddRelayDevice
    "82188a82480101010101010101480202020202020202",
    // RemoveRelayDevice
    "82188b82480101010101010101480202020202020202",
    // Roaming
    "82188c8182018143010203",
    // RaiseWithoutOldMembers
    "82188d810b",
    // CorrectValues
    "82188e8181844801010101010101010203627b7d",
    // LimitSparedBytes
    "82188f820102",
    // WriteLog
    "82189081854801010101010101010200626e6fa0",
    // RemoveMember
    "821891820102",
];

/// If an encoding in this table changed, running nodes could no longer read their log. To extend a
/// command, add a field and give it a CBOR index that has never been used.
#[test]
fn the_bytes_of_the_log_stay_as_they_are() {
    for (at, command) in samples().into_iter().enumerate() {
        let bytes = encode_entry(&entry(command.clone())).unwrap();
        assert_eq!(hex::encode(bytes).strip_prefix(HEAD), BYTES.get(at).copied(), "{command:?}");
    }
    assert_eq!(samples().len(), BYTES.len());
}

#[test]
fn every_command_has_fixed_bytes() {
    let number = |command: &Command| {
        let bytes = minicbor::to_vec(command).unwrap();
        let mut decoder = Decoder::new(&bytes);
        decoder.array().and_then(|_| decoder.u16()).unwrap()
    };
    let sampled: Vec<u16> = samples().iter().map(number).collect();
    // The decoder knows which numbers are in use, so this test has no list that could lack one.
    for number in 0..1_000_u16 {
        let without_fields = minicbor::to_vec((number, [0_u8; 0])).unwrap();
        let decoded = minicbor::decode::<Command>(&without_fields);
        let exists = !decoded.is_err_and(|error| error.is_unknown_variant());
        assert_eq!(sampled.contains(&number), exists, "the sample of command {number}");
    }
}
