use std::collections::BTreeMap;
use std::time::Duration;

use host::net::{Listener, SocketOptions};
use host::sync::Mutex;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;

use super::*;
use crate::{ErrorKind, keys};

const TOKEN: &str = "the-session-token";

/// As much of S3 as these tests need. Google's XML API is the same that far. It has one upload in parts at a time.
#[derive(Default)]
struct S3 {
    objects: BTreeMap<String, Vec<u8>>,
    upload: Option<(String, Vec<Bytes>)>,
    /// The status and the code of every response. Status 0 sends none.
    failure: Option<(u16, &'static str)>,
    /// The body of the responses to deletions and completions, which have status 200.
    outcome: Option<String>,
    /// How long the completion of an upload takes.
    completion: Duration,
    /// How long each read takes.
    read_time: Duration,
    /// True if the caller lacks `s3:ListBucket`.
    forbids_listing: bool,
}

impl S3 {
    fn answer(&mut self, request: &Request<Bytes>) -> Option<Response<Full<Bytes>>> {
        let key = request.uri().path().strip_prefix("/b/").unwrap_or_default().to_owned();
        let (query, body) = (request.uri().query().unwrap_or_default(), request.body());
        let mut head = Response::builder().header("ETag", "e").header("Last-Modified", "Tue, 15 Nov 1994 08:12:31 GMT");
        let error = |code| format!("<Error><Code>{code}</Code><CanonicalRequest>{TOKEN}</CanonicalRequest></Error>");
        let (status, body): (u16, Vec<u8>) = match (self.failure, request.method().as_str()) {
            (Some((0, _)), _) => return None,
            (Some((status, code)), _) => (status, error(code).into()),
            (_, "GET") if query.starts_with("uploads") => {
                let listed =
                    |(key, _): &(String, _)| format!("<Upload><Key>{key}</Key><UploadId>1</UploadId></Upload>");
                (200, self.upload.as_ref().map(listed).unwrap_or_default().into())
            }
            (_, "GET") => match (self.objects.get(&key), request.headers().get("Range")) {
                (None, _) if self.forbids_listing => (403, error("AccessDenied").into()),
                (None, _) => (404, error("NoSuchKey").into()),
                (Some(object), None) => (200, object.clone()),
                (Some(object), Some(range)) => {
                    let (first, last) = range.to_str().unwrap()["bytes=".len()..].split_once('-').unwrap();
                    let (first, last) = (first.parse().unwrap(), last.parse::<usize>().unwrap().min(object.len() - 1));
                    head = head.header("Content-Range", format!("bytes {first}-{last}/{}", object.len()));
                    if first > last { (416, Vec::new()) } else { (206, object[first..=last].to_vec()) }
                }
            },
            (_, "DELETE") if query.is_empty() => match self.objects.remove(&key) {
                Some(_) => (204, Vec::new()),
                None => (404, error("NoSuchKey").into()),
            },
            (_, "POST") if query.is_empty() => (501, error("NotImplemented").into()),
            (_, "POST") if query.starts_with("uploads") => {
                self.upload = Some((key, Vec::new()));
                (200, "<R><UploadId>1</UploadId></R>".into())
            }
            (_, "POST") if let Some(outcome) = &self.outcome => (200, outcome.clone().into()),
            (_, "POST") if query.starts_with("delete") => {
                self.objects.retain(|key, _| !str::from_utf8(body).unwrap().contains(key.as_str()));
                (200, str::from_utf8(body).unwrap().replace("Object>", "Deleted>").into())
            }
            (_, "POST") => {
                self.objects.insert(key.clone(), self.upload.take().unwrap().1.concat());
                (200, format!("<R><Key>{key}</Key><ETag>e</ETag></R>").into())
            }
            (_, method) => {
                match (method, query.is_empty()) {
                    ("PUT", true) => drop(self.objects.insert(key, body.to_vec())),
                    ("PUT", false) => self.upload.as_mut().unwrap().1.push(body.clone()),
                    _ => self.upload = None,
                }
                (200, Vec::new())
            }
        };
        Some(head.status(status).body(body.into()).unwrap())
    }
}

/// Starts a stand-in, and returns it with the settings for it.
fn start() -> (Arc<Mutex<S3>>, String) {
    let (s3, url) = listen();
    let options = [&format!("endpoint={url}"), "access.key.id=i", "secret.access.key=s", &format!("token={TOKEN}")];
    let options = options.map(|option| format!("ottla.remote.storage.options.{option}")).join(" ");
    (s3, format!("ottla.remote.storage.url=s3://b/pre {options}"))
}

/// Starts a stand-in, and returns it with its URL.
fn listen() -> (Arc<Mutex<S3>>, String) {
    let listener = Listener::bind(([127, 0, 0, 1], 0).into(), SocketOptions::default()).unwrap();
    let (s3, address) = (Arc::new(Mutex::new(S3::default())), listener.local_addr().unwrap());
    let shared = s3.clone();
    let service = hyper::service::service_fn(move |request: Request<Incoming>| {
        let s3 = shared.clone();
        async move {
            let (head, body) = request.into_parts();
            let request = Request::from_parts(head, body.collect().await?.to_bytes());
            let delay = match request.method().as_str() {
                "POST" if request.uri().query().unwrap_or_default().starts_with("uploadId") => s3.lock().completion,
                "GET" => s3.lock().read_time,
                _ => Duration::ZERO,
            };
            if !delay.is_zero() {
                tokio::time::pause();
                tokio::time::advance(delay).await;
                tokio::time::resume();
            }
            let Some(response) = s3.lock().answer(&request) else { return std::future::pending().await };
            Ok::<_, hyper::Error>(response)
        }
    });
    host::task::spawn(async move {
        while let Ok(stream) = listener.accept().await {
            let io = TokioIo::new(stream.into_io());
            host::task::spawn(hyper::server::conn::http1::Builder::new().serve_connection(io, service.clone()));
        }
    });
    (s3, format!("http://{address}"))
}

#[tokio::test]
async fn a_segment_is_uploaded_in_parts_read_in_ranges_and_deleted() {
    let (dir, (s3, settings), segment) = (tempfile::tempdir().unwrap(), start(), segment(1));
    let (store, (data, bytes)) = (open(&settings), data(dir.path(), 8 * MIB + 9));
    store.copy(&segment, data).await.unwrap();
    let key = store.key(&segment, keys::LOG).unwrap();
    assert!(key.starts_with("pre/t-") && s3.lock().objects[&key] == bytes);
    assert!(store.read(&segment, 5..2 * MIB).await.unwrap() == bytes[5..2 << 20]);

    s3.lock().objects.get_mut(&key).unwrap().truncate(9);
    for range in [0..1, 5 * MIB..6 * MIB] {
        assert_eq!(open(&settings).read(&segment, range).await.unwrap_err().kind, ErrorKind::Corrupt);
    }
    // As a killed broker leaves it.
    s3.lock().upload = Some((key, Vec::new()));
    store.delete(&segment).await.unwrap();
    let s3 = s3.lock();
    assert!(s3.objects.is_empty() && s3.upload.is_none());
}

#[tokio::test]
async fn googles_store_needs_only_the_xml_api_to_delete() {
    let dir = tempfile::tempdir().unwrap();
    let (gcs, url) = listen();
    let options = [format!("base.url={url}"), format!("bearer.token={TOKEN}")];
    let options = options.map(|option| format!("ottla.remote.storage.options.{option}")).join(" ");
    let store = open(&format!("ottla.remote.storage.url=gs://b/pre {options}"));
    store.copy(&segment(1), data(dir.path(), 9).0).await.unwrap();
    assert!(!gcs.lock().objects.is_empty());
    store.delete(&segment(1)).await.unwrap();
    assert!(gcs.lock().objects.is_empty());

    // Missing objects count as deleted, but a missing bucket does not.
    store.delete(&segment(1)).await.unwrap();
    gcs.lock().failure = Some((404, "NoSuchBucket"));
    assert_eq!(store.delete(&segment(1)).await.unwrap_err().kind, ErrorKind::Unavailable);
}

#[tokio::test]
async fn failures_have_their_kind_and_show_no_credentials() {
    let (dir, (s3, settings), segment) = (tempfile::tempdir().unwrap(), start(), segment(1));
    for (status, code, kind) in [
        (403, "SignatureDoesNotMatch", ErrorKind::Denied),
        (404, "NoSuchBucket", ErrorKind::Unavailable),
        (503, "SlowDown", ErrorKind::Unavailable),
        (0, "no response", ErrorKind::Timeout),
    ] {
        s3.lock().failure = Some((status, code));
        let timeout = if status == 0 { 20 } else { 60_000 };
        let mut node =
            node(&format!("{settings} ottla.remote.storage.timeout.ms={timeout} rsm.config.key.prefix.mask=true"));
        node.remote_store.as_mut().unwrap().retry_timeout = Duration::ZERO;
        let store = RemoteStore::open(&node).unwrap().unwrap();
        let copied = store.copy(&segment, data(dir.path(), 9).0).await.map(drop);
        for result in [copied, store.read(&segment, 0..1).await.map(drop), store.delete(&segment).await] {
            let error = result.unwrap_err();
            assert_eq!(error.kind, kind, "{error}");
            assert!(error.message.contains(code) || error.message.contains(&status.to_string()), "{error}");
            assert!(!error.message.contains(TOKEN) && !error.message.contains("pre/"), "{error}");
        }
    }
}

#[tokio::test]
async fn a_missing_object_is_told_from_a_lost_right_without_list_bucket() {
    let (dir, (s3, settings)) = (tempfile::tempdir().unwrap(), start());
    s3.lock().forbids_listing = true;
    let store = open(&settings);
    store.copy(&segment(1), data(dir.path(), 9).0).await.unwrap();
    // Nothing has shown yet that the broker may read.
    assert_eq!(store.has(&segment(2)).await.unwrap_err().kind, ErrorKind::Denied);
    assert_eq!(store.has(&segment(1)).await, Ok(true));
    assert!(!store.denies_missing_objects());
    assert_eq!(store.has(&segment(2)).await, Ok(false));
    assert_eq!(store.has_mark("absent").await, Ok(false));
    assert!(store.denies_missing_objects());

    s3.lock().failure = Some((403, "AccessDenied"));
    assert_eq!(store.has(&segment(2)).await.unwrap_err().kind, ErrorKind::Denied);
}

#[tokio::test]
async fn each_read_of_a_lookup_gets_the_whole_limit() {
    let (dir, (s3, settings)) = (tempfile::tempdir().unwrap(), start());
    let store = open(&format!("{settings} ottla.remote.storage.timeout.ms=600000"));
    store.copy(&segment(1), data(dir.path(), 9).0).await.unwrap();
    s3.lock().read_time = Duration::from_secs(40);
    assert_eq!(store.has_within(&segment(1), Some(Duration::from_secs(100))).await, Ok(true));
    s3.lock().failure = Some((0, ""));
    let late = store.has_within(&segment(1), Some(Duration::from_secs(30))).await;
    assert_eq!(late.unwrap_err().kind, ErrorKind::Timeout);
}

#[tokio::test]
async fn an_option_without_effect_is_refused_by_name() {
    let (_s3, settings) = start();
    for option in ["ottla.remote.storage.options.proxy.url", "ottla.remote.storage.options.regoin"] {
        let error = RemoteStore::check(&node(&format!("{settings} {option}=http://127.0.0.1:1"))).unwrap_err();
        assert!(error.to_string().contains(option), "{error}");
    }
}

#[tokio::test]
async fn the_name_of_a_topic_is_not_taken_for_an_error() {
    let (dir, (s3, settings)) = (tempfile::tempdir().unwrap(), start());
    let partition = TopicPartition::new("InternalError.SlowDown.NoSuchBucket.AccessDenied", 0);
    let (mut node, segment) = (node(&settings), RemoteSegment { partition, ..segment(1) });
    node.remote_store.as_mut().unwrap().retry_timeout = Duration::ZERO;
    let store = RemoteStore::open(&node).unwrap().unwrap();
    store.copy(&segment, data(dir.path(), 8 * MIB + 9).0).await.unwrap();
    assert_eq!(store.has(&segment).await, Ok(true));
    store.delete(&segment).await.unwrap();
    assert_eq!(store.has(&segment).await, Ok(false));

    let key = store.key(&segment, keys::LOG).unwrap();
    let of_object = |code| format!("<R><Error><Key>{key}</Key><Code>{code}</Code><Message>why</Message></Error></R>");
    for (outcome, kind) in [
        (of_object("AccessDenied"), ErrorKind::Denied),
        (of_object("InternalError"), ErrorKind::Unavailable),
        ("<?xml version='1.0'?> <Error><Code>Busy</Code><Message>why</Message></Error>".into(), ErrorKind::Unavailable),
    ] {
        s3.lock().outcome = Some(outcome);
        let error = store.delete(&segment).await.unwrap_err();
        assert!(error.kind == kind && error.message.contains("why"), "{error}");
    }
}

#[tokio::test]
async fn the_completion_of_an_upload_may_take_minutes() {
    let (dir, (s3, settings)) = (tempfile::tempdir().unwrap(), start());
    s3.lock().completion = Duration::from_secs(180);
    open(&settings).copy(&segment(1), data(dir.path(), 8 * MIB + 9).0).await.unwrap();
}
