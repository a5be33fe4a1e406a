//! The options for the connection to a join server or to a roaming partner.

use std::path::PathBuf;

use api::wire::Tags;
use clap::Args;
use client::CliError;

use super::options::set;
use super::values::pair;
use crate::account::settings::read_pem;

#[derive(Clone, Debug, Args)]
pub(crate) struct ConnectionArgs {
    /// A header of each request, like "Authorization=Bearer TOKEN". An empty value removes it.
    #[arg(long = "header", value_name = "NAME=VALUE", value_parser = pair)]
    headers: Vec<(String, String)>,
    /// CA file (PEM) for its certificate; "" for the authorities of the system.
    #[arg(long, value_name = "FILE")]
    server_ca: Option<String>,
    /// The certificate (PEM) to show to it; "" for none.
    #[arg(long, value_name = "FILE")]
    client_certificate: Option<String>,
    /// The private key (PEM) of that certificate.
    #[arg(long, value_name = "FILE")]
    client_key: Option<String>,
}

impl ConnectionArgs {
    /// * `pems`: the CA certificate, the client certificate, and its key.
    pub(crate) fn change(self, headers: &mut Tags, pems: [&mut String; 3]) -> Result<(), CliError> {
        let paths = [self.server_ca, self.client_certificate, self.client_key];
        for (pem, path) in pems.into_iter().zip(paths) {
            match path {
                Some(path) if !path.is_empty() => *pem = read_pem(PathBuf::from(path))?,
                none_or_empty => set(pem, none_or_empty),
            }
        }
        for (name, value) in self.headers {
            headers.retain(|other, _| !other.eq_ignore_ascii_case(&name));
            headers.extend((!value.is_empty()).then_some((name, value)));
        }
        Ok(())
    }
}
