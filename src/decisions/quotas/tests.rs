use model::Timestamp;

use super::*;

/// 11 samples of one second each, Kafka's default.
fn window() -> Window {
    Window::new(11, 1)
}

fn client<'a>(user: &'a str, client_id: &'a str) -> Client<'a> {
    Client { user, client_id }
}

/// Parses a name, `<default>`, or `-` for an absent part.
fn part(text: &str) -> EntityPart<'_> {
    match text {
        "-" => EntityPart::Absent,
        "<default>" => EntityPart::Default,
        name => EntityPart::Name(name),
    }
}

#[test]
fn the_most_specific_quota_applies() {
    // The quota entities, most specific first. Each row has the user, the client id, and the sensor that tracks usage.
    let entities = [
        ("alice", "app", "alice/app"),
        ("alice", "<default>", "alice/app"),
        ("alice", "-", "alice/any"),
        ("<default>", "app", "alice/app"),
        ("<default>", "<default>", "alice/app"),
        ("<default>", "-", "alice/any"),
        ("-", "app", "any/app"),
        ("-", "<default>", "any/app"),
    ];
    for (first, (.., sensor)) in entities.iter().enumerate() {
        // Only the entities from index `first` on have a quota. Each quota equals its entity's index.
        let quota_of = |user: EntityPart<'_>, client_id: EntityPart<'_>| {
            let matches = |(u, c, _): &(&str, &str, _)| part(u) == user && part(c) == client_id;
            entities.iter().position(matches).filter(|at| *at >= first).map(|at| at as f64)
        };
        let (tags, quota) = find_quota(client("alice", "app"), quota_of).unwrap();
        let tag = |tag: Option<String>| tag.unwrap_or_else(|| "any".to_owned());
        assert_eq!(
            (quota, format!("{}/{}", tag(tags.user), tag(tags.client_id))),
            (first as f64, (*sensor).to_owned())
        );
    }
    assert_eq!(find_quota(client("alice", "app"), |_, _| None), None);
}

fn quotas(limits: &[(&str, &str, f64)]) -> ClientQuotas {
    let mut quotas = ClientQuotas::new(window());
    let mut table = Limits::default();
    assert!(table.is_empty());
    limits.iter().for_each(|(user, client_id, quota)| table.set(part(user), part(client_id), *quota));
    assert!(!table.is_empty());
    quotas.set_limits(table);
    quotas
}

#[test]
fn a_burst_is_throttled_until_its_average_is_within_the_quota() {
    let mut quotas = quotas(&[("-", "app", 500.0)]);
    let app = client("alice", "app");
    let mut now = Timestamp(1_000_000);
    for _ in 0..10 {
        assert_eq!(quotas.record(app, 400.0, now), 0);
        now = now.plus_ms(1_000);
    }
    // Add a burst of 2300. The total of 6300 in 10.5 seconds is 600 per second, or 20% over the quota, so expect a
    // throttle time of 20% of 10.5 seconds.
    now = now.plus_ms(500);
    assert_eq!(quotas.record(app, 2_300.0, now), 2_100);
    assert_eq!(quotas.throttle_ms(app, now), 2_100);
    assert_eq!(quotas.record(app, -2_300.0, now), 0, "a negative value should undo the burst");
    assert_eq!(quotas.record(client("alice", "other"), 1e9, now), 0, "a client with no quota should not be throttled");
}

#[test]
fn a_new_client_may_use_a_whole_window_of_quota_at_once() {
    let mut quotas = quotas(&[("-", "app", 500.0)]);
    let app = client("alice", "app");
    let mut limits = Limits::default();
    limits.set(EntityPart::Absent, EntityPart::Name("app"), 500.0);
    assert_eq!(limits.of(app).unwrap().max_in(window()), 5_000.0);
    assert!(limits.of(client("alice", "other")).is_none());
    assert_eq!(quotas.record(app, 5_000.0, Timestamp(0)), 0);
    assert_eq!(quotas.record(app, 500.0, Timestamp(0)), 1_000);
}

