//! The settings of tiered storage.

use config::{NodeConfig, RemoteMetadataConfig, Scope, Settings, preset, validate_topic_configs, without_effect};
use expect_test::expect;

const S3: &str = "rsm.config.storage.backend.class=io.aiven.kafka.tieredstorage.storage.s3.S3Storage \
                  rsm.config.storage.s3.bucket.name=b";
const AZURE: &str = "rsm.config.storage.backend.class=io.aiven.kafka.tieredstorage.storage.azure.AzureBlobStorage \
                     rsm.config.storage.azure.container.name=c";

fn pairs(text: &str) -> Settings {
    config::parse_properties(&text.replace(' ', "\n")).unwrap().into_iter().collect()
}

fn node(text: &str) -> Result<NodeConfig, String> {
    let own = pairs(&format!("remote.log.storage.system.enable=true {text}"));
    NodeConfig::from_settings(preset::single_node().into_iter().chain(own).collect()).map_err(|error| error.plain())
}

fn shown(text: &str) -> String {
    let store = node(text).unwrap().remote_store.unwrap();
    match store.location {
        config::StoreLocation::Bucket(it) => format!("{} {:?} {:?}\n", it.name, store.prefix, it.options),
        folder => format!("{folder:?} {:?}\n", store.prefix),
    }
}

#[test]
fn a_url_or_the_plug_ins_settings_name_the_store() {
    let all = [
        shown("log.dirs=/a/data/,/b"),
        shown("ottla.remote.storage.url=file:///mnt/tier rsm.config.key.prefix=p-"),
        shown("ottla.remote.storage.url=s3://b/x/y/ ottla.remote.storage.options.access.key.id=k"),
        shown(&format!("{S3} rsm.config.storage.s3.endpoint.url=http://127.0.0.1:1")),
        shown(&format!("{S3} rsm.config.storage.s3.endpoint.url=https://s3.test/")),
        shown(&format!("{S3} rsm.config.storage.s3.path.style.access.enabled=true")),
        shown(&format!("{AZURE} rsm.config.storage.azure.connection.string=AccountName=a;AccountKey=k==")),
    ];
    expect![[r#"
        DefaultFolder("/a/data-remote") ""
        Folder("/mnt/tier") "p-"
        b "x/y/" {"access_key_id": "k"}
        b "" {"endpoint": "http://127.0.0.1:1", "virtual_hosted_style_request": "false"}
        b "" {"endpoint": "https://b.s3.test", "virtual_hosted_style_request": "true"}
        b "" {"virtual_hosted_style_request": "false"}
        c "" {"account_key": "k==", "account_name": "a", "endpoint": "https://a.blob.core.windows.net"}
    "#]]
    .assert_eq(&all.concat());
}

#[test]
fn what_is_not_supported_is_refused_by_name_and_without_secrets() {
    for last in [
        "rsm.config.encryption.enabled=true",
        "rsm.config.segment.format=iceberg",
        "rsm.config.storage.proxy.password=hunter2",
        "rsm.config.storage.backend.class=x.Own",
        "rsm.config.storage.root=/without/a/backend",
        "rsm.config.chunk.size=0",
        "rsm.config.key.prefix=../",
        "rsm.config.custom.metadata.fields.include=OTHER",
        "rlmm.config.remote.log.metadata.topic.num.partitions=0",
        "remote.log.storage.manager.class.name=x.Own",
        "remote.log.metadata.manager.class.name=x.Own",
        "ottla.remote.storage.url=s3://user:hunter2@b",
        "ottla.remote.storage.url=ftp://b",
        "ottla.remote.storage.options.secret.access.key=hunter2",
        "ottla.remote.storage.cache.bytes=1",
    ] {
        let error = node(last).unwrap_err();
        assert!(error.contains(last.split('=').next().unwrap()) && !error.contains("hunter2"), "{last}: {error}");
        assert!(node(&format!("{last} remote.log.storage.system.enable=false")).is_ok(), "{last}");
    }
    let several = node("controller.quorum.bootstrap.servers=a:1,b:1").unwrap_err();
    assert!(several.contains("a store that all brokers share"), "{several}");
}

#[test]
fn describe_configs_hides_credentials() {
    for text in [
        format!("{S3} rsm.config.storage.aws.secret.access.key=hunter2"),
        "ottla.remote.storage.url=s3://b ottla.remote.storage.options.secret.access.key=hunter2".to_owned(),
    ] {
        let node = node(&text).unwrap();
        let described = config::describe(&node, config::Resource::Broker).unwrap();
        assert!(!format!("{described:?} {:?}", node.remote_store).contains("hunter2"));
    }
}

#[test]
fn options_of_plug_ins_without_effect_are_named() {
    let of = |name| without_effect([(Scope::Broker, name, "1")]);
    assert_eq!(of("rsm.config.fetch.chunk.cache.size"), None);
    assert!(of("rsm.config.fetch.chunk.cache.path").unwrap().contains("in memory"));
    assert!(of("rsm.config.chunk.sice").unwrap().contains("no such option"));
}

#[test]
fn the_metadata_topic_has_no_more_replicas_than_the_offsets_topic_by_default() {
    let of = |text: &str| {
        let RemoteMetadataConfig { replication_factor, min_isr, .. } = node(text).unwrap().remote_metadata;
        (replication_factor, min_isr)
    };
    assert_eq!(of(""), (1, 1));
    assert_eq!(of("offsets.topic.replication.factor=5"), (3, 2));
    assert_eq!(of("rlmm.config.remote.log.metadata.topic.replication.factor=4"), (4, 2));
}

#[test]
fn a_copy_may_not_lag_behind_local_retention() {
    let check = |text: &str| {
        let configs = pairs(&format!("remote.storage.enable=true {text}"));
        validate_topic_configs(&node("").unwrap(), &Settings::new(), &configs).map_err(|error| error.message)
    };
    assert_eq!(check("local.retention.ms=5 remote.copy.lag.ms=5 remote.copy.lag.bytes=9"), Ok(()));
    assert_eq!(
        check("retention.ms=5 remote.copy.lag.ms=6").unwrap_err(),
        "Invalid value 6 for configuration remote.copy.lag.ms: \
         Value must not exceed local.retention.ms (effective value: 5)"
    );
}
