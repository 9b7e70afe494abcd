//! The `judge` binary, which runs the test suites for `cargo x`.

use std::process::ExitCode;

use clap::Parser;

fn main() -> ExitCode {
    match compat_tests::Judge::parse().run() {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("{error:#}");
            ExitCode::from(2)
        }
    }
}
