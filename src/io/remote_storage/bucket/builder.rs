//! Builds the client of a bucket from the configured options and the environment.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use config::{Bucket, REMOTE_STORAGE_OPTIONS, RemoteStoreConfig, StoreService};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey};
use object_store::{Attribute, Attributes, BackoffConfig, ClientConfigKey, ObjectStore, RetryConfig};
use sorting::Collect as _;

use super::s3::{CredentialsFile, UnfinishedUploads};
use super::transport::Transport;
use super::{BucketStore, without_secrets};
use crate::SettingsError;

/// Returns true for an option whose value is a secret, or identifies one.
fn is_secret(name: &str) -> bool {
    ["_key", "_key_id", "_key_base64", "_token"].iter().any(|end| name.ends_with(end)) || name.contains("secret")
}

/// The options of one service: those of the environment, then the configured ones.
struct Options<K>(Vec<(K, String)>);

impl<K: FromStr + AsRef<str>> Options<K> {
    fn read(bucket: &Bucket, variable_prefix: &str, secrets: &mut Vec<String>) -> Result<Self, SettingsError> {
        // Reject the options of `object_store`'s own HTTP client, because we use a different client. The exception is
        // `allow_http`, which is accepted but has no effect: the endpoint's scheme decides whether plain HTTP is used.
        let is_of_client = |key: &K| key.as_ref().parse::<ClientConfigKey>().is_ok() && key.as_ref() != "allow_http";
        let mut own = Vec::new();
        for (name, value) in &bucket.options {
            let Some(key) = name.parse::<K>().ok().filter(|key| !is_of_client(key)) else {
                let (name, scheme) = (name.replace('_', "."), bucket.service.scheme());
                return Err(SettingsError(format!("{REMOTE_STORAGE_OPTIONS}{name} is not supported for {scheme}://")));
            };
            own.push((key, value.clone()));
        }
        // Configured credentials are not mixed with those of the environment, such as its session token.
        let is_credential = |key: &K| {
            let name = key.as_ref();
            is_secret(name) && !name.contains("sse_") && !name.contains("encryption")
                || name.ends_with("service_account")
                || name.ends_with("application_credentials")
        };
        let has_credentials = own.iter().any(|(key, _)| is_credential(key));
        let has_endpoint = own.iter().any(|(key, _)| key.as_ref().ends_with("endpoint"));
        let mut all = Vec::new();
        for (name, value) in environment().into_iter().filter(|(name, _)| name.starts_with(variable_prefix)) {
            let Ok(key) = name.to_ascii_lowercase().parse::<K>() else { continue };
            if is_of_client(&key) {
                return Err(SettingsError(format!("the variable {name} is not supported")));
            }
            if !(has_credentials && is_credential(&key) || has_endpoint && name == "AWS_ENDPOINT_URL_S3") {
                all.push((key, value));
            }
        }
        all.extend(own);
        for (key, value) in &all {
            let is_url = key.as_ref().contains("endpoint") || key.as_ref().ends_with("_url");
            let is_switch = value.parse::<bool>().is_ok();
            let is_web = |url: hyper::Uri| matches!(url.scheme_str(), Some("http" | "https")) && url.query().is_none();
            if is_url && !is_switch && (value.contains('@') || !value.parse().is_ok_and(is_web)) {
                return Err(SettingsError(format!("{}: expected http://HOST or https://HOST", key.as_ref())));
            }
            // Do not hide a very short secret in messages, because it would also match parts of ordinary words.
            secrets.extend((is_secret(key.as_ref()) && value.len() >= 8).then(|| value.clone()));
        }
        Ok(Self(all))
    }

    /// Returns the value that counts for the option with this canonical name.
    fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().rfind(|(key, _)| key.as_ref() == name).map(|(_, value)| value.as_str())
    }

    fn apply<B>(self, builder: B, with: fn(B, K, String) -> B) -> B {
        self.0.into_iter().fold(builder, |builder, (key, value)| with(builder, key, value))
    }
}

fn environment() -> BTreeMap<String, String> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect_map()
}

impl BucketStore {
    pub(crate) fn new(bucket: &Bucket, config: &RemoteStoreConfig) -> Result<Self, SettingsError> {
        let transport = Transport::new(config.timeout);
        let backoff = BackoffConfig { max_backoff: Duration::from_secs(2), ..BackoffConfig::default() };
        let retry = RetryConfig { backoff, max_retries: 3, retry_timeout: config.retry_timeout };
        let (mut secrets, mut unfinished) = (Vec::new(), None);
        let store = match bucket.service {
            StoreService::S3 => {
                let options = Options::<AmazonS3ConfigKey>::read(bucket, "AWS_", &mut secrets)?;
                let region = options.get("aws_region").or(options.get("aws_default_region")).unwrap_or("us-east-1");
                let region = region.to_owned();
                let mut builder = options.apply(AmazonS3Builder::new(), AmazonS3Builder::with_config);
                if let Some(path) = &bucket.credentials_file {
                    builder = builder.with_credentials(Arc::new(CredentialsFile::open(path)?));
                }
                let is_signed = builder.get_config_value(&AmazonS3ConfigKey::SkipSignature).as_deref() != Some("true");
                let builder = builder.with_bucket_name(&bucket.name).with_retry(retry);
                builder.with_http_connector(transport.clone()).build().map(|store| {
                    unfinished = is_signed.then(|| UnfinishedUploads { store: store.clone(), region, transport });
                    Arc::new(store) as Arc<dyn ObjectStore>
                })
            }
            StoreService::Azure => {
                let options = Options::<AzureConfigKey>::read(bucket, "AZURE_", &mut secrets)?;
                let mut builder = MicrosoftAzureBuilder::new();
                if let Ok(endpoint) = std::env::var("IDENTITY_ENDPOINT") {
                    builder = builder.with_msi_endpoint(endpoint);
                }
                let builder = options.apply(builder, MicrosoftAzureBuilder::with_config).with_retry(retry);
                builder.with_container_name(&bucket.name).with_http_connector(transport).build().map(shared)
            }
            StoreService::Gcs => {
                let options = Options::<GoogleConfigKey>::read(bucket, "GOOGLE_", &mut secrets)?;
                // Delete each object through the XML API, which all other calls use too. A bulk deletion goes to the
                // JSON API, which compatible stores and proxies may lack. It also reports a missing bucket like an
                // object that is already gone, and its failed parts are not retried.
                let builder = GoogleCloudStorageBuilder::new().with_disable_bulk_delete(true);
                let builder = options.apply(builder, GoogleCloudStorageBuilder::with_config);
                builder
                    .with_retry(retry)
                    .with_bucket_name(&bucket.name)
                    .with_http_connector(transport)
                    .build()
                    .map(shared)
            }
        };
        let store = store.map_err(|error| SettingsError(without_secrets(error.to_string(), &secrets)))?;
        let attributes: Attributes =
            bucket.storage_class.iter().map(|it| (Attribute::StorageClass, it.clone())).collect();
        Ok(Self { store, attributes, unfinished, secrets })
    }
}

fn shared(store: impl ObjectStore) -> Arc<dyn ObjectStore> {
    Arc::new(store)
}
