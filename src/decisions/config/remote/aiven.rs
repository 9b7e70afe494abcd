//! Translates the settings of Aiven's plug-in for tiered storage.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use sorting::Collect as _;

use super::options::PlugIn;
use super::{Bucket, MIB, StoreCompression, StoreLocation, StoreService};
use crate::ConfigError;
use crate::effect::NO_JAVA;

/// Rejects the options that Ottla does not support, and cannot ignore because they change what is stored or how it is
/// transferred.
pub(super) fn refuse_unsupported(plug_in: &PlugIn<'_>) -> Result<(), ConfigError> {
    if plug_in.flag("encryption.enabled")? == Some(true) {
        return Err(plug_in.unsupported("encryption.enabled", "encrypted segments can be neither read nor written"));
    }
    if plug_in.text("segment.format").is_some_and(|format| format != "kafka") {
        return Err(plug_in.unsupported("segment.format", "segments are stored in Kafka's format"));
    }
    if plug_in.flag("storage.aws.certificate.check.enabled")? == Some(false) {
        let why = "certificates are always verified; trust the store's CA with SSL_CERT_FILE";
        return Err(plug_in.unsupported("storage.aws.certificate.check.enabled", why));
    }
    match plug_in.first_under("storage.proxy.") {
        Some(name) => Err(ConfigError::Rule(format!("{name} is not supported; the store is reached without a proxy"))),
        None => Ok(()),
    }
}

pub(super) fn location(plug_in: &PlugIn<'_>) -> Result<StoreLocation, ConfigError> {
    let class = plug_in.required("storage.backend.class")?;
    match class.strip_prefix("io.aiven.kafka.tieredstorage.storage.") {
        Some("filesystem.FileSystemStorage") => {
            Ok(StoreLocation::ExistingFolder(plug_in.required("storage.root")?.to_owned()))
        }
        Some("s3.S3Storage") => s3(plug_in).map(StoreLocation::Bucket),
        Some("azure.AzureBlobStorage") => azure(plug_in).map(StoreLocation::Bucket),
        Some("gcs.GcsStorage") => gcs(plug_in).map(StoreLocation::Bucket),
        _ => Err(plug_in.unsupported("storage.backend.class", NO_JAVA)),
    }
}

/// Converts the plug-in's settings to options of the object store. Each pair in `names` has the name of a setting and
/// the name of its option. Settings that are not set are left out.
fn renamed(plug_in: &PlugIn<'_>, names: &[(&str, &str)]) -> BTreeMap<String, String> {
    let value = |name: &str| plug_in.text(&format!("storage.{name}")).map(str::to_owned);
    names.iter().filter_map(|(name, option)| Some(((*option).to_owned(), value(name)?))).collect_map()
}

fn s3(plug_in: &PlugIn<'_>) -> Result<Bucket, ConfigError> {
    const PROVIDER: &str = "storage.aws.credentials.provider.class";
    let name = plug_in.required("storage.s3.bucket.name")?;
    let mut options = renamed(
        plug_in,
        &[
            ("s3.region", "region"),
            ("aws.access.key.id", "access_key_id"),
            ("aws.secret.access.key", "secret_access_key"),
            ("aws.session.token", "session_token"),
        ],
    );
    let mut set = |option: &str, value: &str| drop(options.insert(option.to_owned(), value.to_owned()));
    // As Amazon's SDK does, put the bucket into the host name wherever that gives a valid one.
    let endpoint = plug_in.text("storage.s3.endpoint.url");
    let (scheme, address) = endpoint.and_then(|url| url.split_once("://")).unwrap_or(("https", ""));
    let host = address.split([':', '/']).next().unwrap_or_default();
    let is_in_host = plug_in.flag("storage.s3.path.style.access.enabled")? != Some(true)
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
        && !(host.starts_with('[') || host.parse::<Ipv4Addr>().is_ok());
    set("virtual_hosted_style_request", &is_in_host.to_string());
    match endpoint {
        Some(_) if address.is_empty() => return Err(plug_in.invalid("storage.s3.endpoint.url", "Expected a URL")),
        Some(_) if is_in_host => set("endpoint", &format!("{scheme}://{name}.{}", address.trim_end_matches('/'))),
        Some(url) => set("endpoint", url),
        None => {}
    }
    if plug_in.flag("storage.aws.checksum.check.enabled")? == Some(true) {
        set("checksum_algorithm", "sha256");
    }
    let provider = plug_in.text(PROVIDER).map(|class| {
        class.strip_prefix("software.amazon.awssdk.auth.credentials.")?.strip_suffix("CredentialsProvider")
    });
    match provider {
        None
        | Some(Some("Default" | "EnvironmentVariable" | "WebIdentityTokenFile" | "Container" | "InstanceProfile")) => {}
        Some(Some("Anonymous")) => set("skip_signature", "true"),
        Some(_) => return Err(plug_in.unsupported(PROVIDER, NO_JAVA)),
    }
    let storage_class = plug_in.text("storage.s3.storage.class").filter(|class| *class != "STANDARD");
    Ok(Bucket {
        credentials_file: plug_in.text("storage.aws.credentials.file").map(str::to_owned),
        storage_class: storage_class.map(str::to_owned),
        ..Bucket::new(StoreService::S3, name, options)
    })
}

