//! Tests that request frames are read whole, and that responses are sent in request order.
//!
//! An echoed response starts with the request's type byte: `e` for `ECHO`, `z` for `LAST`.

use std::io::{Read, Write};
use std::sync::Arc;
use std::time::Duration;

use crate::common::*;
use host::fs::File;
use net::{Chunk, Limits};

#[tokio::test]
async fn frames_may_arrive_byte_by_byte_or_many_at_once() {
    let setup = serve(Limits::default());
    let mut client = setup.client().await;
    for byte in request(ECHO, b"byte by byte") {
        client.raw(&[byte]).await;
        tokio::task::yield_now().await;
    }
    assert_eq!(client.response().await.unwrap(), "ebyte by byte");

    let many: Vec<u8> = (0..500u32).flat_map(|i| request(ECHO, &vec![i as u8; i as usize * 3])).collect();
    client.raw(&many).await;
    for i in 0..500u32 {
        let got = client.response().await.unwrap();
        assert!(got.len() == 1 + i as usize * 3 && got[1..].iter().all(|b| *b == i as u8));
    }
    client.raw(&[0, 0, 0, 0]).await;
    assert_eq!(client.response().await.unwrap(), "", "an empty frame should be passed to the service");
}

#[tokio::test]
async fn frames_with_sizes_around_buffer_boundaries_arrive_complete() {
    let setup = serve(Limits::default());
    let mut client = setup.client().await;
    let boundaries = [4 << 10, 16 << 10, 64 << 10, 128 << 10, 1 << 20, 4 << 20, 9 << 20];
    for size in
        boundaries.into_iter().flat_map(|boundary| [boundary - 6, boundary - 5, boundary - 1, boundary, boundary + 1])
    {
        let content: Vec<u8> = (0..size).map(|i| (i ^ i >> 8 ^ i >> 16) as u8).collect();
        let frames = [request(ECHO, &content), request(ECHO, b"and a small one")].concat();
        let (mut read, mut write) = client.0.split();
        let reading = async {
            let mut got = vec![0; frames.len()];
            tokio::io::AsyncReadExt::read_exact(&mut read, &mut got).await.unwrap();
            got
        };
        let (got, sent) = tokio::join!(reading, tokio::io::AsyncWriteExt::write_all(&mut write, &frames));
        sent.unwrap();
        assert!(got == frames, "a payload of {size} bytes should be echoed unchanged");
    }
    setup.until(|stats| stats.request_bytes == 0 && stats.response_bytes == 0).await;
}

#[tokio::test]
async fn responses_keep_the_order_of_requests() {
    let setup = serve(Limits::default());
    let mut client = setup.client().await;
    client.send(LATER, &[1]).await;
    client.send(NOTHING, b"").await;
    client.send(LATER, &[2]).await;
    client.send(ECHO, b"last").await;
    setup.service.handled(4).await;
    setup.service.release(2).await;
    setup.service.release(1).await;
    for expected in [&[LATER, 1][..], &[LATER, 2], b"elast"] {
        assert_eq!(client.response().await.unwrap(), expected);
    }
}

#[tokio::test]
async fn a_closing_connection_sends_pending_responses_and_reads_no_more_requests() {
    let setup = serve(Limits::default());
    let mut client = setup.client().await;
    client.send(LATER, &[1]).await;
    client.raw(&[request(CLOSE, b""), request(ECHO, b"too late")].concat()).await;
    setup.service.handled(2).await;
    setup.service.release(1).await;
    assert_eq!(client.response().await.unwrap(), [LATER, 1][..]);
    assert_eq!(client.response().await, None);
    setup.until(|stats| stats.connections == 0).await;
    assert_eq!(*setup.service.handled.borrow(), 2);
}

#[tokio::test]
async fn a_last_response_is_sent_before_the_connection_closes() {
    let setup = serve(Limits::default());
    let mut client = setup.client().await;
    client.raw(&[request(LAST, b"bye"), request(ECHO, b"too late")].concat()).await;
    assert_eq!(client.response().await.unwrap(), "zbye");
    assert_eq!(client.response().await, None);
    setup.until(|stats| stats.connections == 0).await;
    assert_eq!(*setup.service.handled.borrow(), 1);
}

#[tokio::test]
async fn the_request_size_limit_can_be_lowered_per_connection() {
    let setup = serve(Limits::default());
    let mut client = setup.client().await;
    client.send(SHORT, &[5]).await;
    assert!(client.echo(b"1234").await);
    client.send(ECHO, b"12345").await;
    assert_eq!(client.response().await, None);
}

