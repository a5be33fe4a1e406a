//! Converts the application layer packages of a device profile.
//!
//! Source: `AppLayerParams` in `api/proto/api/device_profile.proto` of chirpstack/chirpstack.

use store::model::{AppLayerParams, Package};

use crate::ApiError;
use crate::context::small;
use crate::wire;

/// How the API names a package.
struct Names {
    field: &'static str,
    /// The names for no version, version 1 and version 2.
    versions: [&'static str; 3],
    default_f_port: u8,
}

// ChirpStack spells one name with a small letter.
const TS003: Names = Names {
    field: "ts003",
    versions: ["TS003_NOT_IMPLEMENTED", "TS003_V100", "TS003_v200"],
    default_f_port: 202,
};
const TS004: Names = Names {
    field: "ts004",
    versions: ["TS004_NOT_IMPLEMENTED", "TS004_V100", "TS004_V200"],
    default_f_port: 201,
};
const TS005: Names = Names {
    field: "ts005",
    versions: ["TS005_NOT_IMPLEMENTED", "TS005_V100", "TS005_V200"],
    default_f_port: 200,
};

impl Names {
    fn parse(&self, name: &str, f_port: u32) -> Result<Option<Package>, ApiError> {
        let field = |part| format!("appLayerParams.{}{part}", self.field);
        if name.is_empty() || name == self.versions[0] {
            return Ok(None);
        }
        let Some((version, _)) = (0..).zip(self.versions).find(|(_, known)| *known == name) else {
            let why = format!("one of {}", self.versions.join(", "));
            return Err(ApiError::invalid(&field("Version"), why));
        };
        let f_port = match f_port {
            0 => self.default_f_port,
            given => small(&field("FPort"), given, 223)?,
        };
        Ok(Some(Package { version, f_port }))
    }

    fn show(&self, package: Option<Package>) -> (String, u32) {
        let (version, f_port) =
            package.map_or((0, self.default_f_port), |one| (one.version, one.f_port));
        (self.versions[usize::from(version.min(2))].to_owned(), f_port.into())
    }
}

/// Returns `None` if the devices have no package.
pub(super) fn packages_of_wire(
    one: &wire::AppLayerParams,
) -> Result<Option<AppLayerParams>, ApiError> {
    let ts003 = TS003.parse(&one.ts003_version, one.ts003_f_port)?;
    let ts004 = TS004.parse(&one.ts004_version, one.ts004_f_port)?;
    let ts005 = TS005.parse(&one.ts005_version, one.ts005_f_port)?;
    let ports: Vec<_> = [ts003, ts004, ts005].iter().flatten().map(|one| one.f_port).collect();
    if (1..ports.len()).any(|at| ports[..at].contains(&ports[at])) {
        return Err(ApiError::invalid("appLayerParams", "each package needs an FPort of its own"));
    }
    Ok((!ports.is_empty()).then_some(AppLayerParams { ts003, ts004, ts005 }))
}

pub(super) fn packages_to_wire(one: AppLayerParams) -> wire::AppLayerParams {
    let (ts003_version, ts003_f_port) = TS003.show(one.ts003);
    let (ts004_version, ts004_f_port) = TS004.show(one.ts004);
    let (ts005_version, ts005_f_port) = TS005.show(one.ts005);
    wire::AppLayerParams {
        ts003_version,
        ts003_f_port,
        ts004_version,
        ts004_f_port,
        ts005_version,
        ts005_f_port,
    }
}
