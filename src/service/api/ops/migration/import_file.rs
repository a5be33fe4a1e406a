//! Decides whether a caller may upload a file of devices.
//!
//! The HTTP server asks before it reads the body. It then parses the file itself, and passes the
//! devices to [`crate::ops::ImportDevices`] in batches, which checks the rights for each device.

use schemars::json_schema;

use crate::ApiError;
use crate::context::{RequestContext, denied};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::{Params, ResponseFormat};
use crate::wire::{Empty, FileImportOptions};

const OPTIONS: &[&str] = &[
    "defaultApplicationId",
    "defaultDeviceProfileId",
    "columns[name]",
    "sheet",
    "newOnly",
    "replaceSession",
    "replaceKeys",
    "allowKeyless",
    "keepGoing",
    "reverseEuis",
];

/// Check that the caller may import a file with these options.
#[derive(Clone, Debug)]
pub struct ImportFile(pub Box<FileImportOptions>);

impl ImportFile {
    fn of(params: &Params, is_preview: bool) -> ApiResult<Self> {
        // A misspelt `newOnly`, or a `dryRun`, must not be ignored by a request that writes.
        let is_known = |name: &str| {
            OPTIONS.contains(&name) || (name.starts_with("columns[") && name.ends_with(']'))
        };
        if let Some(name) = params.query.keys().find(|name| !is_known(name)) {
            let name: String = name.chars().take(64).collect();
            let why = format!("there is no `{name}`, only {}", OPTIONS.join(", "));
            return Err(ApiError::invalid("query", why));
        }
        let options = FileImportOptions {
            is_preview,
            default_application_id: params.text("defaultApplicationId"),
            default_device_profile_id: params.text("defaultDeviceProfileId"),
            columns: params.map("columns"),
            sheet: params.text("sheet"),
            new_only: params.flag("newOnly")?,
            replace_session: params.flag("replaceSession")?,
            replace_keys: params.flag("replaceKeys")?,
            allow_keyless: params.flag("allowKeyless")?,
            keep_going: params.flag("keepGoing")?,
            reverse_euis: params.flag("reverseEuis")?,
        };
        if options.new_only && (options.replace_session || options.replace_keys) {
            let why = "it changes no device, so leave out replaceSession and replaceKeys";
            return Err(ApiError::invalid("newOnly", why));
        }
        Ok(Self(Box::new(options)))
    }
}

#[endpoint(PerObject, Write, POST "/api/v1/devices/preview-file" {
    summary: "Show what the import of a CSV, xlsx or JSON file would do. The body is the file.",
    body: |_| json_schema!({"type": "string", "format": "binary"}),
    query: OPTIONS,
    form: ResponseFormat::ImportProgress,
    parse: |params| Self::of(params, true),
}, POST "/api/v1/devices/import-file" {
    summary: "Import the devices of a CSV, xlsx or JSON file. The body is the file.",
    body: |_| json_schema!({"type": "string", "format": "binary"}),
    query: OPTIONS,
    form: ResponseFormat::ImportProgress,
    parse: |params| Self::of(params, false),
})]
async fn import_file(cx: RequestContext, call: ImportFile) -> ApiResult<Empty> {
    let ImportFile(options) = call;
    let application = match options.default_application_id.as_str() {
        "" => None,
        text => Some(cx.application(text)?),
    };
    let tenant = application.map(|one| one.tenant_id);
    let is_allowed = match application {
        Some(one) => cx.rights_in(one.id).devices,
        None => cx.state.tenants().any(|tenant| cx.manages_devices(tenant.id)),
    };
    if !is_allowed {
        return Err(denied("a device administrator"));
    }
    if !options.default_device_profile_id.is_empty() {
        cx.profile(&options.default_device_profile_id, tenant)?;
    }
    Ok(Empty {})
}
