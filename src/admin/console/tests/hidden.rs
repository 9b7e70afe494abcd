//! What a login may not see is not reported as absent.

use super::*;

async fn run(console: &Console, user: &str, line: &str) -> Result<tools::queries::Report, ToolError> {
    tools::queries::run(connect_as(console, user).await, &Vec::from_iter(line.split(' ').map(String::from))).await
}

/// Opens a page as alice until it has this text.
async fn page_with(console: &Console, path: &str, text: &str) -> String {
    let started = host::clock::monotonic();
    loop {
        let (_, page) = get(console, request(path, &[], Some("secret"))).await;
        if page.contains(text) {
            return page;
        }
        assert!(started.elapsed_ms() < 30_000, "{path} lacks {text}: {page}");
        host::task::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn hidden_topics_and_transactions_prevent_an_all_clear() {
    let settings = [&SECURED[..], &[("transaction.state.log.num.partitions", "1")]].concat();
    let (_dir, running, console) = start(&settings).await;
    begin_transaction(&mut connect_as(&console, "root").await).await;
    let allow = async |what: &str| {
        run(&console, "root", &format!("acl add --allow-principal User:alice {what}")).await.unwrap();
    };
    allow("--cluster --operation Describe").await;
    let page = page_with(&console, "/", "2 topics that this login may not describe").await;
    assert!(page.contains("Not everything could be checked") && !page.contains("All is well"), "{page}");
    assert!(page.contains("href=\"/users\"") && !page.contains("href=\"/quotas\""), "{page}");
    page_with(&console, "/quotas", "needs DescribeConfigs on the cluster").await;
    for line in ["broker drain 1", "cluster balance --dry-run"] {
        let error = run(&console, "alice", line).await.unwrap_err().to_string();
        assert!(error.contains("broker 1 has 2 topics that this login may not describe"), "{line}: {error}");
    }
    let health = run(&console, "alice", "cluster health").await.unwrap();
    assert!(health.exit_code() == 1 && health.json()["is_healthy"] == false, "{health:?}");
    let list = run(&console, "alice", "broker list").await.unwrap();
    assert!(list.exit_code() == 0 && list.json()["brokers"][0]["replicas"] == 2, "{list:?}");

    allow("--topic orders --operation Describe").await;
    let page = page_with(&console, "/transactions", "could not be checked: orders-0").await;
    assert!(page.contains("needs Read on the topic") && !page.contains("No open transaction"), "{page}");
    running.stop().await.unwrap();
}
