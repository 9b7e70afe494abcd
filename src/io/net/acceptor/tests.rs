//! Handshakes and transports, on a listener that uses the `Scrambled` test transport in place of TLS.

use std::net::{Ipv4Addr, SocketAddr};

use bytes::{BufMut, Bytes};
use host::clock::monotonic;
use host::fs::File;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};

use super::*;
use crate::transport::scrambled::{BEGIN, COSTLY, HELLO, scramble};
use crate::{Caller, Chunk, Frame, RequestOutcome, Response};

/// Responds to an empty request with these chunks, and echoes any other request.
struct Files(Vec<Chunk>);

impl Service for Files {
    type Connection = ();

    fn connected(&self, _: PeerInfo) {}

    async fn request(&self, (): &mut (), frame: Frame) -> RequestOutcome {
        let chunks = if frame.bytes.is_empty() {
            self.0.clone()
        } else {
            let mut bytes = (frame.bytes.len() as u32).to_be_bytes().to_vec();
            bytes.put(frame.bytes);
            vec![Chunk::Bytes(bytes.into())]
        };
        RequestOutcome::Ready(Response::Chunks(chunks))
    }
}

struct Server {
    registry: Arc<Registry>,
    address: SocketAddr,
    _accepting: JoinSet<()>,
}

fn serve(limits: Limits, chunks: Vec<Chunk>) -> Server {
    let spec = ListenerSpec {
        name: "SCRAMBLED".to_owned(),
        address: (Ipv4Addr::LOCALHOST, 0).into(),
        tls: None,
        is_protected: false,
    };
    let listener = Listener::bind(spec.address, host::net::SocketOptions::default()).unwrap();
    let address = listener.local_addr().unwrap();
    let acceptor = Acceptor { channel_builder: ChannelBuilder::Scrambled, ..Acceptor::new(&spec, listener) };
    let registry = Registry::new(limits.shared(), None);
    let mut accepting = JoinSet::new();
    accepting.spawn(acceptor.run(Arc::clone(&registry), Arc::new(Files(chunks))));
    Server { registry, address, _accepting: accepting }
}

impl Server {
    async fn client(&self, first_bytes: &[u8]) -> TcpStream {
        let mut client = TcpStream::connect(self.address).await.unwrap();
        client.write_all(first_bytes).await.unwrap();
        client
    }

    /// Connects from the address `127.0.0.HOST`.
    async fn client_at(&self, host: u8, first_bytes: &[u8]) -> TcpStream {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind((Ipv4Addr::new(127, 0, 0, host), 0).into()).unwrap();
        let mut client = socket.connect(self.address).await.unwrap();
        client.write_all(first_bytes).await.unwrap();
        client
    }
}

/// Advances the paused clock in small steps, so that the sockets are polled in between.
async fn pass_ms(ms: u64) {
    for _ in 0..ms / 100 {
        host::task::sleep(Duration::from_millis(100)).await;
    }
}

/// Ends a handshake, and checks that the client is served.
async fn assert_is_served(client: &mut TcpStream) {
    client.write_all(&[HELLO]).await.unwrap();
    send(client, b"hello").await;
    assert_eq!(receive(client, 9).await, b"\0\0\0\x05hello");
}

async fn send(client: &mut TcpStream, request: &[u8]) {
    let mut bytes = [&(request.len() as u32).to_be_bytes(), request].concat();
    scramble(&mut bytes);
    client.write_all(&bytes).await.unwrap();
}

async fn receive(client: &mut TcpStream, len: usize) -> Vec<u8> {
    let mut bytes = vec![0; len];
    client.read_exact(&mut bytes).await.unwrap();
    scramble(&mut bytes);
    bytes
}

async fn is_closed(client: &mut TcpStream) -> bool {
    !matches!(client.read(&mut [0]).await, Ok(1..))
}

