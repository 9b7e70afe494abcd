//! The SCRAM users.

use maud::html;
use model::acl::AclOperation;
use serde_json::Value;

use crate::failure::Failure;
use crate::layout::table::{self, Table};
use crate::layout::{self, View, format, link};
use crate::visit::Visit;

pub async fn list(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let report = visit.query(&["user", "list"]).await?;
    let mut users: Vec<&Value> = report.json()["users"].as_array().into_iter().flatten().collect();
    let filter = table::filter(visit.request, "name", &mut users, |user| text(user, "name").to_owned());
    let may_alter = visit.may(AclOperation::Alter);
    let links = |user: &&Value| {
        let name = text(user, "name");
        html! {
            span.links {
                a href=(link("/access", &[("of", &format!("User:{name}"))])) { "ACLs" }
                @if may_alter {
                    a href=(link("/set-user", &[("user", name)])) { "Password…" }
                    @let credential = [("user", name), ("mechanism", text(user, "mechanism"))];
                    a href=(link("/delete-user", &credential)) aria-label={ "Delete " (name) } { "Delete…" }
                }
            }
        }
    };
    let table = Table::<&Value>::new("No SCRAM users found.")
        .text("User", |user| html! { span.name { (text(user, "name")) } })
        .by_text(|user| text(user, "name"))
        .text("Mechanism", |user| html! { span.tag { (text(user, "mechanism")) } })
        .wide()
        .number("Iterations", |user| user["iterations"].as_i64(), format::number)
        .wide()
        .right("", links)
        .paged(visit.request, users);
    let content = html! {
        (layout::card_with("SCRAM users", filter, table))
        p.caption { "Users of PLAIN, certificates, OAuth and Kerberos are managed outside of the cluster." }
    };
    let actions = html! { @if may_alter { a.button.primary href="/set-user" { "Add a user" } } };
    Ok(View { actions, ..View::new("Users", "Users", content) })
}

fn text<'a>(user: &'a Value, field: &str) -> &'a str {
    user[field].as_str().unwrap_or_default()
}
