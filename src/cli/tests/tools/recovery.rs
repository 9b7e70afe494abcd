//! `ottla metadata` on a node that loses its metadata log.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process};

use super::password::Terminal;
use super::startup::{Node, Setup};

fn run(setup: &Setup, line: &str) -> Result<String, String> {
    let mut command = setup.command(&Vec::from_iter(line.split(' ')));
    let output = command.stdin(File::open(setup.dir.path().join("input")).unwrap()).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text([output.stdout, output.stderr].concat())) }
}

fn produce(setup: &Setup, node: &Node, line: &str) {
    setup.write("input", line);
    run(setup, &format!("produce orders -b {}", node.address)).unwrap();
}

#[test]
fn a_copy_from_before_a_topic_and_its_producers_loses_no_record() {
    let setup = Setup::new("");
    setup.write("input", "");
    drop(setup.start().unwrap());
    let data = setup.dir.path().join("ottla-data");
    let (metadata, old) = (data.join("__cluster_metadata-0"), setup.dir.path().join("old"));
    fs::create_dir(&old).unwrap();
    for file in fs::read_dir(&metadata).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), old.join(file.file_name())).unwrap();
    }
    let node = setup.start().unwrap();
    run(&setup, &format!("topic create orders -b {}", node.address)).unwrap();
    produce(&setup, &node, "before\n");
    let salvage = "metadata salvage -c server.properties -o salvaged";
    assert!(run(&setup, salvage).unwrap_err().contains("must be stopped"));
    drop(node);
    fs::write(metadata.join("raft-mark"), "rot").unwrap();
    assert!(run(&setup, "log verify ottla-data").unwrap_err().contains("raft-mark: the file is damaged"));
    fs::remove_dir_all(&metadata).unwrap();
    fs::rename(old, metadata).unwrap();

    run(&setup, salvage).unwrap();
    assert!(!host::fs::is_public(setup.dir.path().join("salvaged")));
    assert!(run(&setup, salvage).unwrap_err().contains("exists"));
    assert!(run(&setup, "metadata rebuild salvaged -o rebuilt").unwrap().contains("orders: added from its logs"));
    run(&setup, "metadata restore -c server.properties rebuilt").unwrap();
    let node = setup.start().unwrap();
    produce(&setup, &node, "after\n");
    let read = run(&setup, &format!("consume orders --from earliest --until latest -b {}", node.address));
    assert_eq!(read.unwrap(), "before\nafter\n");
}

/// Runs a command that writes an archive to its standard output, and returns the archive.
fn stream(setup: &Setup, line: &str, input: &[u8]) -> Vec<u8> {
    let file = setup.dir.path().join("input");
    fs::write(&file, input).unwrap();
    let output = setup.command(&Vec::from_iter(line.split(' '))).stdin(File::open(file).unwrap()).output().unwrap();
    let notes = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.success() && notes.contains("metadata up to offset"), "{line}: {notes}");
    output.stdout
}

#[test]
fn a_rebuild_passes_through_the_standard_streams_and_a_truncated_stream_is_refused() {
    let setup = Setup::new("");
    let node = setup.start().unwrap();
    setup.write("input", "");
    run(&setup, &format!("topic create orders -b {}", node.address)).unwrap();
    produce(&setup, &node, "before\n");
    drop(node);
    let salvaged = stream(&setup, "metadata salvage -c server.properties -o -", b"");
    let rebuilt = stream(&setup, "metadata rebuild - -o -", &salvaged);
    assert!(!setup.dir.path().join("-").exists());

    let input = setup.dir.path().join("input");
    let restore = "metadata restore -c server.properties -";
    for (length, cause) in [(0, "is empty"), (5, "is not a file of"), (rebuilt.len() - 1, "incomplete")] {
        fs::write(&input, &rebuilt[..length]).unwrap();
        for line in ["metadata verify -", "metadata rebuild - -o other", restore] {
            let error = run(&setup, line).unwrap_err();
            assert!(error.contains(cause), "{line} with {length} bytes: {error}");
        }
    }
    fs::write(&input, &rebuilt).unwrap();
    assert!(run(&setup, "metadata verify -").unwrap().starts_with("complete"));
    assert!(run(&setup, restore).unwrap().contains("has the rebuilt metadata"));
    let node = setup.start().unwrap();
    let read = run(&setup, &format!("consume orders --from earliest --until latest -b {}", node.address));
    assert_eq!(read.unwrap(), "before\n");
}

#[test]
fn an_archive_is_not_written_to_a_terminal_and_a_closed_pipe_is_a_failure() {
    let setup = Setup::new("");
    drop(setup.start().unwrap());
    let terminal = Terminal::open();
    let (reader, closed_pipe) = std::io::pipe().unwrap();
    drop(reader);
    let screen = Stdio::from(terminal.program.try_clone().unwrap());
    for (stdout, cause) in [(screen, "holds secrets"), (closed_pipe.into(), "cannot be written")] {
        let mut salvage = setup.command(&["metadata", "salvage", "-c", "server.properties", "-o", "-"]);
        let output = salvage.stdout(stdout).output().unwrap();
        let error = String::from_utf8(output.stderr).unwrap();
        assert!(!output.status.success() && error.contains(cause), "{error}");
    }
}

#[test]
fn a_maintenance_container_waits_until_it_is_stopped() {
    let setup = Setup::new("");
    let mut idle = setup.command(&["idle"]).stdout(Stdio::piped()).spawn().unwrap();
    let first_line = BufReader::new(idle.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    assert!(first_line.contains("no node runs") && idle.try_wait().unwrap().is_none());
    kill_process(Pid::from_child(&idle), Signal::TERM).unwrap();
    assert!(idle.wait().unwrap().success());
}
