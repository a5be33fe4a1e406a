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
    Tag(String),
    Variable(String),
    /// A field that the importer recognises but does not need, such as `createdAt`. The import
    /// ignores the value without a warning to the user.
    Nothing,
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
        (["macstate", "currentparameters", name], _) => match *name {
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
        "appkey" | "applicationkey" | "appkeyhex" | "otaakey" | "key" => Field::AppKey,
        "nwkkey" | "networkkey" => Field::NwkKey,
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
            (&["tag.Floor"], Field::Tag("Floor".into())),
            (&["TAG:locationCode"], Field::Tag("locationCode".into())),
            (&["attributes", "room no"], Field::Tag("room no".into())),
        ] {
            assert_eq!(field_of(path), Some(field), "{path:?}");
        }
        for other in [&["frequency_plan_id"][..], &["pending_session", "dev_addr"], &[""], &["."]] {
            assert_eq!(field_of(other), None, "{other:?}");
        }
    }
}
