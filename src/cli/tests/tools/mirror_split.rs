//! A mirror whose broker at the source is cut off from its controller, and goes on answering.

use std::sync::Arc;

use host::task::JoinSet;
use tokio::net::{TcpListener, TcpStream};

use super::moves::add_broker;
use super::shell::Shell;
use super::test_port::free_port;

/// Forwards connections until the result is dropped.
fn forward(listener: &Arc<TcpListener>, to: &str) -> JoinSet<()> {
    let (listener, to, mut proxy) = (listener.clone(), to.to_owned(), JoinSet::new());
    proxy.spawn(async move {
        let mut links = JoinSet::new();
        loop {
            let (mut from, to) = (listener.accept().await.unwrap().0, to.clone());
            links.spawn(
                async move { tokio::io::copy_bidirectional(&mut from, &mut TcpStream::connect(to).await?).await },
            );
        }
    });
    proxy
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promoted_copy_has_the_records_of_the_leader_that_replaced_a_cut_off_one() {
    let listener = Arc::new(TcpListener::bind("127.0.0.1:0").await.unwrap());
    let [first, controller, proxied] =
        [free_port(), free_port(), listener.local_addr().unwrap().port()].map(|port| format!("127.0.0.1:{port}"));
    let (proxy, dir) = (forward(&listener, &controller), tempfile::tempdir().unwrap());
    let source = Shell::start(&[
        ("listeners", &format!("PLAINTEXT://{first},CONTROLLER://{controller}")),
        ("advertised.listeners", &format!("PLAINTEXT://{first},CONTROLLER://{proxied}")),
        ("controller.quorum.bootstrap.servers", &controller),
    ])
    .await;
    let (second, here) = (add_broker(&source, &proxied, dir.path(), 2).await, Shell::start(&[]).await);
    let (cut_off, records) = (second.addresses()[0], "ottla consume t --from earliest --until latest | sort");
    // Each broker leads one partition.
    source.until("ottla topic create t -p 2 --replication-factor 2 --config min.insync.replicas=1", |_| true);
    let write = |value: &str| source.ok(&format!("for p in 0 1; do echo {value} | ottla produce t -p $p; done"));
    write("a");
    here.ok(&format!("ottla mirror create m --from {cut_off} --refresh 100ms"));
    here.until(records, |copy| copy == "a\na\n");

    drop(proxy);
    source.until("ottla broker list", |it| it.contains("fenced"));
    write("b");
    assert_eq!(source.ok(&format!("KAFKA_BOOTSTRAP_SERVERS={cut_off} {records}")), "a\na\nb\n");
    here.ok("ottla mirror promote m --max-wait 1m");
    assert_eq!(here.ok(records), "a\na\nb\nb\n");
}
