//! `tern profile import`: makers' profiles and codecs from a checkout.
//!
//! Source: the layout of `vendors/` in chirpstack/chirpstack-device-profiles.

use std::path::{Path, PathBuf};

use clap::Args;
use client::{CliError, Client};
use lorawan::Region;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::print::{Printer, clean};

#[derive(Debug, Args)]
pub(crate) struct ImportArgs {
    /// The folder that contains `vendors`.
    checkout: PathBuf,
    /// The region, like EU868.
    #[arg(long)]
    region: String,
    /// Only the makers whose name contains this.
    #[arg(long, default_value = "", hide_default_value = true)]
    vendor: String,
    /// Only the models whose name contains this.
    #[arg(long, default_value = "", hide_default_value = true)]
    model: String,
    /// The tenant that gets the profiles; by default all tenants can use them.
    #[arg(long)]
    tenant: Option<String>,
    /// List the profiles of the checkout, and add none.
    #[arg(long)]
    dry_run: bool,
}

#[derive(Deserialize)]
struct Vendor {
    #[serde(default)]
    id: String,
    name: String,
    #[serde(default)]
    vendor_id: u32,
}

#[derive(Deserialize)]
struct Device {
    #[serde(default)]
    id: String,
    name: String,
    #[serde(default)]
    description: String,
    #[serde(default)]
    firmware: Vec<Firmware>,
}

