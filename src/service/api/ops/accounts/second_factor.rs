//! Operations that give a user a second factor, and take it away.

use integration::url::encode;
use qrcode::{Color, QrCode};
use schemars::{Schema, SchemaGenerator, json_schema};
use secrets::{Secret, aad_second_factor};
use store::access::{AccessCommand, SecondFactor};

use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::{ApiResult, endpoint};
use crate::http::schema;
use crate::login::login_id;
use crate::second_factor::{recovery_digest, step_of, totp};
use crate::wire::{self, Empty};

const RECOVERY_CODES: usize = 10;
/// RFC 4226 §4 recommends 160 bits.
const SECRET_BYTES: usize = 20;

/// Draw a secret for the caller's authenticator app. Nothing is stored yet.
#[endpoint(Authenticated, Read, POST "/api/v1/second-factor/begin" {
    summary: "Draw a secret for your authenticator app.",
    body: schema::<Empty>,
    example: "{}",
})]
async fn begin_second_factor(cx: RequestContext) -> ApiResult<wire::SecondFactorOffer> {
    let user = cx.own_password_user()?;
    let secret = totp_rs::Secret::new_stack(cx.random_bytes::<SECRET_BYTES>()).to_base32();
    let cluster = cx.state.cluster().map_or("tern", |cluster| &cluster.name);
    // The form of Google Authenticator's "Key Uri Format". A long name would not fit a QR code.
    let short = |text: &str| encode(&text.chars().take(64).collect::<String>());
    let (issuer, name) = (short(cluster), short(&user.email));
    let uri = format!("otpauth://totp/{issuer}:{name}?secret={secret}&issuer={issuer}");
    let qr_code = QrCode::new(&uri).map(|code| rows(&code)).unwrap_or_default();
    Ok(wire::SecondFactorOffer { secret, uri, qr_code })
}

fn rows(code: &QrCode) -> Vec<String> {
    let digit = |module: &Color| if *module == Color::Dark { '1' } else { '0' };
    code.to_colors().chunks(code.width()).map(|row| row.iter().map(digit).collect()).collect()
}

/// Activate the caller's second factor. The caller's other logins end.
#[endpoint(Authenticated, Write, POST "/api/v1/second-factor" {
    summary: "Activate it with its first code; the recovery codes are shown once.",
    body: schema::<wire::SecondFactorActivation>,
    example: r#"{"secret": "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ", "code": "287082",
                "password": "correct horse"}"#,
    parse: |params| Ok(Self(params.whole()?)),
})]
async fn activate_second_factor(
    cx: RequestContext,
    given: wire::SecondFactorActivation,
) -> ApiResult<wire::RecoveryCodes> {
    let user = cx.confirm_password("password", given.password).await?;
    if user.second_factor().is_some() {
        return Err(ApiError::AlreadyExists("you have a second factor: remove it first".into()));
    }
    let secret = totp_rs::Secret::try_from_base32(given.secret.trim()).ok();
    let is_usable = |bytes: &&[u8]| bytes.len() == SECRET_BYTES && totp(bytes).is_some();
    let secret = secret.as_ref().map(totp_rs::Secret::as_bytes).filter(is_usable);
    let secret =
        secret.ok_or_else(|| ApiError::invalid("secret", "that of the offer is needed"))?;
    let wrong = || ApiError::invalid("code", "this is not the app's code: is its clock right?");
    let last_step = step_of(secret, &given.code, cx.now.wall).ok_or_else(wrong)?;
    let codes: Vec<_> = (0..RECOVERY_CODES).map(|_| recovery_code(cx.random_bytes())).collect();
    let factor = Some(SecondFactor {
        secret: cx.vault.seal(&aad_second_factor(user.id.0), cx.random_bytes(), secret),
        last_step,
        recovery_codes: codes.iter().map(|code| recovery_digest(code)).collect(),
    });
    let login = cx.caller.login.map(|(hash, _)| login_id(&hash));
    cx.commit([AccessCommand::SetSecondFactor { user_id: user.id, factor, login }.into()]).await?;
    Ok(wire::RecoveryCodes { recovery_codes: codes })
}

/// Has 80 bits, so that its plain hash cannot be searched. It avoids letters that look like digits.
fn recovery_code(drawn: [u8; 16]) -> String {
    const LETTERS: &[u8; 32] = b"abcdefghijkmnpqrstuvwxyz23456789";
    let letter = |byte: &u8| char::from(LETTERS[usize::from(*byte) % LETTERS.len()]);
    drawn
        .chunks(4)
        .map(|group| group.iter().map(letter).collect())
        .collect::<Vec<String>>()
        .join("-")
}

/// Take a second factor away, by its user's id or login name. Its own user needs the password.
#[endpoint(PerObject, Write, POST "/api/v1/users/{id}/remove-second-factor" {
    summary: "Take a user's second factor away.",
    body: removal_body,
    example: r#"{"password": "correct horse"}"#,
    parse: |params| Ok(Self(params.path("id"), Secret::new(params.part("password")?))),
})]
async fn remove_second_factor(
    cx: RequestContext,
    user: String,
    password: Secret,
) -> ApiResult<Empty> {
    let user = cx.user_to_change(&user)?;
    if cx.caller.user == Some(user.id) {
        cx.confirm_password("password", password.expose().to_owned()).await?;
    }
    if user.second_factor().is_none() {
        return Err(ApiError::Conflict(format!("{} has no second factor", user.email)));
    }
    cx.commit([
        AccessCommand::SetSecondFactor { user_id: user.id, factor: None, login: None }.into()
    ])
    .await
}

fn removal_body(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "properties": {
        "password": {"type": "string", "description": "Your password, if the user is you."},
    }})
}
