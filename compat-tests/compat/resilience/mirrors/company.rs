//! A small company moves to another cluster in two stages, as `docs/mirrors.md` advises.
//!
//! The team `shop` moves first, with its orders, its queue of jobs, and the schemas of both teams. The team `billing`
//! works on at the source for a while, and changes a schema there. In the end, every record must decode to what was
//! written, and every user must have the same rights as before.

mod site;

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::compat::harness::Harness;
use crate::wait::eventually;
use site::Site;

/// No topic begins with `com.` or `billing.`: these ACLs are for subjects, and for topics that are created later.
const ACLS: &str = r#"acls:
  - {principal: "User:shop", topic: orders, allow: [Read, Write]}
  - {principal: "User:shop", topic: jobs, allow: [Read, Write]}
  - {principal: "User:shop", topic: com.shop., pattern: prefixed, allow: [Write]}
  - {principal: "User:billing", topic: invoices, allow: [Read, Write]}
  - {principal: "User:billing", topic: ledger, allow: [Read, Write]}
  - {principal: "User:billing", topic: rates, allow: [Read, Write]}
  - {principal: "User:billing", topic: com.payroll., pattern: prefixed, allow: [Write]}
  - {principal: "User:billing", topic: billing., pattern: prefixed, allow: [Create]}
  - {principal: "User:analyst", topic: "*", allow: [Read]}
  - {principal: "User:analyst", topic: ledger, deny: [All]}
  - {principal: "User:analyst", topic: com.payroll., pattern: prefixed, deny: [All]}
"#;

/// Commands, each with the users who may run it.
const RIGHTS: [(&str, &[&str]); 7] = [
    ("consume orders --from earliest --max-messages 1", &["shop", "analyst"]),
    ("consume invoices --from earliest --max-messages 1", &["billing", "analyst"]),
    ("consume ledger --from earliest --max-messages 1", &["billing"]),
    ("schema get orders-value", &["shop", "analyst"]),
    ("schema get com.shop.Address", &["shop", "analyst"]),
    ("schema get com.payroll.Salary", &["billing"]),
    ("topic create billing.next --dry-run", &["billing"]),
];

const FIRST_STAGE: &str = "mirror promote old --topic orders --topic jobs";

