//! The configuration of a node without `--config`, as in `docker run ottla --console`.
//!
//! The image's default command passes its configuration file with `--config`, but arguments to `docker run` replace
//! that command. Without the file, the node would use the defaults for a laptop, bind the container's loopback
//! interface, and write outside its volume. So the image also names the file in OTTLA_IMAGE_CONFIG.
//!
//! The file is not read if the container seems to be set up for the laptop's defaults, for example if it has
//! `/ottla-data` or shares the host's network. There the file would point the node away from its data, or expose its
//! ports to other machines.

use std::env;
use std::path::Path;

use config::{CONSOLE_ENABLE, CONSOLE_LISTENER, METRICS_LISTENER, NodeConfig, REGISTRY_LISTENER, Settings};

use crate::{Failure, serve};

const VARIABLE: &str = "OTTLA_IMAGE_CONFIG";

/// Reads the image's file, or else the single-node defaults, and applies `overrides`.
pub fn read(overrides: &[String]) -> Result<NodeConfig, Failure> {
    let file = env::var(VARIABLE).unwrap_or_default();
    if file.is_empty() {
        return serve::read(None, overrides);
    }
    let mut given = Settings::new();
    for text in overrides {
        given.extend([config::parse_override(text)?]);
    }
    let working_dir = env::current_dir().unwrap_or_default();
    let is_pod = env::var_os("KUBERNETES_SERVICE_HOST").is_some();
    if let Some(reason) = reason_for_defaults(Path::new("/"), &working_dir, is_pod, &given) {
        tracing::info!("{file} is not read, because {reason}");
        return serve::read(None, overrides);
    }
    let mut settings = serve::read_settings(Some(Path::new(&file)), overrides)?;
    open_ports(&mut settings, &given);
    serve::resolve(settings)
}

/// Returns why the container with the file system `root` keeps the single-node defaults, if it does.
fn reason_for_defaults(root: &Path, working_dir: &Path, is_pod: bool, given: &Settings) -> Option<&'static str> {
    if ["listeners", "log.dirs", "metadata.log.dir"].iter().any(|key| given.contains_key(*key)) {
        Some("--override sets listeners or directories")
    } else if working_dir != root {
        Some("the working directory is not /")
    } else if host::fs::exists(root.join("ottla-data")) {
        Some("/ottla-data exists")
    } else if is_pod || may_have_host_network(root) {
        Some("the container may share its network")
    } else {
        None
    }
}

/// Returns true if the container may be sharing the host's network. A container's own network has only virtual
/// interfaces, so an interface with a hardware device belongs to the host.
fn may_have_host_network(root: &Path) -> bool {
    match host::fs::list_dir(root.join("sys/class/net")) {
        Ok(interfaces) => interfaces.iter().any(|it| it.is_dir && host::fs::exists(it.path.join("device"))),
        Err(_) => true,
    }
}

/// Makes the metrics, console and registry listen on all interfaces if the command line gives no host for them. A port
/// that Docker publishes cannot reach the container's loopback interface. Addresses from the configuration file are not
/// changed.
fn open_ports(settings: &mut Settings, given: &Settings) {
    for key in [METRICS_LISTENER, REGISTRY_LISTENER] {
        if let Some(address) = given.get(key)
            && let Ok(port) = address.parse::<u16>()
        {
            settings.insert(key.to_owned(), format!(":{port}"));
        }
    }
    let wants_console = given.get(CONSOLE_ENABLE).is_some_and(|value| value == "true");
    let has_address = settings.contains_key(METRICS_LISTENER) || settings.contains_key(CONSOLE_LISTENER);
    if wants_console && !has_address {
        settings.insert(METRICS_LISTENER.to_owned(), ":9404".to_owned());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(text: &str) -> Settings {
        NodeConfig::settings_of(text, &[]).unwrap()
    }

    #[test]
    fn a_container_that_can_work_with_the_defaults_keeps_them() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path();
        let keeps = |given: &str| reason_for_defaults(root, root, false, &settings(given)).is_some();
        assert!(keeps(""), "an unknown network may be the host's");
        std::fs::create_dir_all(root.join("sys/class/net/eth0")).unwrap();
        assert!(!keeps("num.partitions=3"));
        assert!(keeps("log.dirs=/mnt"));
        assert!(keeps("listeners=PLAINTEXT://:1"));
        assert!(reason_for_defaults(root, &root.join("data"), false, &Settings::new()).is_some());
        assert!(reason_for_defaults(root, root, true, &Settings::new()).is_some());
        for path in ["ottla-data", "sys/class/net/eth0/device"] {
            std::fs::create_dir(root.join(path)).unwrap();
            assert!(keeps(""), "{path}");
            std::fs::remove_dir(root.join(path)).unwrap();
        }
    }

    #[test]
    fn only_a_flag_without_a_host_opens_a_port() {
        for (file, given, expected) in [
            ("", "ottla.console.enable=true", Some(":9404")),
            ("", "ottla.metrics.listener=80", Some(":80")),
            ("", "ottla.metrics.listener=127.0.0.1:80", Some("127.0.0.1:80")),
            ("ottla.metrics.listener=80", "ottla.console.enable=true", Some("80")),
            ("ottla.console.enable=true", "", None),
            ("ottla.console.listener=80", "ottla.console.enable=true", None),
        ] {
            let mut all = settings(&format!("{file}\n{given}"));
            open_ports(&mut all, &settings(given));
            assert_eq!(all.get(METRICS_LISTENER).map(String::as_str), expected, "{file} and {given}");
        }
    }
}
