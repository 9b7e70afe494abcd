//! Descriptions of all commands, for `cargo x` and `cargo x NAME --help`.

use std::fmt::Write as _;

/// A command of `cargo x`.
struct Chore {
    name: &'static str,
    summary: &'static str,
    /// The options, one per line.
    options: &'static str,
}

const CHORES: &[Chore] = &[
    Chore {
        name: "test",
        summary: "run all checks and tests, with short versions of the long ones (alias: ci)",
        options: "It installs what it needs, as `setup` does, and ends with `N passed, N failed`.",
    },
    Chore {
        name: "unit",
        summary: "run the Rust tests only",
        options: "All arguments go to `cargo test`, such as -p storage NAME.",
    },
    Chore { name: "fix", summary: "format, and let clippy fix what it can", options: "It has no options." },
    Chore {
        name: "tidy",
        summary: "check project rules, such as permitted crate dependencies and maximum file length",
        options: "It has no options.",
    },
    Chore {
        name: "setup",
        summary: "install what the tests need, or list what is missing",
        options: "\
--all              also install what `compat --all` needs: Kerberos, and clang to parse the GSSAPI headers
OTTLA_CACHE names the folder for downloads (~/.cache/ottla).",
    },
    Chore {
        name: "compat",
        summary: "test with real clients, and compare with Apache Kafka",
        options: "\
NAMES              only the checks whose names contain one of these words
--list             print the names of the checks
--all              run the slow checks too
--against kafka    run the same checks against Apache Kafka
--address A        test the broker running at HOST:PORT
--threads N        run N checks at a time (2); if N > 1, twice as many of those that mostly wait
--show             print the responses and tool outputs for the broker under test
--page             write the results into docs/compatibility.md",
    },
    Chore {
        name: "bench",
        summary: "compare the performance of Ottla, Apache Kafka and a minimal server",
        options: "\
--quick            a short run, fast enough to repeat after every change
--only A,B         only the benchmarks whose names start with A or B, such as start,load-12,wide
--against A,B      the servers to compare (ottla,kafka,floor); `floor` is the minimal server,
                   `metrics` is Ottla with its metrics scraped every 5 seconds,
                   and `baseline` is another build of Ottla, named in $OTTLA_BASELINE
--rounds N         take the median of N rounds (3; 1 with --quick)
--mib N            the size of the load, in MiB
--seconds N        the duration of the load
--wide N           the number of partitions in the benchmark `wide`
--assert           fail if a target is missed
--json FILE        write the results to FILE (target/bench.json)",
    },
    Chore {
        name: "crash",
        summary: "rounds of SIGKILL under load; no acknowledged record may be lost",
        options: "\
--compaction       kill during compactions instead
--moves            kill during moves between log directories
--cluster          kill, stop, pause and isolate nodes of a three-node cluster, and print how long clients waited
--transactions     with --cluster: add transactional producers, and verify the history of their transactions
--power            simulate power cuts, which lose unsynced writes (needs root); can be combined with --cluster
--act NAME         only this scenario of --cluster (kill, term, pause, torn, two, cut, full, power, blackout),
                   or only this scenario of --power (load, stop, again, twice, rest)
--session N        with --cluster: set broker.session.timeout.ms to N
--quick            run only a few rounds
--rounds N         the number of rounds
--seed N           the random seed, to repeat an earlier run
--gib N            after the last round, measure a restart with N GiB of log
--against kafka    test Apache Kafka instead
--no-java          do not run Kafka's Java producer
--keep             keep the data directory even if the test passes",
    },
    Chore {
        name: "cluster",
        summary: "run a three-node cluster under load, then kill and restart one node",
        options: "\
--kill WHICH       leader (default), follower or controller
--nodes N          the number of nodes (3)
--port N           the first port (9092); brokers listen on N, N+2, ... and controllers on N+1, N+3, ...
--dir DIR          keep data and logs there
--seconds N        duration of the load before and after the kill (3)
--stay             leave the cluster running until Ctrl-C
--record FILE      write the run as an animated SVG",
    },
    Chore {
        name: "hostile",
        summary: "run malicious clients alongside normal ones",
        options: "\
--costly           valid requests that are expensive to process, instead of malformed ones
--quick            run for only 8 seconds
--seconds N        the duration of the run (20)
--seed N           the random seed, to repeat an earlier run
--attack NAME      only this attack
--connections N    the number of attacking connections (200)
--idle N           the number of additional idle connections (2000)
--mib N            fail if the broker's resident memory exceeds N MiB (256)
--max-ms N         fail if a normal client waits longer than N ms (2000)
--against kafka    test Apache Kafka instead",
    },
    Chore {
        name: "fuzz",
        summary: "fuzz the decoders, from a stored corpus",
        options: "\
frame, batch       only this target
--seconds N        the duration for each target (30)",
    },
];

/// Returns the list of all commands.
pub fn all() -> String {
    let mut text = "cargo x COMMAND [OPTIONS]\n\n".to_owned();
    for chore in CHORES {
        // Ignore the result: writing to a string cannot fail.
        let _ = writeln!(text, "  {:<9} {}", chore.name, chore.summary);
    }
    text.push_str("\ncargo x COMMAND --help lists the options of a command.");
    text
}

/// Returns the description of a command; `None` if there is no such command.
pub fn of(name: &str) -> Option<String> {
    let name = if name == "ci" { "test" } else { name };
    let chore = CHORES.iter().find(|chore| chore.name == name)?;
    let options = chore.options.replace('\n', "\n  ");
    Some(format!("cargo x {name}: {}\n\n  {options}", chore.summary))
}
