//! Migrates a group from the classic to the consumer protocol and back, member by member, and checks that every record
//! is read.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use kafka_protocol::messages::ListGroupsRequest;

use super::super::Entry;
use super::super::harness::Harness;
use super::member::Member;
use super::verifiable::check_all_read;
use super::{layout, until, write_one_more};
use crate::raw::{Connection, admin};

const PARTITIONS: i32 = 6;

/// Assignors of the classic members, keyed by the last word of the check's name.
const ASSIGNORS: &[(&str, &str)] = &[
    ("range", "org.apache.kafka.clients.consumer.RangeAssignor"),
    ("cooperative", "org.apache.kafka.clients.consumer.CooperativeStickyAssignor"),
];

pub fn entries() -> Vec<Entry> {
    ASSIGNORS
        .iter()
        .map(|(kind, assignor)| Entry::shared_with(format!("groups migration {kind}"), *assignor, migrate))
        .collect()
}

fn migrate(harness: &Harness, name: &str, assignor: &str) -> Result<String> {
    let folder = harness.folder(name)?;
    let topic = name.replace(' ', "-");
    harness.with_broker("groups", layout(), |target| {
        let mut connection = Connection::open(&target.address)?;
        admin::create(&mut connection, &topic, PARTITIONS)?;
        let start = |name, args: &[&str]| Member::start(name, &target.address, &folder, &topic, &topic, args);
        let classic = |name| {
            let args = ["--group-protocol", "classic", "--assignment-strategy", assignor, "--session-timeout", "6000"];
            start(name, &args)
        };
        let consumer = |name| start(name, &["--group-protocol", "consumer"]);
        let mut migration = Migration { connection, topic: &topic, written: 0 };

        let (a, b) = (classic("a")?, classic("b")?);
        migration.check_assignment("two classic members join", "Classic", &[&a, &b])?;
        let c = consumer("c")?;
        migration.check_assignment("a member of the consumer protocol joins", "Consumer", &[&a, &b, &c])?;
        a.stop()?;
        let d = consumer("d")?;
        migration.check_assignment("a consumer protocol member replaces a classic one", "Consumer", &[&b, &c, &d])?;
        b.stop()?;
        migration.check_assignment("all members use the consumer protocol", "Consumer", &[&c, &d])?;
        let e = classic("e")?;
        migration.check_assignment("a classic member joins again", "Consumer", &[&c, &d, &e])?;
        c.stop()?;
        d.kill();
        migration.check_assignment("the last member of the consumer protocol is killed", "Classic", &[&e])?;
        let f = classic("f")?;
        migration.check_assignment("a second classic member joins the downgraded group", "Classic", &[&e, &f])?;
        e.stop()?;
        f.stop()?;
        target.ensure_running()?;
        let mut read = Vec::new();
        for member in [&a, &b, &c, &d, &e, &f] {
            read.extend(member.read()?);
        }
        let twice = check_all_read(read, &migration.ends())?;
        Ok(format!("read {} records, {twice} of them twice", i64::from(PARTITIONS) * migration.written))
    })
}

struct Migration<'a> {
    connection: Connection,
    topic: &'a str,
    /// Records produced to each partition.
    written: i64,
}

impl Migration<'_> {
    /// Waits until each partition has exactly one owner and each member owns at least one partition. Then checks that
    /// the group's type is `kind`, and that the members read newly produced records.
    fn check_assignment(&mut self, what: &str, kind: &str, members: &[&Member]) -> Result<()> {
        let all: Vec<i32> = (0..PARTITIONS).collect();
        let is_assigned = || -> Result<bool> {
            let mut owned = Vec::new();
            for member in members {
                let partitions = member.owned()?.now;
                if partitions.is_empty() {
                    return Ok(false);
                }
                owned.extend(partitions);
            }
            owned.sort_unstable();
            Ok(owned == all)
        };
        until(what, is_assigned, || {
            format!("{:?}", members.iter().map(|it| it.owned().map(|it| it.now)).collect::<Vec<_>>())
        })?;
        let request = ListGroupsRequest::default();
        let groups = self.connection.call(5, &request)?.groups;
        let seen = groups.iter().find(|group| *group.group_id == *self.topic).map(|group| group.group_type.as_str());
        ensure!(seen.is_some_and(|seen| seen.eq_ignore_ascii_case(kind)), "{what}: group type is {seen:?}, not {kind}");
        self.write()?;
        let end = self.written;
        until(
            what,
            || {
                let mut last_read = BTreeMap::new();
                for (part, _, last) in members.iter().map(|it| it.read()).collect::<Result<Vec<_>>>()?.concat() {
                    let highest = last_read.entry(part).or_insert(0);
                    *highest = last.max(*highest);
                }
                Ok(all.iter().all(|part| last_read.get(part) == Some(&(end - 1))))
            },
            || "some new records have not been read".to_owned(),
        )
    }

    fn write(&mut self) -> Result<()> {
        write_one_more(&mut self.connection, self.topic, PARTITIONS)?;
        self.written += 1;
        Ok(())
    }

    fn ends(&self) -> BTreeMap<i32, i64> {
        (0..PARTITIONS).map(|part| (part, self.written)).collect()
    }
}
