//! `kafka-broker-api-versions` (`BrokerApiVersionsCommand`). Health checks use it to see that a broker responds.

use anyhow::Result;
use kafka_protocol::messages::{ApiVersionsRequest, MetadataRequest};
use kafka_protocol::protocol::StrBytes;
use wire::ApiKey;

use super::{connect, line};
use crate::args::Bootstrap;

/// Returns a listing of the API versions that each broker in the cluster supports.
pub async fn run(args: &Bootstrap) -> Result<String> {
    let mut cluster = connect(args).await?;
    let request = ApiVersionsRequest::default()
        .with_client_software_name(StrBytes::from_static_str("ottla"))
        .with_client_software_version(StrBytes::from_static_str(env!("CARGO_PKG_VERSION")));
    let metadata = cluster.call(&MetadataRequest::default().with_topics(Some(Vec::new()))).await?;
    let mut out = String::new();
    for broker in metadata.brokers {
        let address = format!("{}:{}", broker.host, broker.port);
        let rack = broker.rack.as_deref().unwrap_or("null");
        let title = format!("{address} (id: {} rack: {rack})", broker.node_id.0);
        let versions = match connect(&Bootstrap { bootstrap_server: vec![address], ..args.clone() }).await {
            Ok(mut cluster) => cluster.call(&request).await.map_err(Into::into),
            Err(error) => Err(error),
        };
        match versions {
            Err(error) => line(&mut out, format_args!("{title} -> ERROR: {error:#}")),
            Ok(versions) => {
                line(&mut out, format_args!("{title} -> ("));
                for api in versions.api_keys {
                    let name = ApiKey::try_from(api.api_key).map_or("UNKNOWN".to_owned(), |key| format!("{key:?}"));
                    let versions = format!("{} to {}", api.min_version, api.max_version);
                    line(&mut out, format_args!("\t{name}({}): {versions}", api.api_key));
                }
                line(&mut out, format_args!(")"));
            }
        }
    }
    Ok(out)
}
