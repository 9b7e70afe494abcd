use std::io::{self, ErrorKind, IoSlice};
use std::net::{Ipv4Addr, SocketAddr};

use bytes::BytesMut;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;
use crate::fs::{self, File};
use crate::net::{self, BoundSocket, Listener, ReadHalf, SocketOptions, Stream, WriteHalf};

const PORT: u16 = 7;

/// A client, and a server that sends back what it receives.
struct Echo {
    world: World,
    client: Machine,
    server: Machine,
    /// The number of bytes that the server has read.
    heard: Arc<AtomicU64>,
}

type Connection = Arc<tokio::sync::Mutex<(ReadHalf, WriteHalf)>>;

async fn connect() -> io::Result<Stream> {
    Stream::connect(net::resolve("server", PORT).await?[0], SocketOptions::default()).await
}

async fn echo(stream: Stream, heard: Arc<AtomicU64>) -> io::Result<()> {
    let (mut stream, mut buffer) = (stream.into_io(), [0; 1_000]);
    while let len @ 1.. = stream.read(&mut buffer).await? {
        heard.fetch_add(len as u64, Relaxed);
        stream.write_all(&buffer[..len]).await?;
    }
    Ok(())
}

impl Echo {
    fn new(seed: u64) -> Self {
        let world = World::new(seed);
        let (client, server) = (world.add_machine("client"), world.add_machine("server"));
        let echo = Self { world, client, server, heard: Arc::default() };
        echo.start_server();
        echo
    }

    fn start_server(&self) {
        let heard = self.heard.clone();
        self.server.start(async move {
            let listener = Listener::bind((Ipv4Addr::UNSPECIFIED, PORT).into(), SocketOptions::default()).unwrap();
            loop {
                task::spawn(echo(listener.accept().await.unwrap(), heard.clone()));
            }
        });
        self.world.run_for(SECOND);
    }

    /// Returns `None` if nothing happens for a minute.
    fn connect(&self) -> Option<Result<Connection, ErrorKind>> {
        let stream = self.world.run(&self.client, MINUTE, connect())?;
        Some(stream.map(|stream| Arc::new(stream.split().into())).map_err(|error| error.kind()))
    }

    /// Sends a byte if asked to, and returns the result of the next read; `None` if nothing happens for a minute.
    fn read(&self, connection: &Connection, sends: bool) -> Option<Result<usize, ErrorKind>> {
        let connection = connection.clone();
        let result = self.world.run(&self.client, MINUTE, async move {
            let (read, write) = &mut *connection.lock().await;
            if sends {
                write.try_write(b"x")?;
            }
            read.read(&mut BytesMut::new()).await
        });
        Some(result?.map_err(|error| error.kind()))
    }

    fn connected() -> (Self, Connection) {
        let echo = Self::new(1);
        let connection = echo.connect().unwrap().unwrap();
        assert_eq!(echo.read(&connection, true), Some(Ok(1)));
        (echo, connection)
    }
}

#[test]
fn bytes_arrive_in_order_through_small_windows_and_split_writes() {
    let content: Vec<u8> = (0..20_000u32).map(|at| (at / 7) as u8).collect();
    let transfer = |seed| {
        let Echo { world, client, server, .. } = Echo::new(seed);
        let timing = Timing { network: Delay::up_to(50), split_writes: 0.5, window_bytes: 700, ..Timing::default() };
        [&client, &server].into_iter().for_each(|machine| machine.set_timing(timing));
        client.inspect(|| fs::replace("/file", &content)).unwrap();
        let echoed = world.run(&client, MINUTE, async {
            let (mut read, write) = connect().await.unwrap().split();
            task::spawn(async move {
                let (file, mut at) = (File::open_read("/file").unwrap(), 0);
                while let Some(sent @ 1..) = write.send_file(&file, at, 5_000).await.unwrap() {
                    at += sent;
                }
            });
            let mut echoed = BytesMut::new();
            while read.read(&mut echoed).await.unwrap() > 0 {}
            echoed
        });
        assert!(echoed.unwrap() == content, "seed {seed}");
        world.trace_hash()
    };
    assert_eq!(transfer(1), transfer(1));
    assert_ne!(transfer(1), transfer(2));
}

