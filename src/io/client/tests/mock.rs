//! A mock broker, for tests of failures that are hard to bring about in a real cluster.

use std::cell::RefCell;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};

use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::{ApiVersionsResponse, BrokerId, MetadataResponse, RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion};
use wire::ApiKey;

use crate::ChannelBuilder;
use crate::cluster::Cluster;
use crate::protocol::{string, topic_name};

/// Returns the response for an API key and version, encoded with [`encode`].
pub type Respond = fn(ApiKey, i16) -> Vec<u8>;

/// Starts mock broker 1 and connects to it. The broker has one topic, `orders`. `leaders` holds the leader id of each
/// partition. `respond` handles all requests except ApiVersions and Metadata.
pub async fn mock(leaders: &'static [i32], respond: Respond) -> Cluster {
    mock_with_versions(leaders, &[], respond).await
}

/// Starts a [`mock`] whose newest versions of some APIs are those in `newest`. With -1, it lacks the API.
pub async fn mock_with_versions(
    leaders: &'static [i32],
    newest: &'static [(ApiKey, i16)],
    respond: Respond,
) -> Cluster {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    listen(listener, metadata(address.port(), leaders), newest, respond);
    Cluster::open(vec![address.to_string()], ChannelBuilder::default()).await.unwrap()
}

/// Starts brokers from id 1 on, each of which lists the brokers of its view. With an empty view, it is down. Returns
/// their ports.
pub fn with_views(views: &[&[usize]]) -> Vec<u16> {
    let listeners = Vec::from_iter(views.iter().map(|_| TcpListener::bind("127.0.0.1:0").unwrap()));
    let ports = Vec::from_iter(listeners.iter().map(|listener| listener.local_addr().unwrap().port()));
    for (listener, view) in listeners.into_iter().zip(views) {
        if view.is_empty() {
            host::task::spawn_thread("broker", move || listener.incoming().for_each(drop)).unwrap();
        } else {
            let brokers = view.iter().map(|id| broker(*id as i32, ports[id - 1])).collect();
            listen(listener, MetadataResponse::default().with_brokers(brokers), &[], |key, _| panic!("{key:?}"));
        }
    }
    ports
}

fn listen(listener: TcpListener, metadata: MetadataResponse, newest: &'static [(ApiKey, i16)], respond: Respond) {
    let accept = move || {
        for stream in listener.incoming() {
            let metadata = metadata.clone();
            host::task::spawn_thread("connection", move || serve(stream.unwrap(), &metadata, newest, respond)).unwrap();
        }
    };
    host::task::spawn_thread("broker", accept).unwrap();
}

thread_local! {
    /// The request that this connection's thread is answering.
    static REQUEST: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// Decodes the request that a [`Respond`] function is answering.
pub fn request<R: Decodable + HeaderVersion>(version: i16) -> R {
    let mut bytes = bytes::Bytes::from(REQUEST.with_borrow(Vec::clone));
    RequestHeader::decode(&mut bytes, R::header_version(version)).unwrap();
    R::decode(&mut bytes, version).unwrap()
}

/// Encodes a response with its header.
pub fn encode<R: Encodable + HeaderVersion>(response: &R, version: i16) -> Vec<u8> {
    let mut bytes = bytes::BytesMut::new();
    ResponseHeader::default().encode(&mut bytes, R::header_version(version)).unwrap();
    response.encode(&mut bytes, version).unwrap();
    bytes.to_vec()
}

fn serve(
    mut stream: TcpStream,
    metadata: &MetadataResponse,
    newest: &[(ApiKey, i16)],
    respond: Respond,
) -> std::io::Result<()> {
    loop {
        let mut length = [0; 4];
        stream.read_exact(&mut length)?;
        let mut request = vec![0_u8; u32::from_be_bytes(length) as usize];
        stream.read_exact(&mut request)?;
        let [key, version] = [0_usize, 2].map(|at| i16::from_be_bytes([request[at], request[at + 1]]));
        let response = match ApiKey::try_from(key).unwrap() {
            ApiKey::ApiVersions => {
                let newest = |key| newest.iter().find(|it| it.0 as i16 == key).map_or(i16::MAX, |it| it.1);
                let apis = (0..100).map(|key| ApiVersion::default().with_api_key(key).with_max_version(newest(key)));
                encode(&ApiVersionsResponse::default().with_api_keys(apis.collect()), version)
            }
            ApiKey::Metadata => encode(metadata, version),
            key => {
                REQUEST.set(request.clone());
                respond(key, version)
            }
        };
        let (length, correlation_id) = ((response.len() as u32).to_be_bytes(), &request[4..8]);
        stream.write_all(&[&length[..], correlation_id, &response[4..]].concat())?;
    }
}

fn broker(id: i32, port: u16) -> MetadataResponseBroker {
    MetadataResponseBroker::default().with_node_id(BrokerId(id)).with_host(string("127.0.0.1")).with_port(port.into())
}

fn metadata(port: u16, leaders: &[i32]) -> MetadataResponse {
    let broker = broker(1, port);
    let partitions = leaders.iter().zip(0..).map(|(leader, index)| {
        MetadataResponsePartition::default().with_partition_index(index).with_leader_id(BrokerId(*leader))
    });
    let topic =
        MetadataResponseTopic::default().with_name(Some(topic_name("orders"))).with_partitions(partitions.collect());
    MetadataResponse::default().with_brokers(vec![broker]).with_topics(vec![topic]).with_controller_id(BrokerId(1))
}
