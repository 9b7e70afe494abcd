//! Selects the members that give and receive partitions while balancing the subscribers of one topic
//! (`MemberAssignmentBalancer`).
//!
//! Subscribers are sorted by load, which is their number of assigned partitions. The least loaded members form a range
//! at the start of the sorted list. They all have the same load, called the range's level. Each of them receives one
//! partition in turn. The level then rises by one, and the range grows to include the members whose load equals the new
//! level.
//!
//! The most loaded members form a second range at the other end of the list. Its level falls as its members give up
//! partitions. When the two levels differ by at most one, the balance cannot improve.

use sorting::Order as _;

/// The subscribers of one topic, sorted by load. Tracks the range of the least loaded members and the range of the most
/// loaded members.
pub(super) struct Balancer {
    members: Vec<usize>,
    least_end: usize,
    least_level: isize,
    next_least: usize,
    most_start: usize,
    most_end: usize,
    most_level: isize,
    /// `members[next_most - 1]` is the next member to give up a partition.
    next_most: usize,
}

impl Balancer {
    pub(super) fn new(subscribers: &[usize], loads: &[usize]) -> Self {
        let mut members = subscribers.to_vec();
        members.order_by_key(|member| (load(loads, Some(member)), *member));
        let end = members.len();
        Self {
            least_end: 0,
            least_level: load(loads, members.first()) - 1,
            next_least: 0,
            most_start: end,
            most_end: end,
            most_level: load(loads, members.last()) + 1,
            next_most: end,
            members,
        }
    }

    /// The initial difference in load between the most and the least loaded subscriber.
    pub(super) fn imbalance(&self, loads: &[usize]) -> isize {
        load(loads, self.members.last()) - load(loads, self.members.first())
    }

    /// Returns true if moving another partition would not improve the balance.
    pub(super) fn is_balanced(&self) -> bool {
        self.most_level - self.least_level <= 1
    }

    /// Returns the member that receives the next partition; `None` if the topic has no subscribers.
    pub(super) fn next_least_loaded(&mut self, loads: &[usize]) -> Option<usize> {
        if self.next_least >= self.least_end {
            self.least_level += 1;
            while self.least_end < self.members.len()
                && load(loads, self.members.get(self.least_end)) == self.least_level
            {
                self.least_end += 1;
            }
            self.next_least = 0;
        }
        let member = self.members.get(self.next_least).copied();
        self.next_least += 1;
        member
    }

    /// Returns the member that gives up the next partition; `None` if all members are excluded.
    pub(super) fn next_most_loaded(&mut self, loads: &[usize]) -> Option<usize> {
        if self.next_most <= self.most_start {
            let next = self.most_start.checked_sub(1).and_then(|at| self.members.get(at));
            if self.most_end <= self.most_start && next.is_some() {
                // All the most loaded members have been excluded, because they have no partition of this topic left to
                // give. Continue with the most loaded member that remains, and set `most_level` to its load.
                self.most_level = load(loads, next);
            } else {
                self.most_level -= 1;
            }
            while let Some(at) = self.most_start.checked_sub(1)
                && load(loads, self.members.get(at)) == self.most_level
            {
                self.most_start = at;
            }
            self.next_most = self.most_end;
        }
        self.next_most = self.next_most.checked_sub(1)?;
        self.members.get(self.next_most).copied()
    }

    /// Excludes the member that [`Balancer::next_most_loaded`] just returned, because it has no partition to give.
    pub(super) fn exclude_most_loaded(&mut self) {
        let Some(last) = self.most_end.checked_sub(1) else { return };
        if self.next_most < self.members.len() && last < self.members.len() {
            self.members.swap(self.next_most, last);
        }
        self.most_end = last;
    }
}

fn load(loads: &[usize], member: Option<&usize>) -> isize {
    member.and_then(|member| loads.get(*member)).map_or(0, |load| *load as isize)
}