#[test]
fn a_killed_process_closes_its_connections_and_refuses_new_ones() {
    let (echo, connection) = Echo::connected();
    echo.server.kill();
    assert_eq!(echo.read(&connection, false), Some(Ok(0)));
    assert_eq!(echo.connect().unwrap().err(), Some(ErrorKind::ConnectionRefused));
    echo.start_server();
    assert!(echo.connect().unwrap().is_ok());
}

#[test]
fn a_paused_process_gets_connections_and_bytes_until_the_window_is_full() {
    let (echo, old) = Echo::connected();
    echo.server.pause();
    let new = echo.connect().unwrap().unwrap();
    assert_eq!(echo.read(&new, true), None);
    let flooding = async move {
        loop {
            old.lock().await.1.write_vectored(&[IoSlice::new(&[0; 50_000])], false).await.unwrap();
        }
    };
    assert_eq!(echo.world.run::<()>(&echo.client, MINUTE, flooding), None);
    assert!(echo.world.panics().is_empty());
    echo.server.resume();
    assert_eq!(echo.read(&new, false), Some(Ok(1)));
}

#[test]
fn a_machine_without_power_is_silent_and_resets_old_connections_once_it_is_back() {
    let (echo, connection) = Echo::connected();
    echo.server.power_off();
    assert_eq!(echo.read(&connection, true), None);
    assert!(echo.connect().is_none());
    echo.start_server();
    assert_eq!(echo.read(&connection, false), Some(Err(ErrorKind::ConnectionReset)));
}

#[test]
fn a_cut_holds_back_one_direction_and_its_bytes_arrive_late() {
    let (echo, connection) = Echo::connected();
    echo.server.cut_to(&echo.client);
    assert_eq!((echo.read(&connection, true), echo.heard.load(Relaxed)), (None, 2));
    assert!(echo.connect().is_none());
    echo.server.heal_to(&echo.client);
    assert_eq!(echo.read(&connection, false), Some(Ok(1)));

    echo.client.cut_to(&echo.server);
    assert_eq!(echo.read(&connection, true), None);
    echo.client.kill();
    echo.world.run_for(MINUTE);
    assert_eq!(echo.heard.load(Relaxed), 2);
    echo.world.heal();
    echo.world.run_for(MINUTE);
    assert_eq!(echo.heard.load(Relaxed), 3, "a request should arrive even after its sender has died");
}

#[test]
fn a_new_connection_overtakes_one_that_is_held() {
    let (echo, old) = Echo::connected();
    echo.client.hold_connections(&echo.server, PORT, 90 * SECOND);
    assert_eq!(echo.read(&old, true), None);
    assert_eq!(echo.read(&echo.connect().unwrap().unwrap(), true), Some(Ok(1)));
    assert_eq!(echo.heard.load(Relaxed), 2);
    assert_eq!((echo.read(&old, false), echo.heard.load(Relaxed)), (Some(Ok(1)), 3));
}

#[test]
fn a_reset_loses_the_bytes_on_their_way() {
    let (echo, connection) = Echo::connected();
    echo.client.cut_to(&echo.server);
    assert_eq!(echo.read(&connection, true), None);
    echo.server.reset_connections(&echo.client);
    echo.world.heal();
    echo.world.run_for(MINUTE);
    assert_eq!((echo.read(&connection, false), echo.heard.load(Relaxed)), (Some(Err(ErrorKind::ConnectionReset)), 1));
}

#[test]
fn ports_and_loopback_belong_to_one_machine() {
    let Echo { world, client, server, .. } = Echo::new(1);
    let foreign = SocketAddr::new(server.ip(), 8);
    let binding = async move {
        let (own, options) = (SocketAddr::from((Ipv4Addr::LOCALHOST, PORT)), SocketOptions::default());
        let bound = BoundSocket::bind(own, options).unwrap();
        assert_eq!(BoundSocket::bind(own, options).unwrap_err().kind(), ErrorKind::AddrInUse);
        assert_eq!(BoundSocket::bind(foreign, options).unwrap_err().kind(), ErrorKind::AddrNotAvailable);
        assert_eq!(Stream::connect(own, options).await.unwrap_err().kind(), ErrorKind::ConnectionRefused);
        let listener = bound.listen().unwrap();
        let stream = Stream::connect(own, options).await.unwrap();
        assert_eq!(listener.accept().await.unwrap().peer_addr(), stream.local_addr().unwrap());
        assert_eq!(net::resolve("nobody", PORT).await.unwrap_err().kind(), ErrorKind::NotFound);
    };
    assert_eq!(world.run(&client, MINUTE, binding), Some(()));
}
