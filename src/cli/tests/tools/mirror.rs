//! `ottla mirror`, between two brokers.

mod belongings;
mod durability;
mod groups;
mod producer_ids;
mod restores;
mod settings;

use super::shell::Shell;

const RECORDS: &str = "ottla consume t --from earliest --until latest -f '%o %T %v\\n'";

async fn mirrored(setup: &str, settings: &[(&str, &str)]) -> (Shell, Shell) {
    let (source, here) = (Shell::start(settings).await, Shell::start(settings).await);
    source.ok(setup);
    here.ok(&format!("ottla mirror create m --from {} --refresh 100ms", source.address()));
    (source, here)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_goes_on_at_its_offset_after_a_promotion() {
    let setup = "ottla topic create t -p 1 && seq 10 | ottla produce t && ottla topic trim t --to-offset 3";
    let (source, here) = mirrored(setup, &[]).await;
    let original = source.ok(RECORDS);
    assert!(original.starts_with("3 "), "{original}");
    here.until(RECORDS, |copy| copy == original);
    here.fails("echo x | ottla produce t", "a mirror copies this topic");
    here.fails("ottla topic alter t --partitions 3", "add partitions at its source");
    here.fails("ottla mirror delete m", "promote");

    source.ok("ottla group seek g t --to-offset 8 && ottla topic alter t --partitions 2 --config retention.ms=-1");
    source.ok("ottla topic create late && echo y | ottla produce late");
    here.ok("ottla mirror promote m && ottla mirror promote m && ottla mirror delete m");
    assert!(here.ok("ottla topic describe t").contains("retention.ms"));
    assert_eq!(here.ok("ottla consume late --from earliest --until latest"), "y\n");
    here.ok("echo 11 | ottla produce t -p 0");
    assert_eq!(here.ok("ottla consume t -g g --max-messages 3"), "9\n10\n11\n");
    here.ok("echo x | ottla produce t -p 1");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_copy_outlasts_what_happens_to_its_source() {
    let (source, here) =
        mirrored("for t in t u v; do ottla topic create $t -p 1 && seq 3 | ottla produce $t; done", &[]).await;
    let all = "for t in t u v; do ottla consume $t --from earliest --until latest; done";
    here.until(all, |copy| copy == "1\n2\n3\n".repeat(3));
    here.ok("ottla mirror pause m");
    here.fails("ottla mirror promote m", "resume");
    source.ok("ottla topic delete t u && ottla topic create u -p 1 --config retention.ms=1 && seq 9 | ottla produce u");
    source.ok("seq 9 | ottla produce v && ottla topic trim v --to-offset 7");
    here.ok("ottla mirror resume m");
    let causes = ["no longer has the topic", "created again", "topic v: 4 offsets were skipped"];
    here.until("ottla mirror describe m || true", |shown| causes.iter().all(|cause| shown.contains(cause)));
    here.fails("ottla mirror promote m", "failover");
    here.fails("ottla mirror refill m --topic t", "kept as it is");
    here.until("ottla consume v --from earliest --until latest", |copy| copy == "5\n6\n7\n8\n9\n");
    source.running.stop().await.unwrap();
    here.ok("ottla mirror failover m && for t in t u v; do echo 4 | ottla produce $t; done");
    assert_eq!(here.ok(all), "1\n2\n3\n4\n".repeat(2) + "5\n6\n7\n8\n9\n4\n");
    assert!(!here.ok("ottla topic describe u").contains("retention.ms"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_that_has_lost_records_is_not_promoted_until_it_is_copied_anew() {
    let (source, here) =
        mirrored("ottla topic create t -p 1 && for n in 1 2 3; do echo $n | ottla produce t; done", &[]).await;
    let original = source.ok(RECORDS);
    here.until(RECORDS, |copy| copy == original);
    here.ok("printf X | dd of=data/t-0/00000000000000000000.log bs=1 seek=65 conv=notrunc");
    here.run("ottla partition verify --topic t");
    here.fails("ottla mirror promote m", "good copy of the offsets 0 to 0");
    here.ok("ottla topic alter t --config flush.ms=12345 && ottla mirror refill m --topic t");
    here.until(RECORDS, |copy| copy == original);
    assert!(here.ok("ottla topic describe t").contains("12345"));
    here.ok("ottla mirror promote m");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_lag_in_seconds_outlasts_a_restart() {
    let (source, here) = mirrored("ottla topic create t -p 1 && echo 1 | ottla produce t", &[]).await;
    here.until(RECORDS, |copy| copy.lines().count() == 1);
    source.running.stop().await.unwrap();
    let describe = "ottla mirror describe m --json 2>/dev/null || true";
    let lag_ms = |shown: &str| serde_json::from_str::<serde_json::Value>(shown).ok()?["lag_ms"].as_u64();
    here.until(describe, |shown| lag_ms(shown) >= Some(2_000));
    here.restart().await.until(describe, |shown| lag_ms(shown).inspect(|ms| assert!(*ms >= 2_000, "{ms}")).is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_registry_only_reads_until_its_topic_is_promoted() {
    let register = |kind: &str| format!(r#"echo '"{kind}"' > s.avsc && ottla schema register {kind}-value s.avsc"#);
    let (_source, here) = mirrored(&register("int"), &[(config::REGISTRY_LISTENER, "127.0.0.1:0")]).await;
    here.until("ottla schema list", |shown| shown.contains("int-value"));
    here.fails(&register("long"), "only reads");
    here.ok("ottla mirror promote m --topic _schemas");
    assert!(here.ok(&register("long")).contains("id 1000002"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_overtaken_copy_goes_on() {
    let (source, here) = mirrored("ottla topic create t -p 1 && seq 3 | ottla produce t", &[]).await;
    here.until(RECORDS, |copy| copy.lines().count() == 3);
    here.ok("ottla mirror pause m");
    source.ok("seq 9 | ottla produce t && ottla topic trim t --to-offset 7 && ottla topic create u -p 1");
    source.ok("seq 9 | ottla produce u && ottla topic trim u --all");
    here.ok("ottla mirror resume m");
    let original = source.ok(RECORDS);
    here.until(RECORDS, |copy| copy == original);
    here.ok("ottla mirror promote m && echo x | ottla produce u");
    assert_eq!(here.ok("ottla consume u --from earliest --until latest -f %o"), "10");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_that_has_missed_a_tombstone_drops_the_key_unless_it_may_skip() {
    let setup = "ottla topic create t -p 1 --config cleanup.policy=compact --config delete.retention.ms=1 \
                 --config segment.ms=1 --config min.cleanable.dirty.ratio=0 \
                 && printf 'gone:secret\\nold:1\\nnext:1\\n' | ottla produce t -k :";
    let (source, here) = mirrored(setup, &[("log.cleaner.backoff.ms", "10")]).await;
    let keys = "ottla consume t --from earliest --until latest -f '%k '";
    let miss_tombstone = |key: &str| {
        here.ok("ottla mirror pause m");
        source.ok(&format!("echo {key}:- | ottla produce t -k : --null-marker -"));
        source.until(&format!("echo kept:1 | ottla produce t -k : && {keys}"), |left| !left.contains(key));
        here.ok("ottla mirror resume m");
    };
    here.until(keys, |copy| copy == "gone old next ");
    miss_tombstone("gone");
    here.until(keys, |copy| copy.starts_with("old next kept "));
    here.until("ottla mirror promote m --dry-run", |shown| !shown.contains("tombstones"));

    here.ok(&format!("ottla mirror create m --from {} --replace --skip-deleted --refresh 100ms", source.address()));
    miss_tombstone("next");
    here.until("ottla mirror describe m", |shown| shown.contains("may live on"));
    assert!(here.ok(keys).starts_with("old next "));
    here.ok("ottla mirror refill m --topic t");
    here.until(keys, |copy| copy.starts_with("old kept "));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_copies_the_empty_batches_that_consumers_do_not_get() {
    let (source, here) = (Shell::start(&[("log.cleaner.backoff.ms", "10")]).await, Shell::start(&[]).await);
    source.ok("ottla topic create t -p 1 --config cleanup.policy=compact --config segment.ms=1 \
               --config min.cleanable.dirty.ratio=0");
    let first_batch = "ottla log dump --batches --json $(find . -path '*/t-0/00000000000000000000.log') | sed -n 1p";
    // Each call is a new idempotent producer, whose last batch stays as a header.
    source.until(&format!("echo key:1 | ottla produce t -k : && {first_batch}"), |it| it.contains(r#""count":0"#));
    let empty = source.ok(first_batch);
    here.ok(&format!("ottla mirror create m --from {} --refresh 100ms", source.address()));
    here.until(first_batch, |copied| copied == empty);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_copy_of_a_copy_drops_the_key_whose_tombstone_the_first_has_missed() {
    let setup = "ottla topic create t -p 1 --config cleanup.policy=compact --config delete.retention.ms=1 \
                 --config segment.ms=1 --config min.cleanable.dirty.ratio=0 \
                 && printf 'gone:secret\\nold:1\\n' | ottla produce t -k :";
    let (source, first) = mirrored(setup, &[("log.cleaner.backoff.ms", "10")]).await;
    let keys = "ottla consume t --from earliest --until latest -f '%k '";
    first.until(keys, |copy| copy == "gone old ");

    // The second copy keeps a long `delete.retention.ms`, so its own lag gives it no reason for a doubt.
    first.ok("ottla mirror pause m && ottla topic alter t --config delete.retention.ms=1d");
    let second = Shell::start(&[]).await;
    second.ok(&format!("ottla mirror create m --from {} --refresh 100ms", first.address()));
    second.until("ottla mirror promote m --dry-run", |_| second.run(keys).1 == "gone old ");
    second.ok("ottla rule set long --topics t --allow delete.retention.ms=1h..");
    first.ok("ottla topic alter t --config delete.retention.ms=1");

    source.ok("echo gone:- | ottla produce t -k : --null-marker -");
    let large = "printf 'kept:%0100000d\\n' 1 | ottla produce t -k :";
    source.until(&format!("{large} && {keys}"), |left| !left.contains("gone"));
    // The throttle lets one large batch through, and then holds up the comparison.
    let replace = format!("ottla mirror create m --from {} --replace --refresh 100ms", source.address());
    first.ok(&format!("{replace} --throttle 1KiB && ottla mirror resume m"));
    second.until("ottla mirror describe m || true", |shown| shown.contains("compared with its own source first"));
    assert!(second.ok(keys).starts_with("gone old "));
    first.ok(&replace);
    second.until(keys, |copy| copy.starts_with("old kept "));
}

#[tokio::test(flavor = "multi_thread")]
async fn rules_are_asked_in_a_dry_run_and_refuse_a_new_retention_as_a_whole() {
    let (source, here) = mirrored("ottla topic create t -p 2 --config retention.ms=1h", &[]).await;
    here.ok(
        "ottla mirror describe m --wait && ottla rule set r --topics '*' --max-partitions 2 --allow retention.ms=..1d",
    );
    source.ok("ottla topic create wide -p 3 --config retention.ms=1h");
    let dry_run = format!("ottla mirror create m --from {} --replace --dry-run", source.address());
    here.fails(&dry_run, "the rule r forbids it: the number of partitions");

    source.ok("ottla topic alter t --config retention.ms=2d --config retention.bytes=12345 --config segment.ms=54321");
    here.until("ottla topic describe t", |shown| shown.contains("54321"));
    assert!(!here.ok("ottla topic describe t").contains("12345"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_compares_starts_and_what_is_written_after_it_can_be_saved() {
    let setup = "ottla topic create t -p 1 && seq 5 | ottla produce t && ottla group seek g t --to-offset 1";
    let (source, here) = mirrored(setup, &[]).await;
    here.until(RECORDS, |copy| copy.lines().count() == 5);
    here.ok("ottla topic trim t --to-offset 2");
    here.fails("ottla mirror promote m", "the group g has not read them all");
    source.ok("ottla group seek g t --to-offset 2");
    assert!(here.ok("ottla mirror promote m --dry-run").contains("still has the offsets 0 to 1"));
    here.fails("echo x | ottla produce t", "a mirror copies this topic");

    here.ok("ottla mirror promote m && echo own | ottla produce t");
    source.ok("echo late | ottla produce t");
    let shown = here.ok("ottla mirror describe m");
    let (finding, save) = shown.trim_end().split_once("; save them with: ").unwrap();
    assert!(finding.ends_with("t-0: the offsets 5 to 5 are only at the source"), "{shown}");
    here.ok(&format!("{save} && ottla produce t --from-json < t-0.json"));
    assert_eq!(here.ok("ottla consume t --from earliest --until latest"), "3\n4\n5\nown\nlate\n");
    assert!(here.ok("ottla mirror delete m 2>&1").contains(save));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_login_can_keep_the_options_and_a_wait_fails_for_a_topic_that_is_left_out() {
    let (source, here) = mirrored("ottla topic create t -p 1", &[]).await;
    let replace = format!("ottla mirror create m --from {} --replace", source.address());
    here.ok(&format!("{replace} --exclude-topics taken && {replace} --keep-options && ottla topic create taken"));
    source.ok("ottla topic create taken");
    here.ok("ottla mirror describe m --wait");
    assert!(here.ok(&replace).contains("drops --exclude-topics=taken"));
    here.fails("ottla mirror describe m --wait", "another topic here has that name");
}

#[tokio::test(flavor = "multi_thread")]
async fn acls_are_added_and_a_promotion_names_those_that_the_source_has_removed() {
    let authorizer = ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
    let setup = "ottla topic create t -p 1 && for on in bob:t eve:t joe:other; do \
                 ottla acl add --allow-principal User:${on%:*} --topic ${on#*:} --operation Read; done \
                 && ottla acl add --allow-principal User:ann --topic t --operation Write";
    let (source, here) = mirrored(setup, &[authorizer, ("super.users", "User:ANONYMOUS")]).await;
    here.ok("ottla topic create other");
    here.ok(&format!("ottla mirror create m --from {} --replace --acls --refresh 100ms", source.address()));
    here.until("ottla acl list", |all| {
        all.contains("bob") && all.contains("eve") && all.contains("ann") && !all.contains("joe")
    });
    source.ok("ottla acl remove --principal User:eve --topic t");
    source.until("ottla acl list", |all| !all.contains("eve"));
    source.ok("ottla acl add --deny-principal User:ann --topic t --operation Write");
    here.until("ottla mirror describe m", |shown| shown.contains("may be a fence"));
    let said = here.ok("ottla mirror promote m");
    assert!(said.contains("denies User:ann") && !here.ok("ottla acl list").contains("DENY"), "{said}");
    assert!(said.contains("User:eve has an ACL on t") && !said.contains("bob"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_waits_for_the_brokers_that_the_default_replication_factor_needs() {
    let (_source, here) =
        mirrored("ottla topic create t --replication-factor 1", &[("default.replication.factor", "3")]).await;
    here.until("ottla mirror describe m || true", |shown| shown.contains("replication factor of 3"));
}
