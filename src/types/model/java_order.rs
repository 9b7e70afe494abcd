//! The iteration order of Java's and Scala's hash maps. Kafka returns the configs of DescribeConfigs in this order,
//! and visits the subtopologies of a streams group in it.

use sorting::Order as _;

/// Returns `String.hashCode`, with the high bits mixed into the low bits as in `HashMap.hash` and Scala's
/// `improveHash`.
fn hash(name: &str) -> u32 {
    let hash = crate::text::java_hash(name).cast_unsigned();
    hash ^ (hash >> 16)
}

/// Sorts items in the iteration order of a `java.util.HashMap` with the given number of buckets. Items in the same
/// bucket keep their order.
fn sort_by_bucket<T>(items: &mut [T], buckets: usize, name: impl Fn(&T) -> &str) {
    let mask = u32::try_from(buckets).unwrap_or(u32::MAX).wrapping_sub(1);
    items.order_by_key(|item| hash(name(item)) & mask);
}

/// Sorts items in the order of a `java.util.HashMap` that was filled one entry at a time. Such a map doubles its
/// buckets when it is more than three quarters full.
pub fn java_map_filled<T>(items: &mut [T], map_size: usize, name: impl Fn(&T) -> &str) {
    let mut buckets = 16;
    while map_size * 4 > buckets * 3 {
        buckets *= 2;
    }
    sort_by_bucket(items, buckets, name);
}

/// Sorts items in the order of a `java.util.HashMap` that was filled by a single `putAll`.
pub fn java_map_copied<T>(items: &mut [T], map_size: usize, name: impl Fn(&T) -> &str) {
    sort_by_bucket(items, (map_size * 4 / 3 + 1).next_power_of_two(), name);
}

/// Sorts items in the order of a `scala.collection.mutable.HashMap`, which resizes one entry earlier than Java's map
/// and sorts each bucket by hash.
pub fn scala_map<T>(items: &mut [T], map_size: usize, name: impl Fn(&T) -> &str) {
    let mut buckets = 16;
    while map_size >= buckets * 3 / 4 {
        buckets *= 2;
    }
    items.order_by_key(|item| hash(name(item)) as i32);
    sort_by_bucket(items, buckets, name);
}
