//! Who is connected, what each user transfers, which topics are in use, and who has changed what.

use std::ops::RangeInclusive;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::ApiVersionsRequest;
use serde_json::{Value, json};

use super::Site;
use crate::kit::process::Process;
use crate::kit::{Kind, metrics, paths, programs, stopwatch};
use crate::raw::{Connection, leader};
use crate::wait::eventually;

const RECORDS: usize = 200;
const RECORD_BYTES: usize = 1_000;
/// The bytes of all records, with at most a fifth more for the protocol.
const TRANSFERRED: RangeInclusive<u64> = (RECORDS * RECORD_BYTES) as u64..=(RECORDS * RECORD_BYTES * 6 / 5) as u64;
/// A broker converts its times between two clocks, and may be preempted between reading the one and the other.
const SLACK_MS: u64 = 500;

/// When each thing was done, in milliseconds since 1970.
pub struct Traffic {
    created: RangeInclusive<u64>,
    written: RangeInclusive<u64>,
    read: RangeInclusive<u64>,
    polled: RangeInclusive<u64>,
    changed: RangeInclusive<u64>,
}

fn timed<T>(work: impl FnOnce() -> Result<T>) -> Result<RangeInclusive<u64>> {
    let began = stopwatch::now_ms();
    work()?;
    Ok(began..=stopwatch::now_ms())
}

pub fn make_traffic(site: &Site) -> Result<Traffic> {
    let created = timed(|| site.json("topic create u-orders u-polled u-forgotten u-ledger u-grouped _u-own -p 3"))?;
    site.json("topic create u-moved -p 1 -r 2 --config min.insync.replicas=1")?;
    site.json("rule set keep --topics u-ledger --protected")?;
    site.json("group seek u-resting u-grouped --to-earliest")?;
    let written = timed(|| produce(site))?;
    let read = timed(|| run_as(site, "billing", "consume u-orders --from earliest --until latest", b""))?;
    let polled = timed(|| poll(site))?;
    let changed = timed(|| site.json("config set --topic u-orders max.message.bytes=7654321"))?;
    Ok(Traffic { created, written, read, polled, changed })
}

fn produce(site: &Site) -> Result<String> {
    let records = format!("{:RECORD_BYTES$}\n", 0).repeat(RECORDS);
    run_as(site, "shop", "produce u-orders --compression none", records.as_bytes())
}

/// Fetches from the empty topic `u-polled`.
fn poll(site: &Site) -> Result<()> {
    for address in site.cluster.address_list() {
        leader::fetch(&mut Connection::open(&address)?, "u-polled", 0, false)?;
    }
    Ok(())
}

/// Returns the words of a command for a user, whose client id is `USER-app`.
fn words_as(site: &Site, user: &str, line: &str) -> Vec<String> {
    let port = site.cluster.nodes()[0].layout().listeners[0].port;
    let options = format!(
        "-b localhost:{port} -X client.id={user}-app -X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=SCRAM-SHA-256 -X"
    );
    let mut words = Vec::from_iter(line.split(' ').chain(options.split(' ')).map(str::to_owned));
    words.push(format!("sasl.jaas.config=x.ScramLoginModule required username={user} password=secret;"));
    words
}

fn run_as(site: &Site, user: &str, line: &str, input: &[u8]) -> Result<String> {
    programs::ottla(&Vec::from_iter(words_as(site, user, line).iter().map(String::as_str)), input)?.ok()
}

pub fn ask(site: &Site, traffic: &Traffic) -> Result<String> {
    ask_for_topics(site, traffic).context("the topics")?;
    ask_for_changes(site, traffic).context("the audit list")?;
    ask_for_clients(site).context("the clients")?;
    Ok("clients, costs, uses and changes are as they were made".to_owned())
}

fn ensure_during(value: &Value, range: &RangeInclusive<u64>) -> Result<()> {
    let allowed = range.start() - SLACK_MS..=range.end() + SLACK_MS;
    ensure!(value.as_u64().is_some_and(|time| allowed.contains(&time)), "{value} is not within {range:?}");
    Ok(())
}

fn ask_for_topics(site: &Site, traffic: &Traffic) -> Result<()> {
    let topic = |name: &str| anyhow::Ok(site.json(&format!("topic list {name}"))?["topics"][0].take());
    let orders = topic("u-orders")?;
    ensure_during(&orders["last_write"], &traffic.written).context("the last write")?;
    ensure_during(&orders["last_read"], &traffic.read).context("the last read")?;
    ensure_during(&orders["watched_since"], &traffic.created).context("the time watched")?;
    ensure!(orders["size_bytes"].as_u64().is_some_and(|size| TRANSFERRED.contains(&size)), "{orders}");
    let polled = topic("u-polled")?;
    ensure_during(&polled["last_read"], &traffic.polled).context("the empty fetch")?;
    let forgotten = topic("u-forgotten")?;
    ensure!(forgotten["last_write"].is_null() && forgotten["last_read"].is_null(), "replication counts: {forgotten}");
    ensure_unused(site, &[])
}

fn ask_for_changes(site: &Site, traffic: &Traffic) -> Result<()> {
    let audit = site.json("audit 7654321")?;
    let changes = audit["changes"].as_array().context("no changes")?;
    ensure!(changes.len() == 1 && changes[0]["resource"] == "topic u-orders", "{audit}");
    ensure_during(&changes[0]["timestamp"], &traffic.changed)?;
    ensure!(audit["complete_since"].as_u64() <= Some(*traffic.created.start()), "the restart has left a gap: {audit}");
    for (range, count) in
        [("--since 1h", 1), ("--until 1h", 0), ("--since 2020-01-01 --until 1s", 1), ("--since 1s", 0)]
    {
        let audit = site.json(&format!("audit 7654321 {range}"))?;
        ensure!(audit["changes"].as_array().map(Vec::len) == Some(count), "{range}: {audit}");
    }
    Ok(())
}