/// The values that were written to each topic, as `ottla consume` must print them.
#[derive(Default)]
struct Written(BTreeMap<&'static str, String>);

pub fn run(harness: &Harness, name: &str) -> Result<String> {
    let dir = harness.folder(name)?;
    let old = Site::start(&dir.join("old"), "b2xkLXNpdGUtb2YtYS1jbw")?;
    let new = Site::start(&dir.join("new"), "bmV3LXNpdGUtb2YtYS1jbw")?;
    let mut written = Written::default();
    found_company(&old, &mut written)?;
    check_rights(&old)?;
    let acls = old.run("acl list")?;

    old.run("quota set --client ottla-mirror consumer_byte_rate=20KiB")?;
    new.run(&format!("mirror create old --from {} --acls --refresh 1s", old.address()))?;
    eventually("the copy is complete", || new.run("mirror describe old --wait --max-wait 30s"))?;
    add_acl_of_future_topics(&new)?;
    move_shop(&old, &new, &mut written)?;
    let new = new.restart()?;
    change_schemas_on_both_sides(&old, &new, &mut written)?;
    open_dead_letter_queue(&new, &mut written)?;
    move_ledger_to_tier(&old, &new, &mut written)?;
    delete_rate_unseen(&old, &new)?;
    move_billing(&old, &new, &mut written)?;
    drop(old);

    let new = new.restart()?;
    written.check(&new)?;
    check_rights(&new)?;
    let copied = new.run("acl list")?;
    ensure!(copied == acls, "the ACLs were\n{acls}and are\n{copied}");
    let records: usize = written.0.values().map(|values| values.lines().count()).sum();
    Ok(format!("{records} records decode to what was written, and three users have the rights that they had"))
}

fn found_company(old: &Site, written: &mut Written) -> Result<()> {
    old.run("topic create orders jobs invoices")?;
    old.run("topic create ledger --config segment.ms=100")?;
    old.run("topic create dlq.jobs --config errors.deadletterqueue.group.enable=true")?;
    old.run("topic create rates --config cleanup.policy=compact --config delete.retention.ms=1")?;
    old.run("topic create clicks --config remote.storage.enable=true --config local.retention.ms=1")?;
    old.run(
        "config set --group workers share.auto.offset.reset=earliest errors.deadletterqueue.topic.name=dlq.jobs \
         errors.deadletterqueue.copy.record.enable=true",
    )?;
    old.attempt("apply -", ACLS)?.ok()?;
    eventually("the ACLs are in force", || register(old, "billing", "com.payroll.Salary", &["amount"]))?;
    register(old, "shop", "com.shop.Address", &["zip"])?;
    register(old, "shop", "orders-value", &["id", "count"])?;
    register(old, "billing", "invoices-value", &["id", "total"])?;
    written.record(old, "shop", "orders", r#"{"id":1,"count":2}"#)?;
    written.record(old, "billing", "invoices", r#"{"id":1,"total":30}"#)?;
    written.text(old, "ledger", "opening balance")?;
    written.text(old, "clicks", "first click")?;
    written.text(old, "jobs", "first bad job")?;
    old.reject_job(0)?;
    written.expect("dlq.jobs", "first bad job");
    eventually("the first dead letter is written", || written.check_topic(old, "dlq.jobs"))?;

    // The rates are more than the quota lets the mirror read at once.
    old.run_as("billing", "produce rates -k :", "withdrawn:1\n")?;
    for batch in 0..20 {
        let value = "9".repeat(20_000);
        old.run_as("billing", "produce rates -k :", &format!("rate-{batch}:{value}\n"))?;
        written.expect("rates", &value);
    }
    old.wait_for_tier("clicks")
}

/// The mirror cannot tell the prefix `billing.` from one whose topics the source hides, so it only reports that ACL.
fn add_acl_of_future_topics(new: &Site) -> Result<()> {
    eventually("the ACL is reported", || {
        let described = new.run("mirror describe old")?;
        ensure!(described.contains("the right Create on the prefix billing."), "{described}");
        Ok(())
    })?;
    let on = "--topic billing. --resource-pattern-type prefixed";
    new.run(&format!("acl add --allow-principal User:billing {on} --operation Create")).map(drop)
}

/// Promotes the shop's topics and `_schemas`, but forgets the dead letter queue.
fn move_shop(old: &Site, new: &Site, written: &mut Written) -> Result<()> {
    let rehearsal = eventually("the dry run passes", || new.run(&format!("{FIRST_STAGE} --dry-run")))?;
    for forgotten in ["dlq.jobs", "_schemas"] {
        let advice = format!("ottla mirror promote old --topic {forgotten}");
        ensure!(rehearsal.contains(&advice), "the dry run does not name {forgotten}: {rehearsal}");
    }
    written.record(old, "shop", "orders", r#"{"id":2,"count":5}"#)?;
    old.run("acl add --deny-principal User:shop --topic orders --topic jobs --operation Write")?;
    new.run(&format!("{FIRST_STAGE} --topic _schemas --max-wait 50s"))?;
    written.record(new, "shop", "orders", r#"{"id":3,"count":1}"#)
}

/// The two new schemas have three numbers each, so either would decode the other's records without an error.
fn change_schemas_on_both_sides(old: &Site, new: &Site, written: &mut Written) -> Result<()> {
    let here = register(new, "shop", "orders-value", &["id", "discount", "count"])?;
    let there = register(old, "billing", "invoices-value", &["id", "tax", "total"])?;
    ensure!(here != there, "both registries have given out the id {here}");
    written.record(new, "shop", "orders", r#"{"id":4,"discount":10,"count":7}"#)?;
    written.record(old, "billing", "invoices", r#"{"id":2,"tax":19,"total":119}"#)?;

    let described = new.run("mirror describe old --wait --max-wait 50s")?;
    ensure!(described.contains("ottla schema import"), "nothing tells of the source's new schema: {described}");
    let schemas = old.run("schema export")?;
    new.attempt("schema import -", &schemas)?.ok()?;
    written.check_topic(new, "invoices")
}

fn open_dead_letter_queue(new: &Site, written: &mut Written) -> Result<()> {
    written.text(new, "jobs", "second bad job")?;
    // The stop record has the offset 1.
    new.reject_job(2)?;
    let command = "mirror promote old --topic dlq.jobs";
    eventually("health names the waiting dead letter", || {
        let health = new.attempt("cluster health", "")?.stdout;
        ensure!(health.contains(&format!("`ottla {command}`")), "{health}");
        Ok(())
    })?;
    new.run(command)?;
    written.expect("dlq.jobs", "second bad job");
    eventually("the dead letter is written", || written.check_topic(new, "dlq.jobs"))
}

/// The ledger gets a longer retention at the source, and a tier to hold it. The copy must get both.
fn move_ledger_to_tier(old: &Site, new: &Site, written: &mut Written) -> Result<()> {
    // A running copy keeps the segment with its last record, so only an earlier one can leave the disk.
    written.text(old, "ledger", "interim balance")?;
    old.run("config set --topic ledger remote.storage.enable=true local.retention.ms=1 retention.ms=365d")?;
    new.wait_for_tier("ledger")
}

/// Deletes a key while the mirror does not look, so that the copy must be compared with the throttled source.
fn delete_rate_unseen(old: &Site, new: &Site) -> Result<()> {
    new.run("mirror pause old --topic rates")?;
    old.run_as("billing", "produce rates -k : --null-marker -", "withdrawn:-\n")?;
    eventually("the source has dropped the tombstone", || {
        // The cleaner works only on a log that grows. It drops these tombstones too.
        old.run_as("billing", "produce rates -k : --null-marker -", "filler:-\n")?;
        let keys = old.run("consume rates --from earliest --until latest -f %k\\n")?;
        ensure!(!keys.contains("withdrawn"), "it has {keys}");
        Ok(())
    })?;
    new.run("mirror resume old --topic rates").map(drop)
}

fn move_billing(old: &Site, new: &Site, written: &mut Written) -> Result<()> {
    written.text(old, "ledger", "closing balance")?;
    eventually("the dry run passes", || new.run("mirror promote old --dry-run"))?;
    new.run("mirror promote old --max-wait 50s")?;
    written.record(new, "billing", "invoices", r#"{"id":3,"tax":7,"total":107}"#)?;
    new.run("mirror delete old")?;
    new.wait_for_tier("clicks")
}

/// Registers a record of numbers, and returns its id.
fn register(site: &Site, user: &str, subject: &str, fields: &[&str]) -> Result<Value> {
    let fields = Vec::from_iter(fields.iter().map(|name| json!({"name": name, "type": "long", "default": 0})));
    let schema = json!({"type": "record", "name": subject.trim_end_matches("-value"), "fields": fields});
    let answer = site.run_as(user, &format!("schema register {subject} - --type avro --json"), &schema.to_string())?;
    Ok(serde_json::from_str::<Value>(&answer)?["id"].clone())
}

fn check_rights(site: &Site) -> Result<()> {
    for (command, allowed) in RIGHTS {
        for user in ["shop", "billing", "analyst"] {
            let output = site.attempt_as(user, command, "")?;
            let may = output.status == 0;
            ensure!(may == allowed.contains(&user), "`{command}` as {user}: {}{}", output.stdout, output.stderr);
        }
    }
    Ok(())
}

impl Written {
    fn expect(&mut self, topic: &'static str, value: &str) {
        let values = self.0.entry(topic).or_default();
        values.push_str(value);
        values.push('\n');
    }

    /// Writes a record with the latest schema of its topic.
    fn record(&mut self, site: &Site, user: &str, topic: &'static str, value: &str) -> Result<()> {
        site.run_as(user, &format!("produce {topic} --value-subject {topic}-value"), value)?;
        self.expect(topic, value);
        Ok(())
    }

    fn text(&mut self, site: &Site, topic: &'static str, value: &str) -> Result<()> {
        site.attempt(&format!("produce {topic}"), value)?.ok()?;
        self.expect(topic, value);
        Ok(())
    }

    fn check_topic(&self, site: &Site, topic: &str) -> Result<()> {
        let printed = site.run(&format!("consume {topic} --from earliest --until latest"))?;
        // A tombstone that the cleaner has not dropped yet prints as `null`.
        let read = Vec::from_iter(printed.lines().filter(|line| *line != "null"));
        ensure!(self.0[topic].lines().eq(read), "{topic} has {printed:.500}");
        Ok(())
    }

    fn check(&self, site: &Site) -> Result<()> {
        for topic in self.0.keys() {
            self.check_topic(site, topic)?;
        }
        Ok(())
    }
}
