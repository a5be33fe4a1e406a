//! Operations on the list of a user's logins.

use reports::audit::channel_name;
use store::access::AccessCommand;
use store::{Command, Id};

use crate::context::{RequestContext, counted, missing};
use crate::endpoint::{ApiResult, endpoint};
use crate::login::login_id;
use crate::wire::{self, Empty, List};

/// List the logins of a user, by id or login name.
#[endpoint(PerObject, Read, GET "/api/v1/users/{id}/logins" {
    summary: "The last 64 logins of a user that have not ended, newest first.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn list_logins(cx: RequestContext, user: String) -> ApiResult<List<wire::LoginItem>> {
    let current = cx.caller.login.map(|(hash, _)| login_id(&hash));
    let all = cx.state.logins_of(cx.user_to_see(&user)?.id);
    let item = |(id, login): (Id, &store::access::Login)| wire::LoginItem {
        id: id.to_string(),
        began_at: Some(login.began_at),
        expires_at: Some(login.ends),
        address: login.address.clone(),
        channel: channel_name(login.channel).to_owned(),
        is_current: Some(id) == current,
    };
    let mut result: Vec<_> = all.filter(|(_, login)| login.ends > cx.now.wall).map(item).collect();
    result.sort_by_key(|one| core::cmp::Reverse(one.began_at));
    Ok(List { total_count: counted(result.len()), result })
}

/// End one login of a user, by its id. Without an id, all of them end, also those that are not
/// listed.
#[endpoint(PerObject, Write, DELETE "/api/v1/users/{id}/logins" {
    summary: "End all logins of a user.",
    parse: |params| Ok(Self(params.path("id"), None)),
}, DELETE "/api/v1/users/{id}/logins/{loginId}" {
    summary: "End one of them.",
    parse: |params| Ok(Self(params.path("id"), Some(params.path("loginId")))),
})]
async fn end_logins(cx: RequestContext, user: String, login: Option<String>) -> ApiResult<Empty> {
    let user_id = cx.user_to_change(&user)?.id;
    let Some(text) = login else {
        return cx.commit([AccessCommand::EndLogins(user_id).into()]).await;
    };
    let found = cx.state.logins_of(user_id).find(|(id, _)| text.parse() == Ok(*id));
    let (login, listed) = found.ok_or_else(|| missing("login", &text))?;
    cx.commit([Command::LogOut { user_id, login, ends: listed.ends }]).await
}