#[tokio::test(start_paused = true)]
async fn a_client_in_the_handshake_does_not_count_as_connected_or_delay_others() {
    let start = monotonic();
    let server = serve(Limits { max_connections: 1, ..Limits::default() }, vec![]);
    let mut silent = server.client(&[]).await;
    let mut http_client = server.client(b"GET / HTTP/1.1").await;
    assert!(is_closed(&mut http_client).await);
    let mut honest = server.client(&[HELLO]).await;
    send(&mut honest, b"hello").await;
    assert_eq!(receive(&mut honest, 9).await, b"\0\0\0\x05hello");
    assert_eq!(server.registry.stats().connections, 1);
    assert_eq!(start.elapsed_ms(), 0, "the silent client should not delay the others");
    assert!(is_closed(&mut silent).await);
    assert!((10_000..11_000).contains(&start.elapsed_ms()), "{}", start.elapsed_ms());
    send(&mut honest, b"again").await;
    assert_eq!(receive(&mut honest, 9).await, b"\0\0\0\x05again");
}

#[tokio::test(start_paused = true)]
async fn a_handshake_that_has_begun_outlasts_a_silent_connection() {
    let server = serve(Limits::default(), vec![]);
    let mut slow = server.client(&[BEGIN]).await;
    let mut silent = server.client(&[]).await;
    let mut stalled = server.client(&[BEGIN]).await;
    for _ in 0..200 {
        host::task::sleep(Duration::from_millis(100)).await;
    }
    slow.write_all(&[HELLO]).await.unwrap();
    send(&mut slow, b"hello").await;
    assert_eq!(receive(&mut slow, 9).await, b"\0\0\0\x05hello");
    assert!(is_closed(&mut silent).await);
    assert!(is_closed(&mut stalled).await);
}

#[tokio::test(start_paused = true)]
async fn no_handshake_is_closed_early_unless_another_needs_its_place() {
    let server = serve(Limits { max_handshakes: 2, ..Limits::default() }, vec![]);
    let mut slow = [server.client(&[BEGIN]).await, server.client(&[]).await];
    pass_ms(5_000).await;
    for client in &mut slow {
        assert_is_served(client).await;
    }
}

#[tokio::test(start_paused = true)]
async fn at_the_limit_the_handshake_that_has_waited_longest_gives_way() {
    for first_bytes in [&[BEGIN][..], &[]] {
        let server = serve(Limits { max_handshakes: 2, ..Limits::default() }, vec![]);
        let mut oldest = server.client(first_bytes).await;
        pass_ms(1_000).await;
        let mut newer = server.client(first_bytes).await;
        pass_ms(3_000).await;
        // A byte now and then does not make a handshake younger.
        oldest.write_all(&[BEGIN]).await.unwrap();
        pass_ms(200).await;
        let mut healthy = server.client(&[]).await;
        pass_ms(200).await;
        assert_eq!(oldest.try_read(&mut [0]).ok(), Some(0), "the oldest should be closed");
        assert_is_served(&mut healthy).await;
        assert_is_served(&mut newer).await;
    }
}

#[tokio::test(start_paused = true)]
#[cfg_attr(not(target_os = "linux"), ignore = "needs several loopback addresses")]
async fn the_address_with_the_most_handshakes_gives_way_first() {
    let server = serve(Limits { max_handshakes: 3, ..Limits::default() }, vec![]);
    let mut oldest = server.client_at(2, &[BEGIN]).await;
    pass_ms(500).await;
    let mut first_of_two = server.client_at(3, &[BEGIN]).await;
    pass_ms(500).await;
    let mut second_of_two = server.client_at(3, &[BEGIN]).await;
    pass_ms(3_000).await;
    let mut healthy = server.client_at(4, &[]).await;
    pass_ms(200).await;
    assert_eq!(first_of_two.try_read(&mut [0]).ok(), Some(0));
    for client in [&mut healthy, &mut oldest, &mut second_of_two] {
        assert_is_served(client).await;
    }
    assert!(is_closed(&mut first_of_two).await);
}

