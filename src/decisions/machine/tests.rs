//! The shard's guarantee: no effect is released before the records that it depends on are committed.

use model::{Offset, Timestamp};

use crate::transcript::Transcript;
use crate::{Append, EventContext, Machine, Outcome, RejectedAppend, Scope, Shard};

/// A machine that sums numbers. The event 0 reads the sum and writes no record.
struct Sum;

/// A machine with one sum per letter. Each letter is its own scope. The event `(letter, n)` appends two identical
/// records, so it adds `n` to the sum twice. If `n` is 0, the event only reads the sum. An event with an uppercase
/// letter is a query ([`Machine::is_query`]).
#[derive(Default)]
struct Letters {
    /// The letter of each rejected record, in order.
    rejected: Vec<char>,
}

impl Machine for Sum {
    type State = i64;
    type Event = i64;
    type Record = i64;
    type Effect = String;

    fn decide(&mut self, sum: &i64, at: EventContext, n: i64) -> Outcome<Self> {
        let result = format!("{} at {}", sum + n, at.next);
        if n == 0 { Outcome::effect(result) } else { Outcome::atomic(vec![n], result) }
    }

    fn replay(sum: &mut i64, n: &i64) {
        *sum += n;
    }
}

impl Machine for Letters {
    type State = std::collections::BTreeMap<char, i64>;
    type Event = (char, i64);
    type Record = (char, i64);
    type Effect = String;

    fn decide(&mut self, sums: &Self::State, _: EventContext, (letter, n): (char, i64)) -> Outcome<Self> {
        let lowercase = letter.to_ascii_lowercase();
        let sum = sums.get(&lowercase).copied().unwrap_or_default() + n;
        let records = if n == 0 { vec![] } else { vec![(lowercase, n); 2] };
        let effects = vec![format!("{letter}{sum}")];
        Outcome { records, effects, atomic: false, scope: Scope::Part(lowercase.into()) }
    }

    fn on_append_rejected(&mut self, _: &Self::State, _: EventContext, rejected: &[(char, i64)]) -> Vec<String> {
        self.rejected.extend(rejected.iter().map(|(letter, _)| letter));
        vec!["effect of the rejection".to_owned()]
    }

    fn is_query((letter, _): &(char, i64)) -> bool {
        letter.is_ascii_uppercase()
    }

    fn replay(sums: &mut Self::State, (letter, n): &(char, i64)) {
        *sums.entry(*letter).or_default() += n;
    }
}

/// Simulates a log that accepts every append and commits nothing.
fn appended(append: &Append<(char, i64)>) -> Result<Offset, RejectedAppend<()>> {
    Ok(Offset(append.base.0.min(0)))
}

#[test]
fn a_response_waits_only_for_records_in_its_own_scope() {
    let mut shard = Shard::new(Letters::default());
    let mut send = |letter, n| shard.on_event_written(Timestamp(0), (letter, n), appended).unwrap();
    assert!(send('a', 5).is_empty());
    assert_eq!(send('b', 0), ["b0"]);
    assert!(send('a', 0).is_empty(), "the read should wait for the uncommitted records");
    assert_eq!(send('A', 0), ["A0"], "a query should read the committed state at once");
    assert_eq!(shard.on_committed(Offset(2)), ["a5", "a10"]);
}

#[test]
fn a_response_waits_for_loaded_records_in_its_own_scope() {
    let shard = Shard::resume(Letters::default(), [('a', 5), ('b', 1)].into(), Offset(4));
    let mut shard = shard.with_uncommitted(Offset(1), [Scope::Part('a'.into())].into());
    let mut send = |letter| shard.on_event_written(Timestamp(0), (letter, 0), appended).unwrap();
    assert_eq!(send('b'), ["b1"]);
    assert!(send('a').is_empty(), "the read should wait, since the loaded records may still be lost");
    assert_eq!(send('A'), ["A5"], "a query should see the loaded records, which may already be committed");
    assert!(!shard.is_fully_committed() && shard.on_committed(Offset(3)).is_empty());
    assert_eq!(shard.on_committed(Offset(4)), ["a5"]);
    assert_eq!(shard.on_event_written(Timestamp(0), ('a', 0), appended), Ok(vec!["a5".to_owned()]));
    let mut shard = Shard::resume(Sum, 10, Offset(4)).with_uncommitted(Offset(1), [Scope::Independent].into());
    assert_eq!(shard.on_event(Timestamp(0), 0).effects, ["10 at 4"], "independent records should delay no response");
}

#[test]
fn parked_responses_time_out_without_reverting_their_records() {
    let mut shard = Shard::new(Letters::default());
    for (time, letter) in [(10, 'a'), (20, 'b'), (30, 'c')] {
        assert!(shard.on_event_written(Timestamp(time), (letter, 1), appended).unwrap().is_empty());
    }
    assert_eq!(shard.parked_since(), Some(Timestamp(10)));
    assert_eq!(shard.on_timeout(Timestamp(20), |effect| effect != "b1"), ["a1"]);
    assert_eq!(shard.parked_since(), Some(Timestamp(30)));
    assert_eq!(shard.on_committed(Offset(6)), ["b1", "c1"], "b1 should be exempt from the timeout");
    assert_eq!(shard.committed().values().sum::<i64>(), 6);
}

