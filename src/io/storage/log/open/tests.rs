//! The cases of the plan. `log/tests/crashes` opens real logs after every step of a crash.

use model::Offset;

use super::indexes::Unsound;
use super::plan::Content::{GoodPart, InvalidTail, Whole};
use super::plan::Step::*;
use super::plan::{Content, Findings, Found};

const FIRST: Offset = Offset(0);
const SECOND: Offset = Offset(10);

/// The first of two segments should end at 10.
fn findings(recovery_point: i64, content: Content, end: i64) -> Findings {
    let recovery_point = Offset(recovery_point);
    let first = Found { base: FIRST, end: Some(Offset(end)), next_base: Some(SECOND), content, ..Found::default() };
    let segments = vec![first, Found { base: SECOND, end: Some(Offset(20)), ..Found::default() }];
    Findings { recovery_point, synced_upto: recovery_point, is_repairable: true, segments, ..Findings::default() }
}

#[test]
fn a_crash_ends_a_log_and_damage_leaves_a_hole() {
    let hole = || MarkHole { base: FIRST, from: Offset(7) };
    let damaged = GoodPart { of: FIRST, ends_in_garbage: true };
    let cases = [
        ("a clean stop", Findings { is_clean: true, ..findings(20, Whole, 10) }, vec![], 20),
        ("a kill", findings(10, Whole, 10), vec![Recover(SECOND)], 20),
        ("a torn write", findings(0, InvalidTail, 7), vec![Drop(SECOND), Recover(FIRST), CutTail(FIRST)], 7),
        ("unwritten batches", findings(0, Whole, 7), vec![Drop(SECOND), Recover(FIRST)], 7),
        ("lost synced batches", findings(10, Whole, 7), vec![StoreGaps, hole(), Suspect(FIRST), Recover(SECOND)], 20),
        ("compaction", Findings { trusts_gaps: true, ..findings(10, Whole, 7) }, vec![StoreGaps, Recover(SECOND)], 20),
        (
            "damage in a compacted log",
            Findings { trusts_gaps: true, ..findings(0, damaged, 7) },
            vec![StoreGaps, Rewrite(FIRST), hole(), Recover(FIRST), Recover(SECOND)],
            20,
        ),
        (
            "lost epochs",
            Findings { lacks_epochs: true, ..findings(10, Whole, 10) },
            vec![LowerRecoveryPoint(FIRST), Reindex(FIRST, Unsound::Nothing), Recover(SECOND)],
            20,
        ),
        (
            "a start above the end",
            Findings { deleted_below: Offset(30), ..findings(10, Whole, 10) },
            vec![Recover(SECOND), StartOver(Offset(30))],
            30,
        ),
    ];
    for (case, findings, steps, end) in cases {
        let plan = findings.plan();
        assert_eq!((plan.steps, plan.end), (steps, Offset(end)), "{case}");
    }
}
