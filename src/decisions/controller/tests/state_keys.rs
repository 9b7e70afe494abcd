//! What clients can do to the configs that hold Ottla's own state.

use expect_test::expect;
use machine::Shard;
use metadata::{ConfigResource, ResourceType};

use super::kit::*;
use crate::configs::config_record;
use crate::*;

/// Stores a config, sends a client's request, and says what has become of the config.
fn outcome(resource: &ConfigResource, key: &str, value: &str, request: Event) -> &'static str {
    let mut script = cluster(1);
    send(&mut script, "", create(vec![topic("t", 1, 1, 1)]));
    let mut image = script.shard.latest().clone();
    image.replay(&config_record(resource, key, Some(value.to_owned())).into());
    script.shard = Shard::resume(empty_machine(), image, script.shard.next_offset());
    script.text();
    send(&mut script, "", request);
    let is_refused = script.text().contains("Err(");
    match script.shard.latest().config(resource).and_then(|configs| configs.get(key)) {
        None => "deletes",
        Some(stored) if stored != value => "changes",
        Some(_) if is_refused => "fails",
        Some(_) => "keeps",
    }
}

#[test]
fn each_key_has_its_protection() {
    let defaults = ConfigResource::new(ResourceType::BROKER, "");
    let copy = ConfigResource::topic("t");
    let mut lines = String::new();
    for (resource, key, old, new) in [
        (&defaults, "ottla.rule.r", "topics=a;protected=true", "topics=b;protected=true"),
        (&defaults, "ottla.applied.incomplete", "1", "2"),
        (&defaults, "ottla.automatic.min.insync.replicas", "1", "2"),
        (&defaults, "ottla.disk.min.free.bytes.confirmed", "1", "2"),
        (&defaults, "ottla.mirrors.m", "1", "2"),
        (&copy, "ottla.mirror", "1", "2"),
        (&copy, "ottla.mirror.starts.0", "1", "2"),
        (&copy, "retention.ms", "1", "2"),
    ] {
        let incremental = |operation, value| alter(resource.kind.0, &resource.name, &[(key, operation, value)]);
        let set = outcome(resource, key, old, incremental(0, Some(new)));
        let delete = outcome(resource, key, old, incremental(1, None));
        let resources = vec![(resource.clone(), vec![("min.insync.replicas".into(), Some("1".into()))])];
        let replace_all = AlterConfigs { resources, may_alter_logins: true, validate_only: false };
        let omit = outcome(resource, key, old, Event::AlterConfigs(replace_all));
        lines += &format!("{key}: setting {set}, deleting {delete}, omitting {omit}\n");
    }
    expect![[r#"
        ottla.rule.r: setting changes, deleting fails, omitting keeps
        ottla.applied.incomplete: setting changes, deleting deletes, omitting keeps
        ottla.automatic.min.insync.replicas: setting fails, deleting keeps, omitting keeps
        ottla.disk.min.free.bytes.confirmed: setting changes, deleting deletes, omitting deletes
        ottla.mirrors.m: setting fails, deleting fails, omitting keeps
        ottla.mirror: setting fails, deleting fails, omitting keeps
        ottla.mirror.starts.0: setting fails, deleting fails, omitting keeps
        retention.ms: setting changes, deleting deletes, omitting deletes
    "#]]
    .assert_eq(&lines);
}
