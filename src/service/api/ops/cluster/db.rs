//! Operations on the copies of tables: where they lie, and how many there are.

pub use backend::SetCopy;
use store::Command;

use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::{ApiResult, endpoint};
use crate::http::schema;
use crate::wire::{self, CopyRequest, CopyType, Empty, ReplicationRequest};

/// Show all tables, and the copy that each member has of them.
#[endpoint(ClusterRead, AlwaysLocal, GET "/api/v1/tables" {
    summary: "All tables, and the copy that each member has.",
})]
async fn get_db_info(cx: RequestContext) -> ApiResult<wire::DbInfo> {
    cx.membership()?.db_info().await
}

#[endpoint(Admin, Write, PUT "/api/v1/tables/{table}/copies/{member}" {
    summary: "Change where a member keeps a table; 409 with the reason if that is refused.",
    body: schema::<CopyRequest>,
    example: r#"{"kind": "disc"}"#,
    parse: |params| {
        let kind = copy_type(&params.whole::<CopyRequest>()?.kind)?;
        Ok(Self { table: params.path("table"), member: params.path("member"), kind })
    },
})]
async fn set_copy(cx: RequestContext, change: SetCopy) -> ApiResult<wire::CopyChange> {
    cx.membership()?.set_copy(change).await
}

/// Reads a kind of copy in Tern's words, in Mnesia's, or as ejabberd's web admin labels it.
fn copy_type(text: &str) -> ApiResult<Option<CopyType>> {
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
#[endpoint(Admin, Write, PUT "/api/v1/tables/replication" {
    summary: "Change on how many members each row of the history lies.",
    body: schema::<ReplicationRequest>,
    example: r#"{"factor": 1}"#,
    parse: |params| Ok(Self(params.whole::<ReplicationRequest>()?.factor)),
})]
async fn set_replication_factor(cx: RequestContext, factor: u8) -> ApiResult<Empty> {
    let checked = cx.state.history_layout().check_factor(factor);
    checked.map_err(|why| ApiError::invalid("factor", why.to_string()))?;
    cx.commit([Command::SetReplicationFactor(factor)]).await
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
