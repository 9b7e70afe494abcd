//! Commands say what an operator may overlook: the cluster, the leftovers of a user, and the order of keys.

use super::shell::Shell;

#[tokio::test(flavor = "multi_thread")]
async fn profiles_are_listed_and_a_deletion_names_its_cluster() {
    let shell = Shell::start(&[]).await;
    let address = shell.address();
    assert!(shell.ok("ottla profile list").ends_with(&format!("use no profile, and connect to {address}\n")));
    shell.write(".config/ottla/prod.properties", &format!("bootstrap.servers={address}\n"));
    shell.write(".config/ottla/broken.properties", "bootstrap.servers=alice:hunter2@host:1\n");
    let listed = shell.ok("OTTLA_PROFILE=prod ottla profile list | tr -s ' '");
    assert!(listed.contains(&format!("\nprod yes {address} -\n")) && listed.contains("\nbroken - - "), "{listed}");
    assert!(!listed.contains("hunter2"), "{listed}");
    shell.fails("OTTLA_PROFILE=absent ottla profile list", "there is no profile absent");

    shell.ok("echo x | ottla produce t && ottla group seek g t --to-latest");
    let named = format!("cluster {} at {address} (profile prod)\n", shell.ok("ottla cluster id").trim());
    for line in ["topic trim t --all", "group delete g --dry-run", "quota remove --user a", "topic delete t"] {
        assert!(shell.ok(&format!("ottla --profile prod {line} > out")).starts_with(&named), "{line}");
    }
    assert_eq!(shell.ok("ottla --profile prod topic list > out"), "");
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_user_leaves_its_acls_and_quotas_only_without_purge() {
    let shell = Shell::start(&[
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS"),
    ])
    .await;
    for user in ["al", "alice", "*"] {
        shell.ok(&format!("ottla user set '{user}' --password x --mechanism SCRAM-SHA-256 --mechanism SCRAM-SHA-512"));
        shell.ok(&format!("ottla acl add --allow-principal 'User:{user}' --operation Read --topic t"));
    }
    shell.ok("ottla quota set --user al --client app producer_byte_rate=1MB");
    shell.ok("ottla quota set --user alice producer_byte_rate=1MB");
    shell.until("ottla quota list", |it| it.contains("alice"));

    assert!(!shell.ok("ottla user delete al --mechanism SCRAM-SHA-256 --dry-run").contains("left behind"));
    let deleted = shell.ok("ottla user delete al");
    let left = ["ALLOW User:al READ on TOPIC t (LITERAL)", "the quotas of user al, client-id app"];
    assert_eq!(Vec::from_iter(deleted.lines().filter_map(|line| line.strip_prefix("warning: left behind: "))), left);
    shell.until("ottla user list", |it| !it.contains("al "));
    let advice = deleted.split('`').nth(1).unwrap();
    assert_eq!(shell.ok(&format!("{advice} --dry-run")).matches("would be deleted").count(), 2);
    assert_eq!(shell.ok(&format!("{advice} 2> notes")), format!("{}: deleted\n{}: deleted\n", left[1], left[0]));
    assert_eq!(shell.ok("ottla user delete '*' --purge 2> notes"), "*: deleted\n");
    shell.until("ottla acl list; ottla quota list", |it| !it.contains("User:al ") && !it.contains("client-id"));
    let kept = shell.ok("ottla acl list; ottla quota list");
    assert!(["User:alice", "User:*", "user alice"].iter().all(|part| kept.contains(part)), "{kept}");
    shell.fails("ottla user delete alice absent --purge", "there is no user absent");
    shell.ok("ottla user list alice");
    shell.ok("ottla acl add --deny-principal User:alice --topic t --operation Write");
    shell.until("ottla user delete alice --dry-run 2>&1", |it| it.contains("also lifts the denials"));
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn adding_partitions_warns_only_if_there_are_keys() {
    let shell = Shell::start(&[]).await;
    shell.ok("echo k:v | ottla produce keyed --key-separator : && echo v | ottla produce plain");
    shell.ok("ottla topic create empty");
    shell.until("ottla topic describe empty", |it| !it.contains("missing"));
    shell.write("topics.yaml", "topics:\n  - name: keyed\n    partitions: 2\n  - name: plain\n    partitions: 2\n");
    for line in ["apply topics.yaml --dry-run", "topic alter '*' -p 2 --dry-run", "topic alter '*' -p 2"] {
        let warnings = shell.ok(&format!("ottla {line} > out"));
        assert!(warnings.starts_with("warning: topic keyed has records with keys"), "{line}: {warnings}");
        assert_eq!(warnings.lines().count(), 1, "{line}: {warnings}");
    }
    shell.running.stop().await.unwrap();
}
