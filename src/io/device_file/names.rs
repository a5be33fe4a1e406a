//! Lists the names that other programs use for the columns and fields of a device file.
//!
//! Names are compared without regard to case, spaces, dashes and underscores. Sources:
//! * The CSV column names of The Things Stack come from `pkg/devicetemplates/ttscsv.go` and its
//!   test data, in the TheThingsNetwork/lorawan-stack repository. The JSON output of
//!   `ttn-lw-cli end-devices` follows the `EndDevice` message in the lorawan-stack repository.
//! * `ttnctl devices` prints frame counters. The import interprets these frame counters in the same
//!   way as the TheThingsNetwork/lorawan-stack-migrate repository does
//!   (`pkg/source/ttnv2/source.go`).
//! * ChirpStack's field names come from `api/proto/api/device.proto` in the chirpstack/chirpstack
//!   repository. Third-party import scripts for ChirpStack use the columns
//!   `name,deveui,devprofile,appkey,tag.floor` or `DEVICE_ID,DEV_EUI,APP_KEY,JOIN_EUI`.
//! * Helium's field names come from `lib/console_web/controllers/device_controller.ex` in the
//!   helium/console repository.
//! * Column names such as `PROPERTY:AppKey` come from issue 2516 in the CGI-FR/IoT-Hub-Portal
//!   repository.
//! * Device manufacturers supply keys in spreadsheets with the columns `SN`, `DevEUI`, `AppEUI` and
//!   `AppKey`.
//! * The names that begin with `session_` are those of `tern device export`.

/// The meaning of a CSV column or JSON field in an import file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Field {
    DevEui,
    JoinEui,
    Name,
    /// A machine-readable device identifier, such as a serial number. A device that has no name in
    /// the import file is named after its identifier.
    Id,
    Description,
    Application,
    Profile,
    IsDisabled,
    SkipFcntCheck,
    AppKey,
    NwkKey,
    GenAppKey,
    /// The LoRaWAN version, which determines how the AppKey and NwkKey values are interpreted.
    MacVersion,
    DevAddr,
    AppSKey,
    NwkSKey,
    SNwkSIntKey,
    NwkSEncKey,
    /// The next uplink counter value that the server expects.
    FCntUp,
    /// The last uplink frame counter that the previous network server accepted.
    LastFCntUp,
    /// The first unused downlink counter value.
    FCntDown,
    /// The last downlink frame counter that the previous network server used.
    LastFCntDown,
    /// The next AFCntDown, which is the separate frame counter that LoRaWAN 1.1 uses for downlinks
    /// with application data.
    AFCntDown,
    LastAFCntDown,
    Rx1Delay,
    Rx1DrOffset,
    Rx2Dr,
    Rx2Frequency,
    SessionVersion,
    SessionChannels,
    SessionDr,
    SessionTxPower,
    SessionNbTrans,
    SessionAbp,
    /// A region or a frequency plan.
    Region,
    Tag(String),
    Variable(String),
    GatewayEui,
    /// A property of a gateway, by the name of its column in an export.
    Gateway(&'static str),
    Metadata(String),
    /// A field that the importer recognises but does not need, such as `createdAt`. The import
    /// ignores the value without a warning to the user.
    Nothing,
}

impl Field {
    /// Returns whether values are hexadecimal digits, which do not survive as a number.
    pub(super) const fn is_hexadecimal(&self) -> bool {
        self.is_key() || matches!(self, Self::DevEui | Self::JoinEui | Self::DevAddr)
    }

    /// Returns whether this is a root key or a session key.
    pub(super) const fn is_key(&self) -> bool {
        matches!(
            self,
            Self::AppKey
                | Self::NwkKey
                | Self::GenAppKey
                | Self::AppSKey
                | Self::NwkSKey
                | Self::SNwkSIntKey
                | Self::NwkSEncKey
        )
    }