#[derive(Deserialize)]
struct Firmware {
    version: String,
    profiles: Vec<String>,
    codec: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Profile {
    region: String,
    mac_version: String,
    reg_params_revision: String,
    supports_otaa: bool,
    supports_class_b: bool,
    supports_class_c: bool,
    abp: Abp,
    class_b: ClassB,
    class_c: ClassC,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Abp {
    rx1_delay: u32,
    rx1_dr_offset: u32,
    rx2_dr: u32,
    rx2_freq: u32,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ClassB {
    timeout_secs: u32,
    /// The repository's editor writes the periodicity under the name `ping_slot_nb_k`.
    #[serde(alias = "ping_slot_nb_k")]
    ping_slot_periodicity: u32,
    ping_slot_dr: u32,
    ping_slot_freq: u32,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ClassC {
    timeout_secs: u32,
}

/// A profile in the form of the API, or the file that is at fault and why.
type Found = Result<Value, String>;

/// Goes on after a profile that cannot be read or added, and fails at the end.
pub(super) fn run(args: &ImportArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let region = Region::from_name(&args.region).map_err(|why| CliError::Usage(why.to_string()))?;
    let all = find(args, region)?;
    if all.is_empty() {
        return Err(CliError::Usage(format!("no such model has a profile for {}", region.name)));
    }
    let (mut rows, mut failures) = (Vec::new(), Vec::new());
    for found in all {
        let mut profile = match found {
            Ok(profile) => profile,
            Err(why) => {
                failures.push(why);
                continue;
            }
        };
        profile["tenantId"] = json!(args.tenant);
        let add = || client.post("/api/device-profiles", &json!({"deviceProfile": profile}));
        let outcome = match (!args.dry_run).then(add) {
            None => "found",
            Some(Ok(_)) => "added",
            Some(Err(CliError::Refused { status: 409, .. })) => "exists already",
            Some(Err(CliError::Refused { status: 400, message })) => {
                failures.push(format!("{}: {message}", profile["name"]));
                "refused"
            }
            Some(Err(error)) => return Err(error),
        };
        rows.push(json!({"name": profile["name"], "outcome": outcome}));
    }
    let list = json!({"totalCount": rows.len(), "result": rows});
    out.list(&list, &[("NAME", "/name"), ("OUTCOME", "/outcome")])?;
    let failures: Vec<_> = failures.iter().map(|why| clean(why).to_string()).collect();
    match failures.is_empty() {
        true => Ok(()),
        false => Err(CliError::Serve(format!("not imported: {}", failures.join("; ")))),
    }
}

fn find(args: &ImportArgs, region: &Region) -> Result<Vec<Found>, CliError> {
    let vendors = args.checkout.join("vendors");
    let mut folders = entries(&vendors).map_err(|error| {
        let path = vendors.display();
        CliError::Usage(format!("{path}: {error}; name a checkout of chirpstack-device-profiles"))
    })?;

    folders.retain(|folder| folder.is_dir() && !folder.ends_with("example-vendor"));

    let has = |name: &str, part: &str| name.to_lowercase().contains(&part.to_lowercase());
    let mut all = Vec::new();
    for folder in folders {
        let vendor = table::<Vendor>(&folder.join("vendor.toml"), "vendor");
        let Ok(vendor) = vendor.map_err(|why| all.push(Err(why))) else { continue };
        // Only some makers list their models in `vendor.toml`.
        let files = entries(&folder.join("devices")).unwrap_or_default();
        let files = files.iter().filter_map(|path| path.file_name()?.to_str());
        for file in files.filter(|file| has(file, ".toml") && has(&vendor.name, &args.vendor)) {
            match within(&folder, "devices", file).and_then(|path| table::<Device>(&path, "device"))
            {
                Ok(device) if has(&device.name, &args.model) => {
                    all.extend(profiles(&folder, &vendor, &device, region));
                }
                Ok(_) => {}
                Err(why) => all.push(Err(why)),
            }
        }
    }
    Ok(all)
}

fn entries(folder: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut all: Vec<_> = std::fs::read_dir(folder)?.flatten().map(|one| one.path()).collect();
    all.sort();
    Ok(all)
}

fn profiles(folder: &Path, vendor: &Vendor, device: &Device, region: &Region) -> Vec<Found> {
    let one = |firmware: &Firmware, file: &str| -> Result<Option<Value>, String> {
        let profile: Profile = table(&within(folder, "profiles", file)?, "profile")?;
        if Region::from_name(&profile.region.replace('-', "_")).ok() != Some(region) {
            return Ok(None);
        }
        let codec = firmware.codec.as_deref().filter(|file| !file.is_empty());
        let script = codec.map(|file| text(&within(folder, "codecs", file)?)).transpose()?;
        let class = match (profile.supports_class_b, profile.supports_class_c) {
            (true, true) => " class B and C",
            (true, false) => " class B",
            (false, true) => " class C",
            (false, false) => "",
        };
        let abp = if profile.supports_otaa { "" } else { " ABP" };
        let maker = json!({"id": vendor.id, "name": vendor.name, "vendorId": vendor.vendor_id});
        let (vendor, model, version) = (&vendor.name, &device.name, &firmware.version);
        Ok(Some(json!({
            "name": format!("{vendor} {model} {version} {}{class}{abp}", region.name),
            "description": device.description,
            "deviceId": device.id,
            "firmwareVersion": version,
            "model": {"name": model, "vendor": maker},
            "region": region.name,
            "macVersion": profile.mac_version,
            "regParamsRevision": profile.reg_params_revision,
            "supportsOtaa": profile.supports_otaa,
            "supportsClassB": profile.supports_class_b,
            "classBTimeout": profile.class_b.timeout_secs,
            "classBPingSlotPeriodicity": profile.class_b.ping_slot_periodicity,
            "classBPingSlotDr": profile.class_b.ping_slot_dr,
            "classBPingSlotFreq": profile.class_b.ping_slot_freq,
            "supportsClassC": profile.supports_class_c,
            "classCTimeout": profile.class_c.timeout_secs,
            "abpRx1Delay": profile.abp.rx1_delay,
            "abpRx1DrOffset": profile.abp.rx1_dr_offset,
            "abpRx2Dr": profile.abp.rx2_dr,
            "abpRx2Freq": profile.abp.rx2_freq,
            "payloadCodecRuntime": if script.is_some() { "JS" } else { "NONE" },
            "payloadCodecScript": script,
        })))
    };
    let firmwares = device.firmware.iter();
    let files = firmwares.flat_map(|one| one.profiles.iter().map(move |file| (one, file)));
    files.filter_map(|(firmware, file)| one(firmware, file).transpose()).collect()
}

/// A checkout is somebody else's work, and must not make the command send other files.
fn within(folder: &Path, part: &str, file: &str) -> Result<PathBuf, String> {
    let path = folder.join(part).join(file);
    let real =
        |path: &Path| path.canonicalize().map_err(|why| format!("{}: {why}", path.display()));
    if !real(&path)?.starts_with(real(folder)?) {
        return Err(format!("{} lies outside its maker's folder", path.display()));
    }
    Ok(path)
}

fn text(path: &Path) -> Result<String, String> {
    crate::codec::read(path).map_err(|why| format!("{}: {why}", path.display()))
}

fn table<T: DeserializeOwned>(path: &Path, name: &str) -> Result<T, String> {
    let wrong = |why: toml::de::Error| format!("{}: {}", path.display(), why.message());
    let mut file: toml::Table = text(path)?.parse().map_err(wrong)?;
    let missing = || format!("{}: [{name}] is missing", path.display());
    file.remove(name).ok_or_else(missing)?.try_into().map_err(wrong)
}
