//! `ottla metadata` on a node that loses its metadata log.

use std::fs::{self, File};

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
