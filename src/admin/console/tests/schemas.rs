//! The pages of the schema registry, and records with its schemas.

use std::net::TcpStream;

use serde_json::json;

use super::users::as_user;
use super::*;

/// Registers, as root, a record with one field.
fn register(registry: &str, subject: &str, field: &str) {
    let fields = json!([{"name": field, "type": "int", "default": 0, "doc": "<script>"}]);
    let body = json!({"schema": json!({"type": "record", "name": "R", "fields": fields}).to_string()}).to_string();
    let (mut stream, mut response) = (TcpStream::connect(registry).unwrap(), String::new());
    let head = format!("Authorization: Basic cm9vdDpzZWNyZXQ=\r\nContent-Length: {}", body.len());
    write!(stream, "POST /subjects/{subject}/versions HTTP/1.0\r\n{head}\r\n\r\n{body}").unwrap();
    stream.read_to_string(&mut response).unwrap();
    assert!(response.contains("200 OK"), "{response}");
}

async fn expect(console: &Console, user: &str, request: Request, status: u16, text: &str) -> String {
    let (found, page) = as_user(console, user, request).await;
    assert!(found == status && page.contains(text) && !page.contains("<script>"), "{found}, {text}: {page}");
    assert!(user == "root" || !page.contains("salary"), "{page}");
    page
}

#[tokio::test(flavor = "multi_thread")]
async fn users_see_and_use_only_the_schemas_of_their_topics() {
    let registry = &*format!("127.0.0.1:{}", test_port::free_port());
    let (_dir, running, mut console) =
        start(&[&SECURED[..], &[("ottla.schema.registry.listener", registry)]].concat()).await;
    let mut root = connect_as(&console, "root").await;
    write(&mut root, "orders", &[("1", "plain")]).await;
    let acl = "acl add --allow-principal User:alice --operation All --topic orders";
    tools::queries::run(root, &Vec::from_iter(acl.split(' ').map(str::to_owned))).await.unwrap();
    for (subject, field) in
        [("orders-value", "old"), ("orders-value", "total"), ("staff", "salary"), (":.c:staff", "salary")]
    {
        register(registry, subject, field);
    }
    let produce =
        |subject, value| form("/produce", &[("topic", "orders"), ("value-subject", subject), ("value", value)]);
    let of_orders = |path| request(path, &[("topic", "orders")], None);
    let schema = |subject| request("/schema", &[("subject", subject)], None);
    expect(&console, "alice", of_orders("/produce"), 200, r#"value="orders-value""#).await;
    expect(&console, "alice", produce("orders-value", r#"{"total": "<script>"}"#), 400, "field total").await;
    expect(&console, "alice", produce("orders-value", r#"{"total": 7}"#), 200, "Written").await;
    expect(&console, "root", produce("staff", "{}"), 200, "Written").await;
    expect(&console, "root", of_orders("/records"), 200, "salary").await;
    expect(&console, "alice", of_orders("/records"), 200, "{&quot;total&quot;:7").await;
    let mut pages = String::new();
    for offset in ["0", "1"] {
        let record = request("/record", &[("topic", "orders"), ("partition", "0"), ("offset", offset)], None);
        pages += &as_user(&console, "alice", record).await.1;
    }
    assert!(pages.contains(">R</span>") && pages.contains("/schema?subject=orders-value&amp;version=2"), "{pages}");
    for client in [None, Some(RegistryClient::at(&format!("http://root:secret@{registry}"), console.timeout))] {
        console.registry = client;
        expect(&console, "root", request("/schemas", &[], None), 200, ":.c:staff").await;
        assert!(
            !expect(&console, "alice", request("/schemas", &[], None), 200, "orders-value").await.contains("staff")
        );
        expect(&console, "alice", schema("orders-value"), 200, "&quot;old&quot;,</del>").await;
        expect(&console, "alice", schema("orders-key"), 404, "not found").await;
        expect(&console, "root", schema("staff"), 200, "salary").await;
        expect(&console, "alice", schema("staff"), 403, "Describe").await;
        expect(&console, "alice", produce("staff", "{}"), 403, "Describe").await;
    }
    running.stop().await.unwrap();
}
