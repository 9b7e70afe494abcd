//! More ways to throw the dice.

use std::ops::RangeInclusive;

use seed::Dice;

pub trait Draw {
    fn one_in(&mut self, n: u64) -> bool;
    fn within(&mut self, range: RangeInclusive<u64>) -> u64;
    fn pick<T: Clone>(&mut self, items: &[T]) -> T;
    /// Returns `count` of the items, in a drawn order.
    fn some<T: Clone>(&mut self, count: usize, items: &[T]) -> Vec<T>;
}

impl Draw for Dice {
    fn one_in(&mut self, n: u64) -> bool {
        self.below(n) == 0
    }

    fn within(&mut self, range: RangeInclusive<u64>) -> u64 {
        range.start() + self.below(range.end() - range.start() + 1)
    }

    fn pick<T: Clone>(&mut self, items: &[T]) -> T {
        items[self.index(items.len())].clone()
    }

    fn some<T: Clone>(&mut self, count: usize, items: &[T]) -> Vec<T> {
        let mut left = items.to_vec();
        (0..count.min(items.len())).map(|_| left.swap_remove(self.index(left.len()))).collect()
    }
}