    /// Returns the name by which a user assigns a column to this field.
    pub(super) fn name(&self) -> String {
        let name = match self {
            Self::DevEui => "dev_eui",
            Self::JoinEui => "join_eui",
            Self::Name => "name",
            Self::Id => "serial_number",
            Self::Description => "description",
            Self::Application => "application",
            Self::Profile => "device_profile",
            Self::IsDisabled => "is_disabled",
            Self::SkipFcntCheck => "skip_fcnt_check",
            Self::AppKey => "app_key",
            Self::NwkKey => "nwk_key",
            Self::GenAppKey => "gen_app_key",
            Self::MacVersion => "lorawan_version",
            Self::DevAddr => "dev_addr",
            Self::AppSKey => "app_s_key",
            Self::NwkSKey => "nwk_s_key",
            Self::SNwkSIntKey => "s_nwk_s_int_key",
            Self::NwkSEncKey => "nwk_s_enc_key",
            Self::FCntUp => "f_cnt_up",
            Self::LastFCntUp => "last_f_cnt_up",
            Self::FCntDown => "f_cnt_down",
            Self::LastFCntDown => "last_n_f_cnt_down",
            Self::AFCntDown => "a_f_cnt_down",
            Self::LastAFCntDown => "last_a_f_cnt_down",
            Self::Rx1Delay => "rx1_delay",
            Self::Rx1DrOffset => "rx1_dr_offset",
            Self::Rx2Dr => "rx2_dr",
            Self::Rx2Frequency => "rx2_frequency",
            Self::SessionVersion => "session_version",
            Self::SessionChannels => "session_channels",
            Self::SessionDr => "session_dr",
            Self::SessionTxPower => "session_tx_power",
            Self::SessionNbTrans => "session_nb_trans",
            Self::SessionAbp => "session_abp",
            Self::Region => "region",
            Self::Tag(name) => return format!("tag.{name}"),
            Self::Variable(name) => return format!("variable.{name}"),
            Self::GatewayEui => "gateway_id",
            Self::Gateway(name) => name,
            Self::Metadata(name) => return format!("metadata.{name}"),
            Self::Nothing => "none",
        };
        name.to_owned()
    }

    /// Returns the same field for all the ways to give one value.
    #[expect(clippy::wildcard_enum_match_arm, reason = "only counters come in two forms")]
    pub(super) fn target(&self) -> Self {
        match self {
            Self::LastFCntUp => Self::FCntUp,
            Self::LastFCntDown => Self::FCntDown,
            Self::LastAFCntDown => Self::AFCntDown,
            other => other.clone(),
        }
    }
}

/// Names that are unmistakable, even among other words.
const DISTINCT: [&str; 22] = [
    "deveui",
    "deviceeui",
    "joineui",
    "appeui",
    "applicationeui",
    "appkey",
    "applicationkey",
    "nwkkey",
    "genappkey",
    "fnwksintkey",
    "snwksintkey",
    "nwksenckey",
    "devaddr",
    "deviceaddress",
    "appskey",
    "appsessionkey",
    "applicationsessionkey",
    "nwkskey",
    "nwksessionkey",
    "networksessionkey",
    "frequencyplan",
    "devicename",
];
/// Words that make a column something else than its name suggests, as in `old_app_key` or
/// `AppKey (LSB)`.
const QUALIFIERS: [&str; 20] = [
    "gen",
    "mc",
    "multicast",
    "pending",
    "old",
    "previous",
    "gateway",
    "relay",
    "lsb",
    "little",
    "reversed",
    "encrypted",
    "wrapped",
    "kek",
    "hash",
    "id",
    "label",
    "prefix",
    "base",
    "decimal",
];
/// A name with more words than this is a sentence.
const WORDS_MAX: usize = 12;

/// Finds a known name behind a prefix or a suffix, as in `lora_dev_eui` or `Name (optional)`.
pub(super) fn field_among_words(name: &str) -> Option<Field> {
    // A text with an EUI or a key in it is data, not the name of a column.
    if name.split(|letter: char| !letter.is_ascii_hexdigit()).any(|run| run.len() >= 16) {
        return None;
    }
    let mut words = words_of(name);
    // As one word, `GenAppKey` holds neither the qualifier `gen` nor the name `AppKey`.
    if let Some(at) = words.windows(2).position(|two| two[0] == "gen" && two[1].starts_with("app"))
    {
        let second = words.remove(at + 1);
        words[at].push_str(&second);
    }
    if words.len() > WORDS_MAX || words.iter().any(|word| QUALIFIERS.contains(&word.as_str())) {
        return None;
    }
    let runs = (1..=words.len()).flat_map(|count| words.windows(count)).map(<[String]>::concat);
    let mut fields =
        runs.filter(|run| DISTINCT.contains(&run.as_str())).filter_map(|run| plain(&run));
    match fields.next() {
        Some(first) => fields.all(|other| other == first).then_some(first),
        None => plain(&fold(name.split_once(['(', '['])?.0)),
    }
}

/// Splits a name at everything but ASCII letters, and where a capital follows a small letter.
fn words_of(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut follows_small = false;
    for letter in name.chars() {
        if follows_small && letter.is_ascii_uppercase() {
            spaced.push(' ');
        }
        spaced.push(if letter.is_ascii_alphabetic() { letter.to_ascii_lowercase() } else { ' ' });
        follows_small = letter.is_ascii_lowercase();
    }
    spaced.split_whitespace().map(str::to_owned).collect()
}

