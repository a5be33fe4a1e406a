//! Runs the commands with which people look after their own account: `tern password` and
//! `tern second-factor`.

use std::io::IsTerminal as _;

use api::ops;
use api::wire::{PasswordChange, SecondFactorActivation};
use clap::Subcommand;
use client::{CliError, Client};
use secrets::Secret;

use super::login::ask;
use crate::print::Printer;

/// A reader needs four light modules around a QR code.
const QUIET_ZONE: usize = 4;

#[derive(Debug, Subcommand)]
pub(crate) enum SecondFactorCommand {
    /// Show a secret for your authenticator app, and activate it with your password and its code.
    Add,
    /// Take a second factor away, for example after a phone is lost.
    Remove {
        /// Another user; only a global administrator may name one.
        user: Option<String>,
    },
}

pub(crate) fn password(client: &Client, out: &Printer) -> Result<(), CliError> {
    let (old_password, password) = (ask("old password: ")?, ask("new password: ")?);
    if std::io::stdin().is_terminal() && ask("new password again: ")? != password {
        return Err(CliError::Usage("the two differ, and nothing was changed".to_owned()));
    }
    let reply = client.call(ops::ChangePassword(PasswordChange { old_password, password }))?;
    out.done("the password is changed, and all your logins have ended", &reply.json)
}

pub(crate) fn second_factor(
    command: SecondFactorCommand,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    match command {
        SecondFactorCommand::Add => {
            let offer = client.call(ops::BeginSecondFactor)?.body;
            if std::io::stderr().is_terminal() {
                // The colours are set, because a reader expects dark modules on a light ground.
                let lines = qr_lines(&offer.qr_code).into_iter();
                let drawn: String =
                    lines.map(|line| format!("\x1b[30;107m{line}\x1b[0m\n")).collect();
                std::io::Write::write_all(&mut std::io::stderr(), drawn.as_bytes()).ok();
            }
            eprintln!("Give your authenticator app this secret: {}", offer.secret);
            let (password, code) = (ask("your password: ")?, ask("the app's code: ")?);
            let activation = SecondFactorActivation { secret: offer.secret, code, password };
            let reply = client.call(ops::ActivateSecondFactor(activation))?;
            let codes = reply.recovery_codes.join("\n");
            let text =
                format!("Each of these codes stands in once for the app. Keep them safe:\n{codes}");
            out.done(&text, &reply.json)
        }
        SecondFactorCommand::Remove { user } => {
            let own = client.call(ops::GetProfile)?.body.user;
            let user = user.unwrap_or_else(|| own.email.clone());
            let is_own = !own.id.is_empty() && [&own.id, &own.email].contains(&&user);
            let password = if is_own { ask("your password: ")? } else { String::new() };
            let reply =
                client.call(ops::RemoveSecondFactor(user.clone(), Secret::new(password)))?;
            out.done(&format!("{user} has no second factor now"), &reply.json)
        }
    }
}

/// Draws two rows of modules in each line.
fn qr_lines(rows: &[String]) -> Vec<String> {
    let size = rows.len() + 2 * QUIET_ZONE;
    let is_dark = |x: usize, y: usize| {
        let module =
            || rows.get(y.checked_sub(QUIET_ZONE)?)?.as_bytes().get(x.checked_sub(QUIET_ZONE)?);
        module() == Some(&b'1')
    };
    let block = |x, y| match (is_dark(x, y), is_dark(x, y + 1)) {
        (true, true) => '█',
        (true, false) => '▀',
        (false, true) => '▄',
        (false, false) => ' ',
    };
    (0..size).step_by(2).map(|y| (0..size).map(|x| block(x, y)).collect()).collect()
}
