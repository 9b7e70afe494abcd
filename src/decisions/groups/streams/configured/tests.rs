//! Tests of partition counts and internal topics.

use super::*;
use crate::streams::CopartitionGroup;
use crate::streams::tests::kit::{cluster, internal, subtopology, topology};

/// Returns the missing topics with their partition counts, or else the problem, or else the numbers of tasks.
fn outcome(subtopologies: Vec<Subtopology>, topics: &[(&str, usize)]) -> String {
    let words: Vec<_> = match Configured::of(&topology(subtopologies), &cluster(topics)) {
        Err(error) => vec![format!("{:?}: {}", error.code, error.message.unwrap())],
        Ok(it) if !it.missing.is_empty() => {
            it.missing.iter().map(|it| format!("{}={}", it.name, it.partitions)).collect()
        }
        Ok(Configured { problem: Some(status), .. }) => vec![format!("{:?}: {}", status.code, status.detail)],
        Ok(it) => it.workloads.values().map(|it| it.tasks.to_string()).collect(),
    };
    words.join(" ")
}

/// Makes a subtopology join all its inputs.
fn joining(subtopology: Subtopology) -> Subtopology {
    let all = |count: usize| (0..count as i16).collect();
    let (sources, repartition_sources) = (all(subtopology.sources.len()), all(subtopology.repartition_sources.len()));
    let group = CopartitionGroup { sources, repartition_sources, source_patterns: vec![] };
    Subtopology { copartition_groups: vec![group], ..subtopology }
}

#[test]
fn counts_follow_the_largest_input_through_a_chain_in_any_order() {
    let chain = || vec![subtopology("0", "r2 > c"), subtopology("1", "r1 > r2"), subtopology("2", "a b > r1")];
    assert_eq!(outcome(chain(), &[("a", 3), ("b", 5)]), "r2=5 c=5 r1=5");
    assert_eq!(outcome(chain(), &[("a", 3), ("b", 5), ("r1", 5), ("r2", 5), ("c", 5)]), "5 5 5");
    assert_eq!(outcome(chain(), &[("a", 3)]), "MissingSourceTopics: Source topics b are missing.");
    assert_eq!(
        outcome(chain(), &[("a", 3), ("b", 6), ("r1", 5)]),
        "IncorrectlyPartitionedTopics: Existing topic r1 has different number of partitions: expected 6, found 5"
    );
}

#[test]
fn joined_repartition_topics_get_one_count() {
    let writers = || vec![subtopology("0", "a > r1"), subtopology("1", "b > r2")];
    let with =
        |reader: Subtopology| outcome([writers(), vec![joining(reader)]].concat(), &[("a", 2), ("b", 3), ("d", 7)]);
    assert_eq!(with(subtopology("2", "r1 r2 >")), "r2=3 r1=3");
    assert_eq!(with(subtopology("2", "d r1 r2 >")), "r2=7 r1=7");
    let fixed = |sources| Subtopology {
        repartition_sources: vec![internal("r1", 9), internal("r2", 0)],
        ..subtopology("2", sources)
    };
    assert_eq!(with(fixed(">")), "r2=9 r1=9");
    assert_eq!(
        with(fixed("d >")),
        "IncorrectlyPartitionedTopics: Number of partitions [9] of repartition topic [r1] doesn't match number of \
         partitions [7] of the source topic."
    );
    assert_eq!(
        with(subtopology("2", "a d >")),
        "IncorrectlyPartitionedTopics: Following topics do not have the same number of partitions: [{a=2, d=7}]"
    );
}

#[test]
fn counts_that_cannot_be_derived_make_the_topology_invalid() {
    let cases = [
        (vec![subtopology("0", "r1 > r2"), subtopology("1", "r2 > r1")], "There may be loops"),
        (vec![subtopology("0", "r1 >")], "never used as a sink"),
        (vec![subtopology("0", "> c")], "No source topics found for subtopology 0"),
    ];
    for (subtopologies, reason) in cases {
        let outcome = outcome(subtopologies, &[]);
        assert!(outcome.starts_with("STREAMS_INVALID_TOPOLOGY") && outcome.contains(reason), "{outcome}");
    }
}

#[test]
fn a_topology_with_too_many_partitions_gets_neither_topics_nor_tasks() {
    let huge = |id| Subtopology { repartition_sources: vec![internal("r1", i32::MAX)], ..subtopology(id, ">") };
    assert_eq!(
        outcome(vec![huge("0"), huge("1")], &[]),
        "IncorrectlyPartitionedTopics: The topology reads 4294967294 partitions, but a streams group can read at most \
         50000."
    );
}
