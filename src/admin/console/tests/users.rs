//! Logins, and what users with few permissions get.

use super::*;

pub async fn as_user(console: &Console, user: &str, request: Request) -> (StatusCode, String) {
    let credentials = Some(Credentials { user: user.to_owned(), password: "secret".to_owned() });
    get(console, Request { credentials, ..request }).await
}

fn header<'a>(page: &'a Page, name: &str) -> &'a str {
    page.headers.iter().find(|(it, _)| *it == name).map_or("", |(_, value)| value)
}

#[tokio::test(flavor = "multi_thread")]
async fn users_log_in_with_basic_authentication_or_with_the_form() {
    let (_dir, running, console) = start(&SECURED).await;
    assert_eq!(get(&console, request("/topics", &[], None)).await.0, StatusCode::UNAUTHORIZED);
    assert_eq!(get(&console, request("/topics", &[], Some("wrong"))).await.0, StatusCode::UNAUTHORIZED);
    assert_eq!(get(&console, request("/topics", &[], Some("secret"))).await.0, StatusCode::OK);

    let log_in = async |password, next| {
        console.page(form("/login", &[("user", "alice"), ("password", password), ("next", next)])).await.unwrap()
    };
    let refused = log_in("wrong", "/").await;
    assert_eq!((refused.status, header(&refused, "set-cookie")), (StatusCode::UNAUTHORIZED, ""));
    for foreign in ["//example.com", "/\\example.com", "/\t/example.com", "https://example.com"] {
        assert_eq!(header(&log_in("secret", foreign).await, "location"), "/");
    }
    let accepted = log_in("secret", "/groups?name=a").await;
    assert_eq!(header(&accepted, "location"), "/groups?name=a");
    let (cookie, attributes) = header(&accepted, "set-cookie").split_once(';').unwrap();
    assert!(attributes.contains("HttpOnly") && attributes.contains("SameSite=Lax"), "{attributes}");
    let with_cookie = |request| Request { cookies: web::Cookies(format!("other=1; {cookie}")), ..request };
    get(&console, with_cookie(request("/logout", &[], None))).await;
    let (status, page) = get(&console, with_cookie(request("/topics", &[], None))).await;
    assert!(status == StatusCode::OK && page.contains("<strong>alice</strong>"), "a link should not log out: {page}");
    get(&console, with_cookie(form("/logout", &[]))).await;
    assert_eq!(get(&console, with_cookie(request("/topics", &[], None))).await.0, StatusCode::UNAUTHORIZED);
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_gets_its_own_pages_and_can_change_nothing_else() {
    let (_dir, running, console) = start(&SECURED).await;
    let mut cluster = connect_as(&console, "root").await;
    write(&mut cluster, "orders", &[("1", "first")]).await;
    write(&mut cluster, "payroll", &[("1", "first")]).await;
    let acl = [("principal", "User:alice"), ("operation", "Read"), ("resource", "topic:orders")];
    assert_eq!(as_user(&console, "root", form("/allow", &acl)).await.0, StatusCode::OK);

    let topic = [("topic", "orders"), ("name", "orders"), ("type", "topic"), ("partition", "0"), ("offset", "0")];
    for path in ["/", "/topics", "/topic", "/records", "/tail", "/groups", "/transactions", "/replication", "/changes"]
    {
        let (status, page) = as_user(&console, "alice", request(path, &topic, None)).await;
        assert!(status == StatusCode::OK && !page.contains("payroll"), "{path}: {status} {page}");
    }
    let (_, page) = as_user(&console, "alice", request("/topic", &topic, None)).await;
    assert!(
        page.contains("/records?topic=orders") && !page.contains("/produce") && !page.contains("/delete"),
        "{page}"
    );
    let (status, page) = as_user(&console, "alice", request("/topic", &[("name", "payroll")], None)).await;
    assert!(status == StatusCode::FORBIDDEN && page.contains("Your ACLs do not allow this"), "{page}");
    let reads = ["/configs", "/access", "/users", "/quotas", "/clients", "/controllers", "/balance"];
    let changes = ["/produce", "/resend", "/empty-topic", "/delete-topic", "/balance"];
    for refused in
        reads.map(|path| request(path, &topic, None)).into_iter().chain(changes.map(|path| form(path, &topic)))
    {
        let (status, page) = as_user(&console, "alice", refused.clone()).await;
        assert_eq!(status, StatusCode::FORBIDDEN, "{}: {page}", refused.path);
    }
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn secrets_are_sent_by_post_and_are_not_shown() {
    let (_dir, running, console) = start(&[]).await;
    let key = "listener.name.plaintext.ssl.key.password";
    let config = [("type", "broker"), ("name", "1"), ("key", key), ("value", "hunter2")];
    for (path, fields) in [("/configure", &config[..]), ("/set-user", &[("user", "bob"), ("password", "hunter2")])] {
        let (_, page) = get(&console, request(path, fields, None)).await;
        assert!(page.contains(&format!("method=\"post\" action=\"{path}\"")) && !page.contains("hunter2"), "{page}");
        let page = send(&console, path, &[fields, &[("preview", "on")]].concat()).await;
        assert!(page.contains("What would happen") && page.contains("=SECRET"), "{page}");
        assert_eq!(page.matches("hunter2").count(), 1, "only the password field should have it: {page}");
    }
    assert!(!get(&console, request("/users", &[], None)).await.1.contains("bob"), "a preview should change nothing");
    assert!(!send(&console, "/set-user", &[("user", "bob"), ("password", "hunter2")]).await.contains("hunter2"));
    assert!(get(&console, request("/users", &[], None)).await.1.contains("bob"));
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_password_replaces_the_credentials_of_both_mechanisms() {
    let (_dir, running, console) = start(&[]).await;
    let old = ["user", "set", "bob", "--password=old", "--mechanism=SCRAM-SHA-256", "--iterations=5000"];
    tools::queries::run(connect(&console).await, &old.map(str::to_owned)).await.unwrap();
    let (_, page) = get(&console, request("/users", &[], None)).await;
    assert!(page.contains(r#"href="/set-user?user=bob""#), "the link should name no mechanism: {page}");
    send(&console, "/set-user", &[("user", "bob"), ("mechanism", ""), ("password", "new")]).await;
    let users = tools::queries::run(connect(&console).await, &["user", "list"].map(str::to_owned)).await.unwrap();
    let iterations =
        Vec::from_iter(users.json()["users"].as_array().unwrap().iter().map(|it| it["iterations"].as_i64()));
    assert_eq!(iterations, [Some(4_096); 2]);
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn offered_commands_log_in_with_the_file_on_their_page() {
    let (dir, running, console) = start(&SECURED).await;
    write(&mut connect_as(&console, "root").await, "orders", &[("1", "first")]).await;
    for path in ["/delete-topic", "/export", "/clients"] {
        let (_, page) = as_user(&console, "root", request(path, &[("topic", "orders")], None)).await;
        assert!(page.contains("--command-config</kbd> <kbd>client.properties") && !page.contains("secret"), "{page}");
        let shown = page.split("client.properties</summary><pre>").nth(1).unwrap().split('<').next().unwrap();
        let file = dir.path().join("client.properties");
        std::fs::write(&file, shown.replace("&quot;", "\"").replace("YOUR_PASSWORD", "secret")).unwrap();
        let bootstrap_server = vec![console.listener.address.clone()];
        let options = tools::queries::Options { bootstrap_server, command_config: Some(file), ..Default::default() };
        tools::queries::topic_outline(&mut tools::queries::connect(&options).await.unwrap(), "orders").await.unwrap();
    }
    running.stop().await.unwrap();
}
