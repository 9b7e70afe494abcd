//! The program's advice about directories works, and `ottla container` formats no more than `ottla serve`.

use std::fs;
use std::process::Command;

use super::startup::{Node, Setup};

fn configure(setup: &Setup, lines: &str) {
    let text = fs::read_to_string(setup.dir.path().join("server.properties")).unwrap();
    setup.write("server.properties", &format!("{text}\n{lines}\n"));
}

fn run(setup: &Setup, node: &Node, arguments: &[&str]) -> String {
    let output = setup.command(arguments).args(["-b", &node.address]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// The node is the voter of a dynamic quorum, so its directory id has to move too.
#[test]
fn the_printed_command_moves_the_metadata_log() {
    let setup = Setup::new("log.dirs=a,b");
    run(&setup, &setup.start().unwrap(), &["topic", "create", "kept"]);
    assert!(setup.log().contains("founded the new cluster"), "{}", setup.log());
    for change in ["log.dirs=b,a", "metadata.log.dir=a fast disk"] {
        configure(&setup, change);
        let log = setup.start().err().expect("the node should refuse to start");
        let advice = log.split('`').nth(1).unwrap();
        assert!(Command::new("sh").args(["-c", advice]).status().unwrap().success(), "{advice}");
        assert!(run(&setup, &setup.start().unwrap(), &["topic", "list"]).contains("kept"), "{change}");
    }
}

#[test]
fn a_container_formats_no_volume_that_may_be_missing() {
    let setup = Setup::new("log.dirs=data/logs\nmetadata.log.dir=data/metadata");
    let refusal = || {
        let output = setup.command(&["container", "--mounted", "server.properties"]).output().unwrap();
        assert!(!output.status.success());
        String::from_utf8(output.stderr).unwrap()
    };
    run(&setup, &setup.start().unwrap(), &["topic", "create", "kept"]);
    for (volume, reason) in [("data/logs", "the log of kept-0 is missing"), ("data/metadata", "mount its disk")] {
        let (path, away) = (setup.dir.path().join(volume), setup.dir.path().join("away"));
        fs::rename(&path, &away).unwrap();
        let log = refusal();
        assert!(log.contains(reason) && !path.join("meta.properties").exists(), "{log}");
        drop(fs::remove_dir_all(&path));
        fs::rename(&away, &path).unwrap();
    }
    configure(&setup, "log.dirs=data\nmetadata.log.dir=data");
    assert!(refusal().contains("has data of an earlier cluster"));
}

#[test]
fn check_config_fails_only_for_what_data_shows_and_changes_nothing() {
    let setup = Setup::new("log.dirs=a,b");
    let check = |is_valid: bool, words: &str| {
        let output = setup.command(&["check-config", "server.properties"]).output().unwrap();
        let said = String::from_utf8(output.stdout).unwrap();
        assert!(output.status.success() == is_valid && said.contains(words), "{words}: {said}");
    };
    check(true, "note: no directory is formatted");
    assert!(!setup.dir.path().join("a").exists());

    // The node holds the locks meanwhile.
    let _node = setup.start().unwrap();
    configure(&setup, "log.dirs=a,b,c");
    check(true, "/c is not formatted: a start formats it");
    configure(&setup, "log.dirs=c,b");
    check(true, "note: a start would fail at present: ");
    configure(&setup, "log.dirs=b,a");
    check(false, "invalid: the metadata log is in ");
    assert!(!setup.dir.path().join("c").exists());
}
