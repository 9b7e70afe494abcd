//! Faults of DNS. They come on top of the others, because a node looks a name up only when it has to connect.

use std::time::Duration;

use host::simulation::{DnsFaults, Machine};
use seed::Dice;

use crate::dice::Draw;

/// What all nodes get from DNS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dns {
    /// Answers that take longer than any timeout of the quorum.
    Slow,
    Failing,
    /// Another node's address for the victim's name.
    Stale,
}

impl Dns {
    pub fn begin(self, victim: &Machine, others: &[Machine], dice: &mut Dice) {
        let mut faults = DnsFaults::default();
        match self {
            Self::Slow => faults.delay = Duration::from_millis(dice.pick(&[2_500, 5_000])),
            Self::Failing => {
                faults.delay = Duration::from_millis(dice.pick(&[0, 5_000]));
                faults.fails = true;
            }
            Self::Stale => {
                let wrong = &others[dice.below(others.len() as u64) as usize];
                faults.stale.insert(victim.name().to_owned(), wrong.ip());
            }
        }
        for machine in others.iter().chain([victim]) {
            machine.set_dns_faults(faults.clone());
        }
    }

    pub fn end(machines: &[Machine]) {
        for machine in machines {
            machine.set_dns_faults(DnsFaults::default());
        }
    }
}