fn ask_for_clients(site: &Site) -> Result<()> {
    produce(site)?;
    let mut consume = Command::new(paths::ottla()?);
    consume.args(words_as(
        site,
        "billing",
        &format!("consume u-orders --from earliest --max-messages {}", 9 * RECORDS),
    ));
    let consumer = Process::start(consume, &site.dir.join("consumer.log"))?;
    let id = site.cluster.ids()[1];
    let mut old_client = Connection::open(&site.cluster.broker(id)?.address())?;
    let hello = ApiVersionsRequest::default().with_client_software_name("relic".into());
    old_client.call(3, &hello.with_client_software_version("0.9".into()))?;

    let listed = site.json("client list --software relic?0.*")?;
    let relic = &listed["clients"][0];
    let found = json!([relic["client_id"], relic["host"], relic["mechanism"], relic["brokers"], relic["connections"]]);
    ensure!(found == json!(["judge", "127.0.0.1", "none", [id], 1]) && listed["clients"][1].is_null(), "{listed}");
    eventually("the consumer has read the records from before and after the restart", || {
        let listed = site.json("client list --mechanism SCRAM-*")?;
        let billing = &listed["clients"][0];
        let found = json!([billing["principal"], billing["client_id"], billing["listener"], billing["mechanism"]]);
        ensure!(found == json!(["User:billing", "billing-app", super::LOGIN_LISTENER, "SCRAM-SHA-256"]), "{listed}");
        ensure!(listed["clients"][1].is_null(), "the producer has left: {listed}");
        ensure!(billing["bytes_out"].as_u64() >= Some(2 * TRANSFERRED.start()), "{listed}");
        Ok(())
    })?;
    consumer.kill();

    // The counters began anew with the restart. Since then, shop has written the records once, and billing has read
    // twice as many. The nodes, which replicate as User:ANONYMOUS, must not count.
    let written = bytes_of(site, "User:shop", "bytes_in")?;
    let read = bytes_of(site, "User:billing", "bytes_out")?;
    ensure!(TRANSFERRED.contains(&written) && TRANSFERRED.contains(&(read / 2)), "{written} in, {read} out");
    let of_operator = site.json("client list --user ANONYMOUS")?["principals"][0].take();
    ensure!(of_operator["bytes_out"].as_u64() < Some(*TRANSFERRED.start()), "replication counts: {of_operator}");
    let all = site.run("client list --internal", b"")?.ok()?;
    ensure!(all.contains("-fetcher-") && !site.run("client list", b"")?.ok()?.contains("-fetcher-"), "{all}");
    Ok(())
}

/// Returns a counter of a principal, once the command and the metrics agree on it.
fn bytes_of(site: &Site, principal: &str, counter: &str) -> Result<u64> {
    eventually("the metrics have the same bytes as the command", || {
        let listed = site.json(&format!("client list --by-principal --user {principal}"))?;
        let series = format!("ottla_principal_{counter}_total{{principal=\"{principal}\"}} ");
        let mut sum = 0;
        for node in site.cluster.nodes() {
            let page = metrics::scrape(&metrics::address(&node.log(Kind::Ottla))?)?;
            sum += page.lines().find_map(|line| line.strip_prefix(&series)).unwrap_or("0").parse::<u64>()?;
        }
        ensure!(listed["principals"][0][counter] == sum, "the metrics have {sum}: {listed}");
        Ok(sum)
    })
}

fn ensure_unused(site: &Site, expected: &[&str]) -> Result<()> {
    let listed = eventually("all brokers answer", || site.json("topic list *u-* --unused 7d"))?;
    let names = Vec::from_iter(listed["topics"].as_array().context("no topics")?.iter().map(|topic| &topic["name"]));
    ensure!(names == expected, "the unused topics should be {expected:?}: {listed}");
    Ok(())
}

pub fn ask_eight_days_later(site: &mut Site) -> Result<()> {
    site.cluster.preload(&site.dir, "later_clock")?;
    site.restart_one_by_one()?;
    ensure_unused(site, &["u-forgotten", "u-moved", "u-orders", "u-polled"])?;

    poll(site)?;
    produce(site)?;
    site.run("migrate check", b"")?;
    ensure_unused(site, &["u-forgotten", "u-moved"]).context("after an empty fetch, a write and a scan")?;
    site.json("partition move --topic u-moved --replication-factor 3")?;
    ensure_unused(site, &["u-forgotten"]).context("with a new replica")?;

    let id = site.cluster.ids()[2];
    site.cluster.stop(id)?;
    let output = site.run("topic list --unused 7d", b"")?;
    let names_broker = output.stderr.contains(&format!("broker {id}"));
    let is_refused = output.status == 1 && output.stdout.lines().count() == 1 && names_broker;
    ensure!(is_refused, "nothing is proven while a replica is down: {output:?}");
    std::fs::remove_file(site.cluster.log_dir(id)?.join("ottla-topic-use"))?;
    site.cluster.start_again(id)?;
    site.wait_until_in_sync()?;
    ensure_unused(site, &[]).context("after a lost file")
}
