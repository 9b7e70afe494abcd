//! Runs the commands of `ottla` against a broker.

mod apply;
mod apply_at_start;
mod apply_together;
mod can_stop;
mod changes;
mod commands;
mod connecting;
mod consequences;
mod copies;
mod default_copies;
mod directories;
mod dropped;
mod files;
mod group_commands;
mod groups;
#[cfg(target_os = "linux")]
mod hangups;
mod hidden_configs;
mod interruptions;
mod json;
mod logins;
mod logs;
mod migrate;
mod mirror;
mod mirror_split;
mod moves;
mod names;
mod openness;
mod password;
mod pipe;
mod produce;
mod records;
mod recovery;
mod registry;
mod revoked;
mod round_trips;
mod routes;
mod run;
mod schema;
mod secrets;
mod share_groups;
mod shell;
mod slips;
mod stand_ins;
mod startup;
#[path = "../../../node/broker/test_port.rs"]
mod test_port;
mod transactions;
mod unused;
mod warnings;

use std::path::Path;

use broker::Running;
use config::{NodeConfig, Settings, preset};

/// Starts a broker on free ports, with its data in `dir`.
async fn start(dir: &Path, more: &[(&str, &str)]) -> Running {
    let mut settings: Settings = preset::single_node();
    let data = dir.join("data").display().to_string();
    let common = [
        ("listeners", "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0"),
        ("log.dirs", &*data),
        ("offsets.topic.num.partitions", "1"),
        ("transaction.state.log.num.partitions", "1"),
        preset::WITHOUT_SYNCS,
    ];
    let all = common.iter().chain(more);
    settings.extend(all.map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
    Running::start(NodeConfig::from_settings(settings).unwrap()).await.unwrap()
}
