//! Feature levels, and behaviour at old levels.

use expect_test::expect;
use metadata::records::ControllerFeature;
use model::NodeId;

use super::kit::*;
use crate::*;

fn update(script: &mut Script, updates: &[(&str, i16, UpgradeType)]) {
    let update = |(name, level, kind): &(&str, i16, UpgradeType)| FeatureUpdate {
        name: (*name).to_owned(),
        level: *level,
        kind: *kind,
    };
    let request = UpdateFeatures {
        updates: updates.iter().map(update).collect(),
        validate_only: false,
        kraft_version: 1,
        voters: vec![NodeId(1)],
    };
    send(script, "update", Event::UpdateFeatures(request));
}

#[test]
fn eligible_leader_replicas_can_be_enabled_and_disabled() {
    let mut script = old_cluster(2, 29);
    send(&mut script, "", alter(4, "1", &[("min.insync.replicas", 0, Some("2"))]));
    send(&mut script, "", create_with_min_isr_2(1, &[(0, &[1, 2])]));
    script.text();
    let elr = "eligible.leader.replicas.version";
    update(&mut script, &[(elr, 1, UpgradeType::Upgrade)]);
    fence(&mut script, 2);
    update(&mut script, &[(elr, 0, UpgradeType::Upgrade)]); // Rejected, so it is not in the output below.
    update(&mut script, &[(elr, 0, UpgradeType::SafeDowngrade)]);
    send_heartbeat(&mut script, 2);
    let wanted = new_isr(&script, &[1, 2]);
    alter_isr(&mut script, 1, wanted);
    expect![[r#"
        update
        + ConfigRecord { resource_type: 4, name: "min.insync.replicas", value: "1" }
        + ConfigRecord { resource_type: 4, resource_name: "1", name: "min.insync.replicas" }
        + FeatureLevelRecord { name: "eligible.leader.replicas.version", feature_level: 1 }
        fence 2
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [1], eligible_leader_replicas: [2] }
        + BrokerRegistrationChangeRecord { broker_id: 2, broker_epoch: 5, fenced: 1 }
        update
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, eligible_leader_replicas: [], last_known_elr: [] }
        + FeatureLevelRecord { name: "eligible.leader.replicas.version" }
        heartbeat 2
        + BrokerRegistrationChangeRecord { broker_id: 2, broker_epoch: 5, fenced: -1 }
        alter
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [1, 2] }
    "#]].assert_eq(&written_records(&mut script));
}