/// Returns whether a name counts only if the file has no better one for its field, as `Remarks`
/// beside `Description`, or a device's settings beside the parameters that it uses now.
pub(super) fn is_second_choice(path: &[&str]) -> bool {
    path.iter().any(|name| {
        let name = fold(name);
        ["comment", "note", "remark", "macsettings"].iter().any(|word| name.starts_with(word))
            || ["applicationid", "deviceprofileid", "region", "band"].contains(&name.as_str())
    })
}

/// Other servers export a device's fields nested inside wrapper objects. This array lists the names
/// of the wrapper objects. If a field's path begins with one of these names, the importer ignores
/// that prefix. For example, `root_keys.app_key` is read as `app_key`.
const WRAPPERS: [&str; 11] = [
    "enddevice",
    "device",
    "ids",
    "lorawandevice",
    "devicekeys",
    "rootkeys",
    "deviceactivation",
    "session",
    "keys",
    "property",
    "lorawan",
];

/// Returns the letters and digits of a name, in lower case.
pub(super) fn fold(name: &str) -> String {
    name.chars().filter(|letter| letter.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

/// Returns the device property that a CSV column or JSON field holds.
///
/// * `path`: the nested keys that lead to a JSON value, such as `["ids", "dev_eui"]`. For a CSV
///   column, pass a one-element slice that holds the column name.
pub(super) fn field_of(path: &[&str]) -> Option<Field> {
    // A single column name can encode a nested path, as in `tag.floor` or `PROPERTY:AppKey`.
    if let [only] = path
        && let Some((head, rest)) = only.split_once(['.', ':'])
        && let Some(field) = field_of(&[head, rest])
    {
        return Some(field);
    }
    let folded: Vec<String> = path.iter().map(|name| fold(name)).collect();
    let folded: Vec<&str> = folded.iter().map(String::as_str).collect();
    if let ["lorawandevice", "fcntup"] = folded[..] {
        return Some(Field::LastFCntUp);
    }
    // Ignore the `ids.dev_addr` field, because the exported session contains the same DevAddr.
    if let ["ids", "devaddr"] = folded[..] {
        return Some(Field::Nothing);
    }
    let inner = folded.iter().position(|name| !WRAPPERS.contains(name)).unwrap_or(0);
    let (names, folded) = (&path[inner..], &folded[inner..]);
    match (folded, names) {
        (["tag" | "tags" | "attributes", _], [_, name]) => Some(Field::Tag((*name).to_owned())),
        (["variable" | "variables", _], [_, name]) => Some(Field::Variable((*name).to_owned())),
        (
            ["macstate", "currentparameters", name]
            | ["macsettings", name @ ("rx1datarateoffset" | "rx2datarateindex" | "rx2frequency")]
            | [
                "macsettings",
                name @ ("rx1datarateoffset" | "rx2datarateindex" | "rx2frequency"),
                "value",
            ],
            _,
        ) => match *name {
            "rx1delay" => Some(Field::Rx1Delay),
            "rx1datarateoffset" => Some(Field::Rx1DrOffset),
            "rx2datarateindex" => Some(Field::Rx2Dr),
            "rx2frequency" => Some(Field::Rx2Frequency),
            _ => None,
        },
        (["macsettings", "rx1delay", "value"] | ["macsettings", "rx1delay"], _) => {
            Some(Field::Rx1Delay)
        }
        (["macsettings", "resetsfcnt", "value"] | ["macsettings", "resetsfcnt"], _) => {
            Some(Field::SkipFcntCheck)
        }
        ([name] | [name, "key" | "value"], _) => plain(name),
        _ => None,
    }
}

fn plain(name: &str) -> Option<Field> {
    Some(match name {
        "deveui" | "deviceeui" | "eui" | "eui64" | "deveui64" | "deviceeuideveui" | "deveuihex" => {
            Field::DevEui
        }
        "joineui" | "appeui" | "applicationeui" | "appeuijoineui" | "joineuiappeui" => {
            Field::JoinEui
        }
        "name" | "devicename" | "devname" => Field::Name,
        "id" | "deviceid" | "devid" | "sn" | "serial" | "serialnumber" | "serialno" => Field::Id,
        "description" | "comment" | "comments" | "note" | "notes" | "remark" | "remarks" => {
            Field::Description
        }
        "application" | "applicationid" | "applicationname" | "appname" => Field::Application,
        "profile" | "deviceprofile" | "deviceprofileid" | "deviceprofilename" | "devprofile" => {
            Field::Profile
        }
        "isdisabled" | "disabled" => Field::IsDisabled,
        "skipfcntcheck" | "disablefcntcheck" => Field::SkipFcntCheck,
        "appkey" | "applicationkey" | "appkeyhex" | "otaakey" | "otaakeys" | "key" => Field::AppKey,
        "nwkkey" | "networkkey" => Field::NwkKey,
        "genappkey" | "genapplicationkey" => Field::GenAppKey,
        "lorawanversion" | "macversion" => Field::MacVersion,
        "devaddr" | "deviceaddress" | "deviceaddr" => Field::DevAddr,
        "appskey" | "appsessionkey" | "applicationsessionkey" => Field::AppSKey,
        "nwkskey" | "fnwksintkey" | "nwksessionkey" | "networksessionkey" => Field::NwkSKey,
        "snwksintkey" => Field::SNwkSIntKey,
        "nwksenckey" => Field::NwkSEncKey,
        "fcntup" => Field::FCntUp,
        "lastfcntup" => Field::LastFCntUp,
        "fcntdown" | "nfcntdown" => Field::FCntDown,
        "lastnfcntdown" => Field::LastFCntDown,
        "afcntdown" => Field::AFCntDown,
        "lastafcntdown" => Field::LastAFCntDown,
        "rx1delay" => Field::Rx1Delay,
        "rx1droffset" => Field::Rx1DrOffset,
        "rx2dr" => Field::Rx2Dr,
        "rx2frequency" => Field::Rx2Frequency,
        "sessionversion" => Field::SessionVersion,
        "sessionchannels" => Field::SessionChannels,
        "sessiondr" => Field::SessionDr,
        "sessiontxpower" => Field::SessionTxPower,
        "sessionnbtrans" => Field::SessionNbTrans,
        "sessionabp" => Field::SessionAbp,
        "frequencyplan" | "frequencyplanid" | "regionconfigid" | "frequencyband" | "region"
        | "band" => Field::Region,
        // Other servers export these fields, but an import cannot set them.
        "createdat" | "updatedat" | "lastseenat" | "sessionkeyid" => Field::Nothing,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_field_has_many_names() {
        for (path, field) in [
            (&["DevEUI"][..], Field::DevEui),
            (&["Device EUI"], Field::DevEui),
            (&["dev_eui"], Field::DevEui),
            (&["ids", "dev_eui"], Field::DevEui),
            (&["end_device", "ids", "join_eui"], Field::JoinEui),
            (&["APP-EUI"], Field::JoinEui),
            (&["PROPERTY:AppKey"], Field::AppKey),
            (&["root_keys", "app_key", "key"], Field::AppKey),
            (&["session", "keys", "f_nwk_s_int_key", "key"], Field::NwkSKey),
            (&["lorawan_device", "f_cnt_up"], Field::LastFCntUp),
            (&["deviceActivation", "fCntUp"], Field::FCntUp),
            (&["mac_settings", "rx1_delay", "value"], Field::Rx1Delay),
            (&["mac_settings", "rx1_data_rate_offset"], Field::Rx1DrOffset),
            (&["mac_settings", "rx2_data_rate_index", "value"], Field::Rx2Dr),
            (&["tag.Floor"], Field::Tag("Floor".into())),
            (&["TAG:locationCode"], Field::Tag("locationCode".into())),
            (&["attributes", "room no"], Field::Tag("room no".into())),
        ] {
            assert_eq!(field_of(path), Some(field), "{path:?}");
        }
        for other in [&["brand_id"][..], &["pending_session", "dev_addr"], &[""], &["."]] {
            assert_eq!(field_of(other), None, "{other:?}");
        }
    }

    #[test]
    fn a_name_is_found_among_words_that_leave_its_meaning() {
        for (name, field) in [
            ("lora_dev_eui", Field::DevEui),
            ("loraDevEUI", Field::DevEui),
            ("Device EUI (16 chars)", Field::DevEui),
            ("设备DevEUI", Field::DevEui),
            ("OTAA AppKey [hex]", Field::AppKey),
            ("lora_gen_app_key", Field::GenAppKey),
            ("GenAppKey (hex)", Field::GenAppKey),
            ("ABP SNwkSIntKey", Field::SNwkSIntKey),
            ("ABP AppSKey", Field::AppSKey),
            ("Name (optional)", Field::Name),
        ] {
            assert_eq!(field_among_words(name), Some(field), "{name}");
        }
        for other in
            ["old genAppKey", "McAppSKey", "AppKey (LSB)", "Gateway EUI", "DevEUI + AppKey"]
        {
            assert_eq!(field_among_words(other), None, "{other}");
        }
        assert_eq!(field_among_words("DevEUI 0004000000001234"), None);
    }
}
