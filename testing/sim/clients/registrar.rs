//! Registers, reads and deletes schemas, each request on a drawn broker.

use std::collections::BTreeMap;

use kafka_protocol::messages::DescribeClusterRequest;
use kafka_protocol::protocol::Request;
use serde_json::{Value, json};
use wire::own_fields::{self, RegistryAnswer, RegistryCall};

use super::session::To;
use super::{Client, Phase};
use crate::dice::Draw;
use crate::rare::Rare;

/// The subject for which each id was acknowledged. A subject has one schema, which no other has.
pub type Ids = BTreeMap<i64, String>;

fn schema_of(subject: &str) -> String {
    format!(r#"{{"type":"fixed","name":"{subject}","size":1}}"#)
}

pub async fn run(mut client: Client) {
    let (mut kept, mut round) = (Ids::new(), 0);
    while client.phase() != Phase::Ending {
        round += 1;
        let subject = format!("{}_{round}", client.name);
        let body = json!({"schema": schema_of(&subject)}).to_string();
        let answer = call(&mut client, "POST", format!("/subjects/{subject}/versions"), body).await;
        let Some(id) = answer["id"].as_i64() else { return client.violate("a schema is refused", answer.to_string()) };
        client.tell(format_args!("has registered {subject} as {id} in _schemas-0"));
        if let Some(other) = client.all.schema_ids.lock().insert(id, subject.clone()) {
            client.violate("a schema id is given twice", format!("{id} to {other} and to {subject}"));
        }
        check(&mut client, id, &subject).await;
        if client.dice.one_in(3) {
            for query in ["", "?permanent=true"] {
                call(&mut client, "DELETE", format!("/subjects/{subject}{query}"), String::new()).await;
            }
            client.all.journal.count(Rare::SchemaDeleted);
        } else {
            kept.insert(id, subject);
        }
        client.got_on();
        client.pause(3_000).await;
    }
    for (id, subject) in kept {
        check(&mut client, id, &subject).await;
    }
}

async fn check(client: &mut Client, id: i64, subject: &str) {
    let answer = call(client, "GET", format!("/schemas/ids/{id}"), String::new()).await;
    if answer["schema"] != schema_of(subject) {
        client.violate("an acknowledged schema is not served", format!("{id} of {subject}: {answer}"));
    }
}

/// Repeats a request until the registry is available.
async fn call(client: &mut Client, method: &str, target: String, body: String) -> Value {
    let call = RegistryCall { method: method.to_owned(), target, body: body.into(), ..RegistryCall::default() };
    let request = DescribeClusterRequest::default().with_unknown_tagged_fields(own_fields::with(&call));
    loop {
        let node = client.route(&To::AnyBroker).await.node;
        let response = client.ask(node, 1, &request).await;
        match response.and_then(|it| own_fields::get::<RegistryAnswer>(&it.unknown_tagged_fields)) {
            Some(answer) if answer.status < 500 => {
                client.succeeded();
                client.was_served();
                return serde_json::from_slice(&answer.body).expect("the registry answers in JSON");
            }
            Some(answer) => client.tell(format_args!("{}", String::from_utf8_lossy(&answer.body))),
            None => {}
        }
        client.back_off(&To::AnyBroker, DescribeClusterRequest::KEY, node, None).await;
    }
}