#[test]
fn a_quota_for_a_user_is_shared_by_its_clients() {
    let mut quotas = quotas(&[("alice", "-", 100.0), ("<default>", "<default>", 100.0)]);
    let now = Timestamp(0);
    assert_eq!(quotas.record(client("alice", "a"), 1_000.0, now), 0);
    assert_eq!(quotas.record(client("alice", "b"), 100.0, now), 1_000);
    assert_eq!(quotas.record(client("bob", "a"), 1_000.0, now), 0);
    assert_eq!(quotas.record(client("bob", "b"), 100.0, now), 0);
    assert_eq!(quotas.record(client("bob", "a"), 100.0, now), 1_000);
}

#[test]
fn a_changed_quota_also_applies_to_usage_recorded_before_the_change() {
    let mut quotas = quotas(&[("alice", "-", 100.0)]);
    assert_eq!(quotas.record(client("alice", ""), 1_000.0, Timestamp(0)), 0);
    let mut limits = Limits::default();
    limits.set(EntityPart::Name("alice"), EntityPart::Absent, 50.0);
    quotas.set_limits(limits);
    assert_eq!(quotas.throttle_ms(client("alice", ""), Timestamp(0)), 10_000);
}

#[test]
fn clients_cannot_fill_the_memory_with_client_ids() {
    let mut quotas = quotas(&[("-", "<default>", 100.0)]);
    let record = |quotas: &mut ClientQuotas, id: usize, now| quotas.record(client("", &id.to_string()), 2_000.0, now);
    for id in 0..2 * MAX_SENSORS {
        let throttle_ms = record(&mut quotas, id, Timestamp(0));
        // Clients beyond the limit share a sensor, so each is throttled for longer than the one before.
        let sharers = (id + 1).saturating_sub(MAX_SENSORS).max(1) as i64;
        assert_eq!(throttle_ms, sharers * 20_000 - 10_000, "{id}");
    }
    assert_eq!(quotas.sensors(), MAX_SENSORS);
    // After a whole window, the idle sensors are dropped, which makes room for a new client id.
    assert_eq!(record(&mut quotas, MAX_SENSORS, Timestamp(11_000)), 10_000);
    assert_eq!(quotas.sensors(), 1);
}

#[test]
fn partition_mutations_are_limited_by_a_token_bucket() {
    let mut quotas = PartitionChangeQuotas::new(window());
    let quota_of = |user, client_id| (user == part("alice") && client_id == part("-")).then_some(2.0);
    let mut take = |partitions, strictness, ms| {
        quotas.take(client("alice", "app"), partitions, strictness, quota_of, Timestamp(ms))
    };
    use Strictness::{Permissive, Strict};
    // The bucket holds 22 tokens (11 seconds at 2 per second). A request may take more tokens than are left. A strict
    // request is rejected only if the balance is already negative.
    assert_eq!(take(20, Strict, 0), Ok(0));
    assert_eq!(take(10, Strict, 0), Ok(0));
    assert_eq!(take(1, Strict, 0), Err(4_000));
    assert_eq!(take(1, Strict, 3_000), Err(1_000));
    assert_eq!(take(1, Permissive, 3_000), Ok(1_500));
    assert_eq!(take(1, Strict, 4_500), Ok(0));
    // Even after a long pause the bucket holds only 22 tokens, so taking 23 overdraws it.
    assert_eq!(take(23, Strict, 1_000_000), Ok(0));
    assert_eq!(take(1, Strict, 1_000_000), Err(500));
}

#[test]
fn a_user_with_many_client_ids_does_not_disable_the_quotas_of_others() {
    let mut quotas = quotas(&[("<default>", "<default>", 100.0)]);
    for id in 0..2 * MAX_SENSORS {
        quotas.record(client("mallory", &id.to_string()), 2_000.0, Timestamp(0));
    }
    assert_eq!(quotas.record(client("alice", "app"), 2_000.0, Timestamp(0)), 10_000);
}

#[test]
fn long_names_are_shortened_to_distinct_metric_tags() {
    let tags = |end: &str| {
        let name = "x".repeat(30_000) + end;
        find_quota(client(&name, &name), |_, _| Some(1.0)).unwrap().0
    };
    let MetricTags { user, client_id } = tags("a");
    assert!(user.unwrap().len() + client_id.unwrap().len() < 500);
    assert_ne!(tags("a"), tags("b"));
}
