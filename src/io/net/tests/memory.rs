//! Measures the memory of an idle connection. The test has its own binary, so that no other test affects the result.

mod common;

use common::serve;
use net::Limits;

const CONNECTIONS: usize = 2_000;

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "reads /proc")]
async fn idle_connections_are_small() {
    assert!(host::limits::raise_open_files() > 2 * CONNECTIONS as u64 + 50, "the limit on open files is too low");
    let setup = serve(Limits::default());
    assert!(setup.client().await.echo(b"warm").await);
    let mut clients = Vec::with_capacity(CONNECTIONS);
    let before = resident_bytes();
    for _ in 0..CONNECTIONS {
        let mut client = setup.client().await;
        assert!(client.echo(&[7; 3_000]).await);
        clients.push(client);
    }
    let average = (resident_bytes() - before) / CONNECTIONS;
    // The 10 KiB limit covers both ends of a connection, because the clients run in this process too.
    assert!(average < 10 << 10, "an idle connection should use less than 10 KiB, but uses {average} bytes");
    assert_eq!(setup.server.stats().request_bytes, 0);
}

fn resident_bytes() -> usize {
    let status = host::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|line| line.starts_with("VmRSS:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<usize>().unwrap() << 10
}