#[test]
fn invalid_levels_are_rejected() {
    let mut script = old_cluster(1, 22);
    use UpgradeType::*;
    for updates in [
        &[("transaction.version", 2, Unknown)][..],
        &[("transaction.version", -1, Upgrade)],
        &[("transaction.version", 3, Upgrade)],
        &[("nope", 1, Upgrade)],
        &[("nope", 0, Upgrade)],
        &[("transaction.version", 1, SafeDowngrade)],
        &[("metadata.version", 6, SafeDowngrade)],
        &[("metadata.version", 16, SafeDowngrade)],
        &[("metadata.version", 16, UnsafeDowngrade)],
        &[("metadata.version", 16, Upgrade)],
        &[("kraft.version", 0, SafeDowngrade)],
        &[("group.version", 1, Upgrade), ("eligible.leader.replicas.version", 1, Upgrade)],
        &[("metadata.version", 18, SafeDowngrade)], // Allowed: levels 18 to 22 have the same metadata format.
    ] {
        update(&mut script, updates);
    }
    let lines: Vec<_> = script
        .text()
        .lines()
        .map(|it| it.replace("The update failed for all features since the following feature had an error: ", ""))
        .collect();
    expect![[r#"
        > update
        < Reply { to: Token(7), body: UpdateFeatures(Err(INVALID_UPDATE_VERSION "Invalid update version 2 for feature transaction.version. The controller does not support the given upgrade type.")) }
        > update
        < Reply { to: Token(7), body: UpdateFeatures(Err(INVALID_UPDATE_VERSION "Invalid update version -1 for feature transaction.version. A feature version cannot be less than 0.")) }
        > update
        < Reply { to: Token(7), body: UpdateFeatures(Err(INVALID_UPDATE_VERSION "Invalid update version 3 for feature transaction.version. Local controller 1 only supports versions 0-2")) }
        > update
        < Reply { to: Token(7), body: UpdateFeatures(Err(INVALID_UPDATE_VERSION "Invalid update version 1 for feature nope. Local controller 1 does not support this feature.")) }
        > update
        < Reply { to: Token(7), body: UpdateFeatures(Err(INVALID_UPDATE_VERSION "Invalid update version 0 for feature nope. Feature nope not found.")) }
        > update
        < Reply { to: Token(7), body: UpdateFeatures(Err(INVALID_UPDATE_VERSION "Invalid update version 1 for feature transaction.version. Can't downgrade to a newer version.")) }
        > update
        < Reply { to: Token(7), body: UpdateFeatures(Err(INVALID_UPDATE_VERSION "Invalid update version 6 for feature metadata.version. Local controller 1 only supports versions 7-33")) }
        > update
        < Reply { to: Token(7), body: UpdateFeatures(Err(INVALID_UPDATE_VERSION "Unsupported metadata.version downgrade from 22 to 16. Refusing to perform the requested downgrade because it might delete metadata information.")) }
        > update
        < Reply { to: Token(7), body: UpdateFeatures(Err(INVALID_UPDATE_VERSION "Unsupported metadata.version downgrade from 22 to 16. Unsafe metadata downgrade is not supported in this version.")) }
        > update
        < Reply { to: Token(7), body: UpdateFeatures(Err(INVALID_UPDATE_VERSION "Invalid update version 16 for feature metadata.version. Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade.")) }
        > update
        < Reply { to: Token(7), body: UpdateFeatures(Err(INVALID_UPDATE_VERSION "Invalid update version 0 for feature kraft.version. Can't downgrade the version of this feature.")) }
        > update
        < Reply { to: Token(7), body: UpdateFeatures(Err(INVALID_UPDATE_VERSION "Invalid update version 1 for feature eligible.leader.replicas.version. eligible.leader.replicas.version could not be set to 1 because it depends on metadata.version level 23")) }
        > update
        + FeatureLevelRecord { name: "metadata.version", feature_level: 18 }
        < Reply { to: Token(7), body: UpdateFeatures(Ok(())) }"#]].assert_eq(&lines.join("\n"));
}

#[test]
fn every_node_must_support_the_level() {
    let mut script = old_cluster(1, 29);
    let mut old = registration(2);
    old.features.retain(|feature| feature.name != "streams.version");
    send(&mut script, "", Event::RegisterBroker(old));
    let controller = |max_supported_version| RegisterController {
        controller: NodeId(3),
        incarnation: id(3),
        endpoints: vec![],
        features: vec![ControllerFeature { name: "group.version".into(), max_supported_version, ..Default::default() }],
    };
    script.text();
    update(&mut script, &[("streams.version", 1, UpgradeType::Upgrade)]);
    send(&mut script, "register", Event::RegisterController(controller(0)));
    update(&mut script, &[("group.version", 1, UpgradeType::Upgrade)]);
    send(&mut script, "register", Event::RegisterController(controller(1)));
    update(&mut script, &[("group.version", 1, UpgradeType::Upgrade)]);
    let request = UpdateFeatures {
        updates: vec![FeatureUpdate { name: "share.version".into(), level: 0, kind: UpgradeType::Upgrade }],
        validate_only: false,
        kraft_version: 1,
        voters: vec![NodeId(1), NodeId(3), NodeId(4)],
    };
    send(&mut script, "update with an unregistered voter", Event::UpdateFeatures(request));
    expect![[r#"
        > update
        < Reply { to: Token(7), body: UpdateFeatures(Err(INVALID_UPDATE_VERSION "The update failed for all features since the following feature had an error: Invalid update version 1 for feature streams.version. Broker 2 does not support this feature.")) }
        > register
        + RegisterControllerRecord { controller_id: 3, incarnation_id: AwMDAwMDAwMDAwMDAwMDAw, features: [ControllerFeature { name: "group.version" }] }
        < Reply { to: Token(7), body: RegisterController(Ok(())) }
        > update
        < Reply { to: Token(7), body: UpdateFeatures(Err(INVALID_UPDATE_VERSION "The update failed for all features since the following feature had an error: Invalid update version 1 for feature group.version. Controller 3 does not support this feature.")) }
        > register
        + RegisterControllerRecord { controller_id: 3, incarnation_id: AwMDAwMDAwMDAwMDAwMDAw, features: [ControllerFeature { name: "group.version", max_supported_version: 1 }] }
        < Reply { to: Token(7), body: RegisterController(Ok(())) }
        > update
        + FeatureLevelRecord { name: "group.version", feature_level: 1 }
        < Reply { to: Token(7), body: UpdateFeatures(Ok(())) }
        > update with an unregistered voter
        < Reply { to: Token(7), body: UpdateFeatures(Err(INVALID_UPDATE_VERSION "The update failed for all features since the following feature had an error: Invalid update version 0 for feature share.version. controller 4 has not registered, and may not support this feature")) }
    "#]].assert_eq(&script.text());
}

#[test]
fn an_old_metadata_version_supports_neither_directory_assignment_nor_controller_registration() {
    let mut script = old_cluster(2, 14);
    send(&mut script, "create", create(vec![assigned("t", 1, &[(0, &[1, 2])])]));
    let request = RegisterController { controller: NodeId(3), incarnation: id(3), endpoints: vec![], features: vec![] };
    send(&mut script, "register", Event::RegisterController(request));
    let epoch = heartbeat(&script, 1).epoch;
    let replicas = vec![(id(101), id(1), 0.into())];
    send(&mut script, "assign", Event::AssignReplicas(AssignReplicas { broker: NodeId(1), epoch, replicas }));
    reassign(&mut script, Some(&[2, 1]));
    fence(&mut script, 1);
    fence(&mut script, 2);
    expect![[r#"
        > create
        + TopicRecord { name: "t", topic_id: AQEBAQEBAQEBAQEBAQEBAQ }
        + PartitionRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, replicas: [1, 2], isr: [1, 2], leader: 1, leader_epoch: 0, partition_epoch: 0 }
        < Reply { to: Token(7), body: CreateTopics(Ok([CreateTopicResult { name: "t", result: Ok(CreatedTopic { id: AQEBAQEBAQEBAQEBAQEBAQ, partitions: 1, replication_factor: 2, configs: None }) }])) }
        > register
        < Reply { to: Token(7), body: RegisterController(Err(UNSUPPORTED_VERSION "The current MetadataVersion is too old to support controller registrations.")) }
        > assign
        < Reply { to: Token(7), body: AssignReplicas(Err(UNSUPPORTED_VERSION "Directory assignment is not supported yet.")) }
        > reassign
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, replicas: [2, 1] }
        < Reply { to: Token(7), body: AlterReassignments([ReassignmentResult { topic: "t", partitions: [(0, Ok(()))] }]) }
        > fence 1
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [2], leader: 2 }
        + BrokerRegistrationChangeRecord { broker_id: 1, broker_epoch: 3, fenced: 1 }
        < Reply { to: Token(7), body: FenceBroker }
        > fence 2
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, leader: -1 }
        + BrokerRegistrationChangeRecord { broker_id: 2, broker_epoch: 5, fenced: 1 }
        < Reply { to: Token(7), body: FenceBroker }
    "#]].assert_eq(&script.text());
}

#[test]
fn another_controller_is_unregistered_once_if_the_metadata_version_permits() {
    let attempt = |level| {
        let mut script = old_cluster(1, level);
        let request =
            RegisterController { controller: NodeId(3), incarnation: id(3), endpoints: vec![], features: vec![] };
        send(&mut script, "register", Event::RegisterController(request));
        script.text();
        for controller in [1, 3, 3] {
            let event = Event::UnregisterController { id: NodeId(controller), is_voter: controller == 1 };
            send(&mut script, &format!("unregister {controller}"), event);
        }
        script.text()
    };
    expect![[r#"
        > unregister 1
        < Reply { to: Token(7), body: UnregisterController(Err(INVALID_REQUEST "Controller cannot unregister itself while it is active.")) }
        > unregister 3
        < Reply { to: Token(7), body: UnregisterController(Err(UNSUPPORTED_VERSION "The current MetadataVersion is too old to support controller unregistration.")) }
        > unregister 3
        < Reply { to: Token(7), body: UnregisterController(Err(UNSUPPORTED_VERSION "The current MetadataVersion is too old to support controller unregistration.")) }
        > unregister 1
        < Reply { to: Token(7), body: UnregisterController(Err(INVALID_REQUEST "Controller cannot unregister itself while it is active.")) }
        > unregister 3
        + UnregisterControllerRecord { controller_id: 3 }
        < Reply { to: Token(7), body: UnregisterController(Ok(())) }
        > unregister 3
        < Reply { to: Token(7), body: UnregisterController(Err(CONTROLLER_ID_NOT_REGISTERED "Controller ID 3 is not currently registered.")) }
    "#]].assert_eq(&(attempt(32) + &attempt(33)));
}

/// KAFKA-20865.
#[test]
fn a_voter_is_not_unregistered() {
    let mut script = old_cluster(1, 33);
    let request = RegisterController { controller: NodeId(3), incarnation: id(3), endpoints: vec![], features: vec![] };
    send(&mut script, "register", Event::RegisterController(request));
    script.text();
    send(&mut script, "unregister", Event::UnregisterController { id: NodeId(3), is_voter: true });
    expect![[r#"
        > unregister
        < Reply { to: Token(7), body: UnregisterController(Err(INVALID_REQUEST "Controller 3 is a voter. Remove it from the quorum before you unregister it.")) }
    "#]].assert_eq(&script.text());
}
