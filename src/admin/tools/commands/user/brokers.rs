//! Warns of a change to the user that brokers use to log in to each other.

use std::collections::BTreeMap;
use std::time::Duration;

use client::cluster::Cluster;
use kafka_protocol::messages::DescribeClusterRequest;
use wire::own_fields::{self, InterBrokerLogin};

use crate::frame::error::ToolError;
use crate::frame::report::first_few;

/// A broker that cannot be reached must not hold up the change for long.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Returns a warning for each of `credentials` (a user and the id of a SCRAM mechanism) that brokers use to log in to
/// each other. Apache Kafka's brokers do not report their login. Call this before changing the credentials, because the
/// change may invalidate this client's own login.
pub async fn warnings(cluster: &Cluster, credentials: &[(String, i8)]) -> Vec<String> {
    let mut warnings = Vec::new();
    for (credential, brokers) in logins(cluster).await.unwrap_or_default() {
        if credentials.contains(&credential) {
            warnings.push(format!(
                "brokers log in to each other as {} (broker ids: {}). Unless this user has the password in their \
                 files, replication fails at their next login, as after a restart; see \"Changing passwords\" in \
                 docs/security.md",
                credential.0,
                first_few(brokers)
            ));
        }
    }
    warnings
}

/// Returns the brokers that use each credential.
async fn logins(cluster: &Cluster) -> Result<BTreeMap<(String, i8), Vec<i32>>, ToolError> {
    let timeout = TIMEOUT.min(cluster.patience.timeout());
    let mut cluster = Cluster::start(cluster.addresses().to_vec(), cluster.dialer().clone(), timeout).await?;
    let request =
        DescribeClusterRequest::default().with_unknown_tagged_fields(own_fields::request::<InterBrokerLogin>());
    let brokers = cluster.broker_ids().await?;
    let mut logins = BTreeMap::<_, Vec<i32>>::new();
    for (id, response) in cluster.call_each(brokers, &request, |response| response.error_code).await {
        if let Ok(response) = response
            && let Some(login) = own_fields::get::<InterBrokerLogin>(&response.unknown_tagged_fields)
        {
            logins.entry((login.user, login.mechanism)).or_default().push(id);
        }
    }
    Ok(logins)
}