#[test]
fn rejected_records_are_reverted_and_reported_to_the_machine() {
    let mut shard = Shard::new(Letters::default());
    let reject = |written| move |_: &Append<_>| Err(RejectedAppend { written, error: "full" });
    let rejected = shard.on_event_written(Timestamp(0), ('a', 1), reject(0));
    assert_eq!(rejected, Err((vec!["a1".to_owned(), "effect of the rejection".to_owned()], "full")));
    assert_eq!((shard.next_offset(), shard.latest().len()), (Offset(0), 0));
    assert!(shard.on_event_written(Timestamp(0), ('b', 1), reject(1)).is_err());
    assert_eq!(
        (shard.next_offset(), shard.latest().get(&'b')),
        (Offset(1), Some(&1)),
        "the record that was written should not be reverted"
    );
    assert_eq!(shard.machine().rejected, ['a', 'a', 'b']);
    let append = shard.on_event(Timestamp(0), ('c', 1)).append.unwrap();
    assert_eq!(shard.on_append_rejected(Timestamp(0), &append), ["c1", "effect of the rejection"]);
    assert_eq!((shard.next_offset(), shard.machine().rejected.len()), (Offset(1), 5));
}

#[test]
fn a_read_waits_until_the_records_it_depends_on_are_committed() {
    let mut script = Transcript::new(Sum);
    script.commit = false;
    script.event("add 5", 5).event("read", 0).event("add 2", 2).commit().event("read", 0);
    expect_test::expect![[r#"
        > add 5
        + 5
        > read
        > add 2
        + 2
        > committed
        < "5 at 0"
        < "5 at 1"
        < "7 at 1"
        > read
        < "7 at 2"
    "#]]
    .assert_eq(&script.text());
}

#[test]
fn a_partial_commit_releases_only_the_effects_of_committed_records() {
    let mut shard = Shard::new(Sum);
    let now = Timestamp(0);
    let _ = shard.on_event(now, 5);
    let _ = shard.on_event(now, 2);
    assert_eq!(shard.on_committed(Offset(1)), ["5 at 0"]);
    assert_eq!((*shard.committed(), *shard.latest()), (5, 7));
    assert_eq!(shard.on_committed(Offset(9)), ["7 at 1"], "a commit past the log end should release the rest");
}

#[test]
fn resigning_reverts_uncommitted_records() {
    let mut shard = Shard::resume(Sum, 10, Offset(4));
    let step = shard.on_event(Timestamp(0), 5);
    assert_eq!(step.append.map(|append| (append.base, append.records)), Some((Offset(4), vec![5])));
    assert_eq!(shard.on_resigned(), ["15 at 4"]);
    assert_eq!((*shard.latest(), shard.next_offset()), (10, Offset(4)));
    shard.restore(11, Offset(7));
    assert_eq!(shard.on_event(Timestamp(0), 0).effects, ["11 at 7"]);
}

#[test]
fn a_rejected_append_reverts_its_decision() {
    let mut shard = Shard::new(Sum);
    let now = Timestamp(0);
    let _ = shard.on_event(now, 5);
    let _ = shard.on_event(now, 0);
    let rejected = shard.on_event(now, 2).append.unwrap();
    assert_eq!(shard.on_append_rejected(now, &rejected), ["7 at 1"]);
    assert_eq!((*shard.latest(), shard.next_offset()), (5, Offset(1)));
    let again = shard.on_event(now, 3).append.unwrap();
    assert_eq!(again.base, Offset(1));
    assert_eq!(shard.on_committed(Offset(2)), ["5 at 0", "5 at 1", "8 at 1"]);
}

#[test]
fn effects_are_released_at_once_if_the_append_commits_their_records() {
    let mut shard = Shard::new(Sum);
    let now = Timestamp(0);
    let commit_all =
        |append: &crate::Append<i64>| Ok::<_, RejectedAppend<&str>>(append.base.plus(append.records.len() as i64));
    let commit_none = |append: &crate::Append<i64>| Ok::<_, RejectedAppend<&str>>(append.base);
    assert_eq!(shard.on_event_written(now, 5, commit_all), Ok(vec!["5 at 0".to_owned()]));
    assert_eq!(shard.on_event_written(now, 2, commit_none), Ok(vec![]));
    assert_eq!(
        shard.on_event_written(now, 0, commit_none),
        Ok(vec![]),
        "the read should wait for the uncommitted record"
    );
    assert_eq!((*shard.committed(), *shard.latest(), shard.next_offset()), (5, 7, Offset(2)));
    assert_eq!(
        shard.on_event_written(now, 1, |_| Err(RejectedAppend { written: 0, error: "full" })),
        Err((vec!["8 at 2".to_owned()], "full"))
    );
    assert_eq!((*shard.committed(), *shard.latest(), shard.next_offset()), (5, 7, Offset(2)));
    let released = shard.on_event_written(now, 4, commit_all).unwrap();
    assert_eq!(released, ["7 at 1", "7 at 2", "11 at 2"], "the effects of earlier records should be released first");
    assert_eq!((*shard.committed(), *shard.latest()), (11, 11));
}

#[test]
fn resigning_restores_the_committed_state() {
    let mut shard = Shard::new(Sum);
    let now = Timestamp(0);
    let commit_all = |append: &crate::Append<i64>| Ok::<_, RejectedAppend<&str>>(append.base.plus(1));
    let commit_none = |_: &crate::Append<i64>| Ok::<_, RejectedAppend<&str>>(Offset(1));
    assert!(shard.on_event_written(now, 5, commit_all).is_ok());
    assert!(shard.on_event_written(now, 2, commit_none).is_ok() && shard.on_event_written(now, 3, commit_none).is_ok());
    assert_eq!(shard.on_resigned(), ["7 at 1", "10 at 2"]);
    assert_eq!((*shard.latest(), shard.next_offset()), (5, Offset(1)));
}
