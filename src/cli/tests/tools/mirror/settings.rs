//! Settings at the source that would remove records from a copy.

use super::super::moves::add_broker;
use super::super::test_port::free_port;
use super::{Shell, mirrored};

const KEYS: &str = "ottla consume t --from earliest --until latest -f '%k '";

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_follows_only_the_defaults_on_which_the_brokers_with_replicas_agree() {
    let controller = &format!("127.0.0.1:{}", free_port());
    let listeners = format!("PLAINTEXT://127.0.0.1:0,CONTROLLER://{controller}");
    let source = Shell::start(&[("listeners", &listeners), ("controller.quorum.bootstrap.servers", controller)]).await;
    source.ok("ottla topic create alone -p 1");
    let dir = tempfile::tempdir().unwrap();
    let second = add_broker(&source, controller, dir.path(), 2).await;
    source.until("ottla topic create t -p 1 --replication-factor 2", |_| true);
    let here = Shell::start(&[]).await;
    here.ok(&format!("ottla mirror create m --from {} --refresh 100ms", second.addresses()[0]));
    here.ok("ottla mirror describe m --wait");

    source.ok("ottla config set --broker 2 log.cleanup.policy=compact log.retention.ms=1000");
    let warning = "topic t: the source's brokers disagree on cleanup.policy";
    here.until("ottla mirror describe m", |shown| shown.contains(warning));
    let said = here.ok("ottla mirror promote m");
    assert!(said.contains(warning) && !said.contains("topic alone: the source's"), "{said}");
    let configs = here.ok("ottla topic describe t && ottla topic describe alone");
    assert_eq!(configs.matches("Cleanup: delete  Retention: 7d").count(), 2, "{configs}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_protected_copy_drops_deleted_keys_only_if_it_is_compacted() {
    let setup = "for t in t compacted; do ottla topic create $t -p 1 --config delete.retention.ms=1 \
                 --config segment.ms=1 --config min.cleanable.dirty.ratio=0 \
                 && printf 'gone:1\\nold:1\\n' | ottla produce $t -k :; done \
                 && ottla topic alter compacted --force --config cleanup.policy=compact";
    let (source, here) = mirrored(setup, &[("log.cleaner.backoff.ms", "10")]).await;
    here.ok("ottla mirror describe m --wait && ottla rule set keep --topics '*' --protected && ottla mirror pause m");
    source.ok("ottla topic alter t --force --config cleanup.policy=compact");
    let keys_of = |topic: &str| KEYS.replace(" t ", &format!(" {topic} "));
    for topic in ["t", "compacted"] {
        source.ok(&format!("echo gone:- | ottla produce {topic} -k : --null-marker -"));
        let write = format!("echo kept:1 | ottla produce {topic} -k :");
        source.until(&format!("{write} && {}", keys_of(topic)), |left| !left.contains("gone"));
    }
    here.ok("ottla mirror resume m");
    here.until("ottla mirror describe m || true", |shown| shown.contains("it is protected"));

    source.ok("ottla topic alter t --config cleanup.policy=delete");
    let said = here.ok("ottla mirror promote m");
    assert!(said.contains("topic t: the mirror may have skipped tombstones"), "{said}");
    assert!(!said.contains("topic compacted: the mirror may have skipped"), "{said}");
    assert!(here.ok(KEYS).starts_with("gone old kept "));
    assert!(here.ok(&keys_of("compacted")).starts_with("old kept "));
}
