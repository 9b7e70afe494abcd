//! The keys that hold Ottla's own state. The controller and DescribeConfigs have their own tests of these keys.

use config::{is_secret_broker_config, own_key_warning, state_keys};
use expect_test::expect;

#[test]
fn state_is_never_exported_or_mirrored_and_settings_with_similar_names_are() {
    let keys = [
        "ottla.rule.r",
        "ottla.applied.incomplete",
        "ottla.applied.0",
        "ottla.automatic.min.insync.replicas",
        "ottla.automatic.await.brokers.until.ms",
        "ottla.disk.min.free.bytes.confirmed",
        "ottla.mirrors.m",
        "ottla.mirrors.m/trusted.0",
        "ottla.mirror",
        "ottla.mirror.starts.0",
        "ottla.mirror.starts.origin",
        "ottla.disk.min.free.bytes",
        "ottla.mirror.secret",
        "ottla.rules",
    ];
    let mut lines = String::new();
    for key in keys {
        let facts = [
            (is_secret_broker_config(key), " secret"),
            (state_keys::is_exported(key), " exported"),
            (state_keys::is_mirrored(key), " mirrored"),
            (own_key_warning(key).is_some(), " without-effect"),
        ];
        lines += &format!("{key}:{}\n", facts.map(|(holds, word)| if holds { word } else { "" }).concat());
    }
    expect![[r#"
        ottla.rule.r:
        ottla.applied.incomplete:
        ottla.applied.0:
        ottla.automatic.min.insync.replicas:
        ottla.automatic.await.brokers.until.ms:
        ottla.disk.min.free.bytes.confirmed:
        ottla.mirrors.m: secret
        ottla.mirrors.m/trusted.0: secret
        ottla.mirror: secret
        ottla.mirror.starts.0: secret
        ottla.mirror.starts.origin: secret
        ottla.disk.min.free.bytes: exported mirrored
        ottla.mirror.secret: secret exported mirrored without-effect
        ottla.rules: secret exported mirrored without-effect
    "#]]
    .assert_eq(&lines);
}
