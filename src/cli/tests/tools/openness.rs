//! Who else can reach a node's data: the other accounts of its machine, and the visitors of its console.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use super::startup::Setup;

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o7777
}

#[test]
fn each_format_and_start_closes_the_directories_to_other_accounts() {
    let setup = Setup::new("log.dirs=one,two\nmetadata.log.dir=metadata");
    let dirs = ["one", "two", "metadata", "metadata/__cluster_metadata-0"].map(|name| setup.dir.path().join(name));
    let open_all = || {
        for dir in &dirs {
            fs::create_dir_all(dir).unwrap();
            fs::set_permissions(dir, Permissions::from_mode(0o2775)).unwrap();
        }
    };
    let modes = || dirs.each_ref().map(|dir| mode(dir));
    open_all();
    let format = setup.command(&["format", "-t", "random", "-c", "server.properties", "--standalone"]).output();
    assert!(format.unwrap().status.success());
    assert_eq!(modes(), [0o2770; 4]);
    open_all();
    let _node = setup.start().unwrap();
    assert_eq!(modes(), [0o2770; 4]);
}
