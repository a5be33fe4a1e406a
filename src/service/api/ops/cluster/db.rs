//! Operations on the copies of tables: where they lie, and how many there are.

pub use backend::SetCopy;
use store::{Command, Feature};

use crate::ApiError;
use crate::context::{RequestContext, unfinished_upgrade};
use crate::endpoint::{Access, Endpoint, Handled, Kind};
use crate::http::{Binding, get, put, schema};
use crate::wire::{self, CopyRequest, CopyType, Empty, ReplicationRequest};

/// Show all tables, and the copy that each member has of them.
#[derive(Clone, Debug)]
pub struct GetDbInfo;

impl Endpoint for GetDbInfo {
    type Response = wire::DbInfo;
    const KIND: Kind = Kind::AlwaysLocal;
    const ACCESS: Access = Access::ClusterRead;

    fn routes() -> Vec<Binding<Self>> {
        vec![get("/api/v1/tables", "All tables, and the copy that each member has.", |_| Ok(Self))]
    }

    async fn handle(cx: RequestContext, _: Self) -> Handled<Self> {
        cx.membership()?.db_info().await
    }
}

impl Endpoint for SetCopy {
    type Response = wire::CopyChange;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::Admin;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            put(
                "/api/v1/tables/{table}/copies/{member}",
                "Change where a member keeps a table; 409 with the reason if that is refused.",
                schema::<CopyRequest>,
                |p| {
                    let kind = copy_type(&p.whole::<CopyRequest>()?.kind)?;
                    Ok(Self { table: p.path("table"), member: p.path("member"), kind })
                },
            )
            .example(r#"{"kind": "disc"}"#),
        ]
    }

    async fn handle(cx: RequestContext, change: Self) -> Handled<Self> {
        if !cx.state.supports(Feature::History) {
            return Err(unfinished_upgrade());
        }
        cx.membership()?.set_copy(change).await
    }
}

/// Reads a kind of copy in Tern's words, in Mnesia's, or as ejabberd's web admin labels it.
fn copy_type(text: &str) -> Result<Option<CopyType>, ApiError> {
    let name = text.trim().to_lowercase().replace(['-', ' '], "_").replace("disk", "disc");
    let stem = name.strip_suffix("_copies").or_else(|| name.strip_suffix("_copy"));
    Ok(Some(match stem.unwrap_or(&name) {
        "ram" => CopyType::Ram,
        "disc" | "ram_and_disc" => CopyType::Disc,
        "disc_only" => CopyType::DiscOnly,
        "none" | "remote" => CopyType::None,
        "default" => return Ok(None),
        _ => {
            let why = "one of ram, disc, disc_only, none and default is needed";
            return Err(ApiError::invalid("kind", why));
        }
    }))
}

/// Change on how many members each row of the history lies.
#[derive(Clone, Debug)]
pub struct SetReplicationFactor(pub u8);

impl Endpoint for SetReplicationFactor {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::Admin;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            put(
                "/api/v1/tables/replication",
                "Change on how many members each row of the history lies.",
                schema::<ReplicationRequest>,
                |p| Ok(Self(p.whole::<ReplicationRequest>()?.factor)),
            )
            .example(r#"{"factor": 1}"#),
        ]
    }

    async fn handle(cx: RequestContext, Self(factor): Self) -> Handled<Self> {
        if !cx.state.supports(Feature::History) {
            return Err(unfinished_upgrade());
        }
        let checked = cx.state.history_layout().check_factor(factor);
        checked.map_err(|why| ApiError::invalid("factor", why.to_string()))?;
        cx.commit([Command::SetReplicationFactor(factor)]).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_is_read_in_the_words_of_tern_mnesia_and_ejabberd() {
        for (kind, texts) in [
            (CopyType::Ram, ["ram", "ram_copies", "RAM copy"]),
            (CopyType::Disc, ["disk", "disc_copies", "RAM and disc copy"]),
            (CopyType::DiscOnly, ["disc-only", "disc_only_copies", "Disc only copy"]),
            (CopyType::None, ["none", "remote", "Remote copy"]),
        ] {
            assert_eq!(texts.map(|text| copy_type(text).unwrap()), [Some(kind); 3]);
        }
        assert_eq!(copy_type("default"), Ok(None));
        assert!(["", "copies", "tape"].iter().all(|text| copy_type(text).is_err()));
    }
}