#[test]
fn a_client_that_sends_without_pause_gets_its_response() {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let limits = Limits { requests_in_flight: usize::MAX, request_bytes_in_flight: u64::MAX, ..Limits::default() };
    // Use a large socket buffer, so that the reader task always finds more data. After a short read, Tokio would assume
    // that the socket is drained, and the task would pause.
    let options = host::net::SocketOptions { receive_buffer_bytes: 1 << 20, ..Default::default() };
    let setup = runtime.block_on(async { serve_with(limits, &[("PLAINTEXT", false)], options) });
    let mut client = std::net::TcpStream::connect(setup.addresses[0]).unwrap();
    client.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    let mut sending = client.try_clone().unwrap();
    // Tokio limits how much I/O a task may do before it yields (its cooperative budget). Send many frames, so that the
    // reader task hits this limit repeatedly, at different points in its loop.
    let sender = std::thread::spawn(move || {
        let frame = request(WORK, &[7; 70_000]);
        (0..300).try_for_each(|_| sending.write_all(&frame))?;
        sending.write_all(&request(ECHO, b"last"))
    });
    let mut response = [0; 9];
    let read = client.read_exact(&mut response);
    // If the test fails, the worker thread may be stuck, so shut down without waiting for it.
    runtime.shutdown_background();
    read.unwrap();
    assert_eq!(response, *b"\0\0\0\x05elast");
    sender.join().unwrap().unwrap();
}

#[tokio::test]
async fn a_panic_closes_only_its_own_connection() {
    let setup = serve(Limits::default());
    for kind in [PANIC, PANIC_LATER] {
        let mut client = setup.client().await;
        client.send(kind, b"").await;
        assert_eq!(client.response().await, None);
    }
    assert!(setup.client().await.echo(b"others go on").await);
    setup.until(|stats| stats.connections <= 1).await;
}

#[tokio::test]
async fn a_disconnect_ends_the_requests_in_flight() {
    let setup = serve(Limits::default());
    let mut client = setup.client().await;
    client.send(LATER, &[1]).await;
    setup.service.handled(1).await;
    drop(client);
    setup.until(|stats| stats.connections == 0).await;
}

#[tokio::test]
async fn a_listing_is_given_up_if_its_client_leaves_and_the_requests_behind_it_are_handled() {
    let setup = serve(Limits::default());
    let mut client = setup.client().await;
    client.raw(&[request(LISTING, &[1]), request(LISTING, &[2]), request(NOTHING, b"")].concat()).await;
    setup.service.handled(1).await;
    drop(client);
    setup.until(|stats| stats.connections == 0).await;
    assert_eq!(*setup.service.handled.borrow(), 3);
}

#[tokio::test]
async fn file_chunks_and_bytes_arrive_in_order() {
    let dir = tempfile::tempdir().unwrap();
    let content: Vec<u8> = (0..2_000_000u32).map(|i| (i ^ i >> 9) as u8).collect();
    let file = Arc::new(File::open_append_rw(dir.path().join("log")).unwrap());
    file.write_all_at(&content, 0).unwrap();
    let chunk = |position: u64, len: u32| Chunk::File { file: Arc::clone(&file), position, len };
    let bytes = |text: &'static [u8]| Chunk::Bytes(text.into());
    let setup = serve(Limits::default());
    let mut chunks = vec![bytes(b"head"), chunk(3, 1_500_000), bytes(b""), bytes(b"mid"), chunk(7, 100), chunk(0, 0)];
    chunks.extend((0..200).flat_map(|i| [chunk(i * 1_000, 20), bytes(b"-")]));
    chunks.push(chunk(1_000_000, 1_000_000));
    let mut expected = [b"head", &content[3..1_500_003], b"mid", &content[7..107]].concat();
    (0..200).for_each(|i| expected.extend([&content[i * 1_000..i * 1_000 + 20], b"-"].concat()));
    expected.extend(&content[1_000_000..]);
    *setup.service.file.lock() = chunks;
    let mut client = setup.client().await;
    for _ in 0..3 {
        client.send(FILE, b"").await;
    }
    for _ in 0..3 {
        assert!(client.response().await.unwrap() == expected);
    }

    for too_long in [chunk(1_999_999, 2), chunk(1_900_000, 200_000)] {
        *setup.service.file.lock() = vec![too_long];
        let mut client = setup.client().await;
        client.send(FILE, b"").await;
        assert_eq!(client.response().await, None, "a chunk past the end of its file should close the connection");
    }
}
