//! Divides the Rust tests between the two tiers of the gate. `cargo x ci` runs those that `slow.txt` lists, and
//! `cargo x test` runs all others. So a new or renamed test is never left out.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};

const FILE: &str = "scripts/rust_tests/slow.txt";

/// Which of the two tiers a test belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Speed {
    /// The tests that `cargo x test` runs
    Quick,
    /// The tests that scripts/rust_tests/slow.txt lists, which `cargo x ci` runs
    Slow,
}

/// The names of the slow tests.
pub struct SlowTests<'a>(BTreeSet<&'a str>);

impl<'a> SlowTests<'a> {
    pub fn listed() -> Self {
        Self::parse(include_str!("slow.txt"))
    }

    fn parse(text: &'a str) -> Self {
        Self(text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).collect())
    }

    pub fn speed_of(&self, test: &str) -> Speed {
        if self.0.contains(test) { Speed::Slow } else { Speed::Quick }
    }

    /// Fails if a listed name is not among `all_tests`, or if a module has only slow tests.
    pub fn check(&self, all_tests: &[String]) -> Result<()> {
        let mut quick_modules = BTreeSet::new();
        for test in all_tests.iter().filter(|test| self.speed_of(test) == Speed::Quick) {
            quick_modules.insert(module_of(test));
        }
        let mut mistakes = BTreeSet::new();
        for name in &self.0 {
            let module = module_of(name);
            if !all_tests.iter().any(|test| test == name) {
                mistakes.insert(format!("{FILE} lists {name}, which is not a test"));
            } else if !quick_modules.contains(module) {
                mistakes.insert(format!("{FILE} lists every test of {module}; leave one for `cargo x test`"));
            }
        }
        ensure!(mistakes.is_empty(), "{}", Vec::from_iter(mistakes).join("\n"));
        Ok(())
    }
}

fn module_of(test: &str) -> &str {
    test.rsplit_once("::").map_or(test, |(module, _)| module)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mistakes(list: &str) -> String {
        let all_tests = ["a::b::one", "a::b::two", "a::b::c::one"].map(str::to_owned);
        SlowTests::parse(list).check(&all_tests).err().map(|error| error.to_string()).unwrap_or_default()
    }

    #[test]
    fn only_a_whole_name_makes_a_test_slow() {
        let slow = SlowTests::parse("# A comment.\n\na::b::one\n");
        assert_eq!(slow.speed_of("a::b::one"), Speed::Slow);
        assert_eq!(slow.speed_of("a::b::one_more"), Speed::Quick);
    }

    #[test]
    fn the_list_names_only_tests_and_leaves_one_in_each_module() {
        assert_eq!(mistakes("# A comment.\n\na::b::one\n"), "");
        assert_eq!(mistakes("a::b::three"), format!("{FILE} lists a::b::three, which is not a test"));
        assert!(mistakes("a::b::one\na::b::two").contains("lists every test of a::b;"));
        assert!(mistakes("a::b::c::one").contains("lists every test of a::b::c;"));
    }
}