#[tokio::test(start_paused = true)]
async fn a_storm_of_healthy_clients_waits_in_the_backlog_and_none_is_cut_off() {
    let server = serve(Limits { max_handshakes: 2, ..Limits::default() }, vec![]);
    let mut clients = Vec::new();
    for _ in 0..6 {
        clients.push(server.client(&[COSTLY, BEGIN]).await);
    }
    for at_once in clients.chunks_mut(3) {
        // Each waits five seconds for a processor, and then one for its client.
        pass_ms(6_000).await;
        assert_eq!(server.registry.handshakes.count_from(&"SCRAMBLED".into(), Ipv4Addr::LOCALHOST.into()), 3);
        for client in at_once.iter_mut() {
            client.write_all(&[HELLO]).await.unwrap();
            send(client, b"hello").await;
        }
        pass_ms(200).await;
    }
    for client in &mut clients {
        assert_eq!(receive(client, 9).await, b"\0\0\0\x05hello");
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_gets_the_descriptor_of_a_handshake_that_is_stuck_on_another_listener() {
    let server = serve(Limits::default(), vec![]);
    let address = (Ipv4Addr::LOCALHOST, 0).into();
    let spec = ListenerSpec { name: "PLAINTEXT".to_owned(), address, tls: None, is_protected: false };
    let mut acceptor = Acceptor::new(&spec, Listener::bind(address, Default::default()).unwrap());
    let mut is_admitted_in_a_shortage = async || {
        let _client = std::net::TcpStream::connect(acceptor.listener.local_addr().unwrap()).unwrap();
        let stream = acceptor.listener.accept().await.unwrap();
        acceptor.accepted(stream, Reserved::ForOwnUse, &server.registry, &Arc::new(Door)).await.is_some()
    };
    let mut stuck = server.client(&[BEGIN]).await;
    pass_ms(3_000).await;
    assert!(is_admitted_in_a_shortage().await);
    assert!(!is_admitted_in_a_shortage().await, "no other handshake is stuck");
    assert!(is_closed(&mut stuck).await);
}

#[tokio::test]
async fn handshakes_count_towards_max_connections_per_ip() {
    let server = serve(Limits { max_connections_per_ip: 2, ..Limits::default() }, vec![]);
    let mut first_bytes = *b"?\0\0\0\x05hello";
    scramble(&mut first_bytes);
    first_bytes[0] = HELLO;
    let mut connected = server.client(&first_bytes).await;
    assert_eq!(receive(&mut connected, 9).await, b"\0\0\0\x05hello");
    let mut slow = server.client(&[]).await;
    assert!(is_closed(&mut server.client(&first_bytes).await).await);
    slow.write_all(&first_bytes).await.unwrap();
    assert_eq!(receive(&mut slow, 9).await, b"\0\0\0\x05hello");
}

#[tokio::test]
async fn file_chunks_arrive_unchanged_without_sendfile() {
    let dir = tempfile::tempdir().unwrap();
    let content: Vec<u8> = (0..3_000_000u32).map(|i| (i / 7) as u8).collect();
    let path = dir.path().join("log");
    File::open_append_rw(&path).unwrap().write_all_at(&content, 0).unwrap();
    let file = Arc::new(File::open_read(&path).unwrap());
    let part = |position, len| Chunk::File { file: Arc::clone(&file), position, len };
    let chunks =
        vec![Chunk::Bytes(Bytes::from_static(b"before")), part(10, 2_500_000), part(5, 100), part(70_000, 65_536)];
    let expected = [b"before", &content[10..2_500_010], &content[5..105], &content[70_000..135_536]].concat();

    let server = serve(Limits::default(), chunks);
    let mut client = server.client(&[HELLO]).await;
    send(&mut client, b"").await;
    assert!(receive(&mut client, 100).await == expected[..100]);
    // Leave the rest of the response unread, and check that another client is still served.
    let mut other = server.client(&[HELLO]).await;
    send(&mut other, &content[..200_000]).await;
    assert!(receive(&mut other, 200_004).await[4..] == content[..200_000]);
    assert!(receive(&mut client, expected.len() - 100).await == expected[100..]);
}

#[tokio::test(start_paused = true)]
async fn connections_above_the_per_ip_rate_are_closed_after_a_delay() {
    let mut rates = quotas::Limits::default();
    rates.set(quotas::EntityPart::Absent, quotas::EntityPart::Default, 1.0);
    let (connection_creation_rate_per_ip, connection_rate_window) = (Arc::new(rates), quotas::Window::new(2, 1));
    let server = serve(Limits { connection_creation_rate_per_ip, connection_rate_window, ..Limits::default() }, vec![]);
    let start = monotonic();
    let mut first = server.client(&[HELLO]).await;
    send(&mut first, b"hello").await;
    assert_eq!(receive(&mut first, 9).await, b"\0\0\0\x05hello");
    let mut second = server.client(&[HELLO]).await;
    assert!(is_closed(&mut second).await);
    assert!((900..1_100).contains(&start.elapsed_ms()), "{}", start.elapsed_ms());
    host::task::sleep(Duration::from_secs(2)).await;
    let mut third = server.client(&[HELLO]).await;
    send(&mut third, b"hello").await;
    assert_eq!(receive(&mut third, 9).await, b"\0\0\0\x05hello");
}

#[tokio::test(start_paused = true)]
async fn a_listener_pauses_when_its_connection_creation_rate_is_exceeded() {
    let max_connection_creation_rate_per_listener = [("SCRAMBLED".to_owned(), 2)].into();
    let connection_rate_window = quotas::Window::new(2, 1);
    let limits = Limits { max_connection_creation_rate_per_listener, connection_rate_window, ..Limits::default() };
    let server = serve(limits, vec![]);
    let start = monotonic();
    for _ in 0..6 {
        let mut client = server.client(&[HELLO]).await;
        send(&mut client, b"hello").await;
        assert_eq!(receive(&mut client, 9).await, b"\0\0\0\x05hello");
    }
    assert!((1_000..3_000).contains(&start.elapsed_ms()), "{}", start.elapsed_ms());
}

/// Takes a connection's first request for its login, and each later one for the name of its caller.
struct Door;

impl Service for Door {
    type Connection = bool;

    fn connected(&self, _: PeerInfo) -> bool {
        false
    }

    fn request_max_bytes(&self, has_logged_in: &bool) -> Option<i32> {
        (!has_logged_in).then_some(100)
    }

    fn callers(&self, _: &str) -> Callers {
        Callers::Mixed
    }

    fn caller(&self, request: &[u8]) -> Caller {
        match request {
            b"peer" => Caller::Peer,
            b"tool" => Caller::Tool,
            _ => Caller::Client,
        }
    }

    async fn request(&self, has_logged_in: &mut bool, _: Frame) -> RequestOutcome {
        *has_logged_in = true;
        RequestOutcome::Ready(Response::Chunks(vec![Chunk::Bytes(Bytes::from_static(b"k"))]))
    }
}

#[tokio::test]
async fn only_a_peer_that_has_logged_in_keeps_a_reserved_descriptor() {
    let address = (Ipv4Addr::LOCALHOST, 0).into();
    let spec = ListenerSpec { name: "SCRAMBLED".to_owned(), address, tls: None, is_protected: false };
    let mut acceptor = Acceptor::new(&spec, Listener::bind(address, Default::default()).unwrap());
    acceptor.channel_builder = ChannelBuilder::Scrambled;
    acceptor.trials = Trials::new(2);
    let registry = Registry::new(Limits::default().shared(), None);
    let mut connect = async |hello: &[u8], requests: &[&str]| {
        let mut client = TcpStream::connect(acceptor.listener.local_addr().unwrap()).await.unwrap();
        let stream = acceptor.listener.accept().await.unwrap();
        assert!(acceptor.accepted(stream, Reserved::ForPeers, &registry, &Arc::new(Door)).await.is_none());
        assert!(registry.stats().connections <= 4);
        client.write_all(hello).await.unwrap();
        for request in requests {
            send(&mut client, request.as_bytes()).await;
            assert_eq!(is_closed(&mut client).await, *request == "client");
        }
        client
    };
    let mut peer = connect(&[HELLO], &["login", "peer"]).await;
    connect(&[HELLO], &["login", "client"]).await;
    let mut others = Vec::new();
    for _ in 0..3 {
        others.push(connect(b"", &[]).await);
        others.push(connect(&[HELLO], &["peer"]).await);
        others.push(connect(&[HELLO], &["login", "tool"]).await);
    }
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(11)).await;
    tokio::time::resume();
    for other in &mut others {
        assert!(is_closed(other).await);
    }
    send(&mut peer, b"anything").await;
    assert!(!is_closed(&mut peer).await);
}
