use crate::plan::Plan;
use crate::run::play;

#[test]
fn a_seed_repeats_its_history_on_another_thread() {
    let plan = seed::short_or_long(Plan::draw(seed::get()), Plan::draw_with_mirror(seed::get()));
    let (one, other) = std::thread::scope(|scope| {
        let beside = scope.spawn(|| play(&plan, None));
        (play(&plan, None), beside.join().unwrap())
    });
    assert_eq!(one, other, "{}", plan.command());
    assert!(one.steps > 1_000, "{one:?}");
}
