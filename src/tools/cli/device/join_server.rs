//! `tern join-server`.

use api::ops;
use api::wire::JoinServer;
use clap::{Args, Subcommand};
use client::{CliError, Client};

use crate::account::login::ask;
use crate::args::connection::ConnectionArgs;
use crate::args::options::{ListArgs, set};
use crate::delete::Confirmation;
use crate::print::{Printer, cells, clean};

#[derive(Clone, Debug, Args)]
pub(crate) struct ServerArgs {
    /// The JoinEUIs that it answers, like 70b3d57ed0000000/36, with commas between them.
    #[arg(long, value_name = "PREFIXES")]
    join_euis: Option<String>,
    /// The NSID of this network, for version 1.1 of the Backend Interfaces; "" for version 1.0.
    #[arg(long, value_name = "EUI")]
    ns_id: Option<String>,
    /// How many calls each node may make in a second [default: 50].
    #[arg(long, value_name = "N")]
    calls_per_second: Option<u32>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

impl ServerArgs {
    fn change(self, server: &mut JoinServer) -> Result<(), CliError> {
        set(&mut server.join_eui_prefixes, self.join_euis.map(|text| vec![text]));
        set(&mut server.ns_id, self.ns_id);
        set(&mut server.calls_per_second, self.calls_per_second);
        let pems =
            [&mut server.ca_certificate, &mut server.client_certificate, &mut server.client_key];
        self.connection.change(&mut server.headers, pems)
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum JoinServerCommand {
    /// List join servers.
    List(ListArgs),
    /// Show one join server, without its secrets.
    Get { name: String },
    /// Add a join server. It is asked about the devices that have no root keys here.
    #[command(visible_alias = "create", mut_arg("join_euis", |arg| arg.required(true)))]
    Add {
        name: String,
        /// Where each JoinReq is posted, like https://js.example.org
        #[arg(value_name = "URL")]
        address: String,
        #[command(flatten)]
        server: ServerArgs,
    },
    /// Change a join server.
    Update {
        name: String,
        /// Where each JoinReq is posted.
        #[arg(long, value_name = "URL")]
        address: Option<String>,
        #[command(flatten)]
        server: ServerArgs,
    },
    /// Set a key encryption key. The command asks for it, or reads it from standard input.
    SetKek {
        name: String,
        /// The label under which the join server knows the key.
        label: String,
    },
    /// Remove a key encryption key.
    RemoveKek {
        name: String,
        /// Its label.
        label: String,
    },
    /// Ask a join server about a device that does not exist, to check the way to it.
    Test { name: String },
    /// Delete a join server. Its devices keep their sessions, but cannot join again.
    Delete {
        name: String,
        #[command(flatten)]
        sure: Confirmation,
    },
}

pub(crate) fn run(
    command: JoinServerCommand,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    use JoinServerCommand as C;
    match command {
        C::List(list) => {
            let servers = client.call(ops::ListJoinServers(list.query()))?;
            out.page(&servers, ["NAME", "JOIN EUIS", "URL", "KEKS"], |one| {
                let JoinServer { name, join_eui_prefixes, url, keks, .. } = &one.join_server;
                let labels: Vec<_> = keks.keys().map(String::as_str).collect();
                cells![name, join_eui_prefixes.join(", "), url, labels.join(", ")]
            })
        }
        C::Get { name } => out.object(&client.call(ops::GetJoinServer(name))?.json),
        C::Add { name, address, server: args } => {
            let mut server = JoinServer { name: name.clone(), url: address, ..Default::default() };
            args.change(&mut server)?;
            let reply = client.call(ops::CreateJoinServer(Box::new(server)))?;
            out.done(&format!("join server {name} added"), &reply.json)
        }
        C::Update { name, address, server: args } => update(client, out, &name, |server| {
            set(&mut server.url, address);
            args.change(server)
        }),
        C::SetKek { name, label } => update(client, out, &name, |server| {
            let kek = ask("key encryption key: ")?;
            if kek.trim().is_empty() {
                return Err(CliError::Usage("no key was given".into()));
            }
            server.keks.insert(label, kek);
            Ok(())
        }),
        C::RemoveKek { name, label } => update(client, out, &name, |server| {
            let none = || CliError::Usage(format!("no key encryption key has the label `{label}`"));
            server.keks.remove(&label).map(drop).ok_or_else(none)
        }),
        C::Test { name } => {
            let test = client.call(ops::TestJoinServer(name))?;
            match test.is_ok {
                true => out.done(&test.message, &test.json),
                false => Err(CliError::Serve(clean(&test.message))),
            }
        }
        C::Delete { name, sure } => {
            let what = format!("join server {name}");
            sure.delete(client, out, &what, ops::DeleteJoinServer(name), || Ok(vec![]))
        }
    }
}

fn update(
    client: &Client,
    out: &Printer,
    name: &str,
    change: impl FnOnce(&mut JoinServer) -> Result<(), CliError>,
) -> Result<(), CliError> {
    let reply = client.update(ops::GetJoinServer(name.to_owned()), |mut read| {
        change(&mut read.join_server)?;
        Ok(ops::UpdateJoinServer(Box::new(read.join_server), read.updated_at))
    })?;
    out.done(&format!("join server {name} changed"), &reply.json)
}