fn azure(plug_in: &PlugIn<'_>) -> Result<Bucket, ConfigError> {
    let mut options = renamed(
        plug_in,
        &[
            ("azure.account.name", "account_name"),
            ("azure.account.key", "account_key"),
            ("azure.sas.token", "sas_token"),
            ("azure.endpoint.url", "endpoint"),
        ],
    );
    if let Some(text) = plug_in.text("storage.azure.connection.string") {
        options.extend(connection_string(text));
    }
    // If the account name is not set, derive it from the endpoint. Users who log in with a token may leave the name
    // out, because it is needed only to sign requests.
    if let (Some(endpoint), false) = (options.get("endpoint"), options.contains_key("account_name")) {
        let account = endpoint.split("://").last().and_then(|host| host.split('.').next()).unwrap_or_default();
        options.insert("account_name".to_owned(), account.to_owned());
    }
    Ok(Bucket::new(StoreService::Azure, plug_in.required("storage.azure.container.name")?, options))
}

/// Returns the options that an Azure connection string holds.
fn connection_string(text: &str) -> BTreeMap<String, String> {
    let field = |wanted: &str| {
        let mut fields = text.split(';').filter_map(|field| field.split_once('='));
        fields.find(|(name, _)| name.trim().eq_ignore_ascii_case(wanted)).map(|(_, value)| value.trim().to_owned())
    };
    let endpoint = field("BlobEndpoint").or_else(|| {
        let scheme = field("DefaultEndpointsProtocol").unwrap_or_else(|| "https".to_owned());
        let suffix = field("EndpointSuffix").unwrap_or_else(|| "core.windows.net".to_owned());
        Some(format!("{scheme}://{}.blob.{suffix}", field("AccountName")?))
    });
    let options = [
        ("account_name", field("AccountName")),
        ("account_key", field("AccountKey")),
        ("sas_token", field("SharedAccessSignature")),
        ("use_emulator", field("UseDevelopmentStorage")),
        ("endpoint", endpoint),
    ];
    options.into_iter().filter_map(|(option, value)| Some((option.to_owned(), value?))).collect_map()
}

fn gcs(plug_in: &PlugIn<'_>) -> Result<Bucket, ConfigError> {
    let mut options = renamed(
        plug_in,
        &[("gcs.credentials.json", "service_account_key"), ("gcs.credentials.path", "application_credentials")],
    );
    if options.is_empty() && plug_in.flag("storage.gcs.credentials.default")? == Some(false) {
        options.insert("skip_signature".to_owned(), "true".to_owned());
    }
    options.extend(renamed(plug_in, &[("gcs.endpoint.url", "base_url")]));
    Ok(Bucket::new(StoreService::Gcs, plug_in.required("storage.gcs.bucket.name")?, options))
}

pub(super) fn part_bytes(plug_in: &PlugIn<'_>, location: &StoreLocation) -> Result<Option<u64>, ConfigError> {
    const MAX: u64 = i32::MAX as u64;
    let StoreLocation::Bucket(bucket) = location else { return Ok(None) };
    match bucket.service {
        StoreService::S3 => plug_in.number("storage.s3.multipart.upload.part.size", 5 * MIB..=MAX),
        StoreService::Azure => plug_in.number("storage.azure.upload.block.size", 102_400..=MAX),
        // The plug-in's resumable uploads allow smaller parts than the multipart uploads that Ottla uses.
        StoreService::Gcs => {
            let size = plug_in.number("storage.gcs.resumable.upload.chunk.size", MIB / 4..=MAX)?;
            Ok(size.map(|size| size.max(5 * MIB)))
        }
    }
}

/// Returns the size of the plug-in's cache, if that cache is in memory and bounded. The size of a disk cache is
/// ignored, because Ottla's cache is always in memory.
pub(super) fn cache_bytes(plug_in: &PlugIn<'_>) -> Result<Option<u64>, ConfigError> {
    let is_in_memory = plug_in.text("fetch.chunk.cache.class").is_some_and(|it| it.ends_with(".MemoryChunkCache"));
    let size = plug_in.number("fetch.chunk.cache.size", -1..=i64::MAX)?.filter(|_| is_in_memory);
    Ok(size.and_then(|size| u64::try_from(size).ok()).map(|size| size.max(16 * MIB)))
}

pub(super) fn compression(plug_in: &PlugIn<'_>) -> Result<StoreCompression, ConfigError> {
    const HEURISTIC: &str = "compression.heuristic.enabled";
    match (plug_in.flag("compression.enabled")?.unwrap_or(false), plug_in.flag(HEURISTIC)?.unwrap_or(false)) {
        (false, false) => Ok(StoreCompression::Never),
        (false, true) => Err(plug_in.invalid(HEURISTIC, "It needs compression.enabled=true")),
        (true, false) => Ok(StoreCompression::Always),
        (true, true) => Ok(StoreCompression::IfUncompressed),
    }
}

pub(super) fn custom_fields(plug_in: &PlugIn<'_>) -> Result<[bool; 3], ConfigError> {
    const KEY: &str = "custom.metadata.fields.include";
    const FIELDS: [&str; 3] = ["REMOTE_SIZE", "OBJECT_PREFIX", "OBJECT_KEY"];
    let listed: Vec<&str> = plug_in.text(KEY).into_iter().flat_map(|list| list.split(',')).map(str::trim).collect();
    match listed.iter().all(|field| FIELDS.contains(field)) {
        true => Ok(FIELDS.map(|field| listed.contains(&field))),
        false => Err(plug_in.invalid(KEY, &format!("Expected any of {}", FIELDS.join(", ")))),
    }
}
