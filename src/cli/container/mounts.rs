//! The files that Kafka's images read when they start. Each is read, refused, or reported as having no effect.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use config::Settings;
use sorting::Collect as _;

use super::bitnami;
use super::variables::{self, Variables, container_cluster_id, container_settings};
use crate::args::Container;

/// Bitnami's image uses this file unchanged, through the link `/opt/bitnami/kafka`. Apache's image overwrites it.
const INSTALLED: &str = "/opt/kafka/config/server.properties";
/// Where Bitnami's image looks for a mounted file by default.
const BITNAMI: &str = "/bitnami/kafka/config/server.properties";
/// Apache's image takes this file if it has no other settings.
const FALLBACK: &str = "/etc/kafka/docker/server.properties";
/// The folder with a copy of each `server.properties` that comes with the image, each under its full path.
const STOCK: &str = "/usr/share/ottla/stock";
/// Files that the start-up scripts of Kafka's images overwrite or ignore.
const UNREAD: [&str; 4] = [
    "/etc/kafka/kafka.properties",
    "/etc/kafka/server.properties",
    "/etc/kafka/kraft/server.properties",
    "/opt/kafka/config/kraft/server.properties",
];
/// Files that other images turn into settings, with programs that this image lacks.
const REFUSED: [&str; 4] = [
    "/etc/confluent/docker/kafka.properties.template",
    "/etc/confluent/docker/kafka-propertiesSpec.json",
    "/opt/bitnami/scripts/libkafka.sh",
    "/opt/kafka/config/server.properties.original",
];
const LOG4J_FOLDERS: [&str; 5] =
    ["/mnt/shared/config", "/opt/kafka/config", "/etc/kafka", "/etc/kafka/docker", "/etc/confluent/docker"];
const LOG4J_FILES: [&str; 4] = ["log4j.properties", "log4j2.yaml", "log4j.properties.template", "log4j2.yaml.template"];
const JAR_FOLDERS: [&str; 2] = ["/opt/kafka/libs", "/usr/share/java/kafka"];

/// The default log directories of `apache/kafka` and `cp-kafka`. The first exists only if a volume is mounted there.
const LOG_DIRS: [&str; 2] = ["/tmp/kafka-logs", VOLUME];
/// The volume that the image declares for its data.
const VOLUME: &str = "/var/lib/kafka/data";
/// The log directory that the image's own `server.properties` names, as that of `apache/kafka` does.
const STOCK_LOG_DIR: &str = "/tmp/kraft-combined-logs";

/// What the files and variables of a container amount to.
#[derive(Debug)]
pub struct Inputs {
    pub settings: Settings,
    pub cluster_id: Option<String>,
    /// A line for each input that has no effect.
    pub warnings: Vec<String>,
}

/// A container's file system, by its root.
pub struct Mounts<'a>(pub &'a Path);

impl Mounts<'_> {
    /// Reads the settings from the container's files and variables. Works out whether they were written for Apache's,
    /// Confluent's or Bitnami's image, and interprets them as that image would.
    ///
    /// # Errors
    /// An input is unreadable or not supported, or there are two sources of settings that exclude each other.
    pub fn read(&self, args: &Container, variables: &Variables) -> Result<Inputs> {
        if let Some(file) = REFUSED.iter().find(|file| self.has(file)) {
            bail!("{file} is not supported: put the settings into {}", args.mounted.display());
        }
        let folder = variables.get(bitnami::MOUNTED_FOLDER).filter(|folder| !folder.is_empty());
        let of_bitnami = Path::new(folder.map_or("/bitnami/kafka/config", String::as_str)).join("server.properties");
        let is_apache = self.has(&args.mounted) || variables::name_roles(variables);
        let has_other_settings = self.has(&of_bitnami) || variables::keys(variables).next().is_some();
        let whole = match &args.config {
            Some(file) => Some(file.as_path()),
            None if self.has(INSTALLED) && !is_apache => {
                ensure!(
                    !has_other_settings || !self.is_edited_stock(INSTALLED),
                    "{INSTALLED} is the image's own file with edits, and there are other settings too: keep one of them"
                );
                Some(Path::new(INSTALLED))
            }
            None if self.has(&of_bitnami) => {
                let (one, other) = (of_bitnami.display(), args.mounted.display());
                ensure!(!self.has(&args.mounted), "both {one} and {other} are mounted: keep one");
                Some(of_bitnami.as_path())
            }
            None if self.has(FALLBACK) && !is_apache && variables::keys(variables).next().is_none() => {
                Some(Path::new(FALLBACK))
            }
            None => None,
        };
        let [apache_dir, confluent_dir] = LOG_DIRS;
        let log_dir = if host::fs::exists(self.path(apache_dir)) { apache_dir } else { confluent_dir };
        let mut inputs = match whole {
            Some(file) if file == of_bitnami || file == Path::new(INSTALLED) => {
                let mut inputs = self.read_whole(file, variables, bitnami::DATA)?;
                let has_voters = bitnami::add_voters(&mut inputs.settings, variables).is_ok();
                ensure!(has_voters, "{} needs node.id and controller.quorum.voters", file.display());
                Inputs { cluster_id: inputs.cluster_id.or_else(|| bitnami::cluster_id(variables)), ..inputs }
            }
            // Either there are no variables, or Confluent's `configure` has made the file from them.
            Some(file) => Inputs { warnings: Vec::new(), ..self.read_whole(file, variables, log_dir)? },
            None => {
                let base = if self.has(&args.mounted) { self.text(&args.mounted)? } else { String::new() };
                let mut settings = container_settings(variables.clone(), &base, log_dir)?;
                variables::add_log_dir(&mut settings, self.single_node_dir());
                Inputs { settings, cluster_id: container_cluster_id(variables.clone()), warnings: Vec::new() }
            }
        };
        let source =
            whole.map_or(format!("the variables and {}", args.mounted.display()), |file| file.display().to_string());
        for file in [INSTALLED, FALLBACK].iter().chain(&UNREAD).map(Path::new).chain([of_bitnami.as_path()]) {
            if self.has(file) && Some(file) != whole && file != args.mounted {
                inputs.warnings.push(format!("{} is not read: the settings come from {source}", file.display()));
            }
        }
        inputs.warnings.extend(self.for_java());
        inputs.warnings.extend(variables::for_java(variables));
        Ok(inputs)
    }

    /// Refuses to start an empty node if its data seems to be in another image's default directory. Bitnami's directory
    /// is always checked. If the settings are for Bitnami's image, Apache's and Confluent's are checked too.
    ///
    /// # Errors
    /// One of those directories is formatted, and none of `log_dirs` is.
    pub fn check_no_data_is_left(&self, log_dirs: &[String]) -> Result<()> {
        let is_bitnami = self.has(BITNAMI) || self.has(INSTALLED) || log_dirs.iter().any(|dir| dir == bitnami::DATA);
        let mut volumes = LOG_DIRS.into_iter().filter(|_| is_bitnami).chain([bitnami::DATA]);
        let Some(volume) = volumes.find(|dir| self.is_formatted(dir)) else { return Ok(()) };
        ensure!(
            log_dirs.iter().any(|dir| self.is_formatted(dir)),
            "{volume} holds a node's data, but log.dirs is {}, which has none: change log.dirs, or move the data",
            log_dirs.join(",")
        );
        Ok(())
    }

    fn is_formatted(&self, dir: &str) -> bool {
        self.has(Path::new(dir).join("meta.properties"))
    }

    /// Returns the log directory of a node that runs on the image's own settings. That is the volume, because `/tmp` is
    /// lost with the container. But if [`STOCK_LOG_DIR`] exists, it is a mount or has data, so the node uses it.
    fn single_node_dir(&self) -> &'static str {
        let only_volume_has_data = self.is_formatted(VOLUME) && !self.is_formatted(STOCK_LOG_DIR);
        if host::fs::exists(self.path(STOCK_LOG_DIR)) && !only_volume_has_data { STOCK_LOG_DIR } else { VOLUME }
    }

    /// Replaces the log directory in `settings` if `file` came with the image, and nobody has chosen its `log.dirs`.
    ///
    /// The file cannot simply name the volume. Scripts for Kafka's image replace the text of [`STOCK_LOG_DIR`] in it by
    /// a mount of their own, and that edit would silently do nothing.
    pub fn replace_stock_log_dir(&self, file: &Path, settings: &mut Settings) {
        let (Ok(root), Ok(file)) = (self.0.canonicalize(), self.path(file).canonicalize()) else { return };
        let Ok(below_root) = file.strip_prefix(root) else { return };
        let Some((text, stock)) = self.with_stock(&Path::new("/").join(below_root)) else { return };
        let is_images_file = text.lines().next() == stock.lines().next();
        let has_stock_dir = settings.get("log.dirs").is_some_and(|dirs| dirs == STOCK_LOG_DIR);
        let is_named_again = text.matches(STOCK_LOG_DIR).count() > 1;
        if is_images_file && has_stock_dir && !is_named_again {
            settings.insert("log.dirs".to_owned(), self.single_node_dir().to_owned());
        }
    }

    /// Reads a file that variables do not override.
    fn read_whole(&self, file: &Path, variables: &Variables, log_dir: &str) -> Result<Inputs> {
        // If a start-up script has appended its settings to the file that comes with the image, use only the appended
        // part. The script was not written to have other settings in the file before its own.
        let appended = self.with_stock(file).and_then(|(text, stock)| text.strip_prefix(&stock).map(str::to_owned));
        let text = appended.filter(|text| !text.is_empty()).map_or_else(|| self.text(file), Ok)?;
        let name = file.display();
        let given = config::parse_properties(&text).with_context(|| name.to_string())?;
        ensure!(
            given.iter().any(|(key, _)| key == "process.roles"),
            "{name} has no process.roles: this file takes the place of the variables, so it needs all settings"
        );
        let mut settings: Settings = given.collect_map();
        self.replace_stock_log_dir(file, &mut settings);
        variables::add_log_dir(&mut settings, log_dir);
        let unused = variables::keys(variables).filter(|(name, key)| settings.get(key) != variables.get(*name));
        let warnings = unused.map(|(variable, _)| format!("{variable} has no effect: the settings come from {name}"));
        Ok(Inputs { warnings: warnings.collect(), cluster_id: container_cluster_id(variables.clone()), settings })
    }

    /// Returns a warning for each file that only a JVM can use.
    fn for_java(&self) -> Vec<String> {
        let log4j = LOG4J_FOLDERS.iter().flat_map(|folder| LOG4J_FILES.map(|file| format!("{folder}/{file}")));
        let log4j = log4j.filter(|file| self.has(file)).map(|file| format!("{file} is not read: set RUST_LOG"));
        let jars = JAR_FOLDERS.iter().filter(|folder| self.has(folder));
        log4j.chain(jars.map(|folder| format!("{folder} is not read: Ottla loads no Java plug-ins"))).collect()
    }

    /// Returns true if the user seems to have supplied this file. Returns false if the file is absent, empty, or
    /// unchanged from the image. An empty file must not count, because with `--print > FILE` the shell has just created
    /// FILE empty.
    fn has(&self, file: impl AsRef<Path>) -> bool {
        if self.with_stock(file.as_ref()).is_some_and(|(text, stock)| text == stock) {
            return false;
        }
        match std::fs::metadata(self.path(file)) {
            Ok(found) => !found.is_file() || found.len() > 0,
            Err(error) => error.kind() != std::io::ErrorKind::NotFound,
        }
    }

    /// Returns true if a file begins like the image's own, but has been changed in another way than by appending.
    fn is_edited_stock(&self, file: &str) -> bool {
        self.with_stock(Path::new(file))
            .is_some_and(|(text, stock)| text.lines().next() == stock.lines().next() && !text.starts_with(&stock))
    }

    /// Returns the text of a file, and the text that it had when it came with the image.
    fn with_stock(&self, file: &Path) -> Option<(String, String)> {
        let stock = self.text(&Path::new(STOCK).join(file.strip_prefix("/").ok()?)).ok()?;
        Some((self.text(file).ok()?, stock))
    }

    fn text(&self, file: &Path) -> Result<String> {
        let bytes =
            host::fs::read_config(self.path(file)).with_context(|| format!("{} cannot be read", file.display()))?;
        Ok(tools::server_properties(file, &bytes)?)
    }

    fn path(&self, file: impl AsRef<Path>) -> PathBuf {
        match file.as_ref().strip_prefix("/") {
            Ok(below_root) => self.0.join(below_root),
            Err(_) => file.as_ref().to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const APACHE: &str = "/mnt/shared/config/server.properties";
    const FOR_EVER: &str = "\u{feff}# Kept\nlog.retention.ms=-1\nprocess.roles=broker";

    fn root(files: &[(&str, &str)]) -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        for (file, text) in files {
            let path = Mounts(root.path()).path(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        root
    }

    fn read(files: &[(&str, &str)], variables: &[(&str, &str)]) -> Result<Inputs> {
        let variables = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        Mounts(root(files).path()).read(&Container { mounted: APACHE.into(), config: None, print: false }, &variables)
    }

    #[test]
    fn bitnamis_file_takes_the_place_of_the_variables() {
        for (file, folder) in [(BITNAMI, ""), (INSTALLED, ""), ("/own/server.properties", "/own")] {
            let variables = [
                ("KAFKA_CFG_LOG_RETENTION_MS", "1"),
                ("KAFKA_CFG_PROCESS_ROLES", "broker"),
                (bitnami::MOUNTED_FOLDER, folder),
            ];
            let Inputs { settings, warnings, .. } = read(&[(file, FOR_EVER)], &variables).unwrap();
            assert_eq!((&*settings["log.retention.ms"], &*settings["log.dirs"]), ("-1", bitnami::DATA));
            assert_eq!(warnings, [format!("KAFKA_CFG_LOG_RETENTION_MS has no effect: the settings come from {file}")]);
        }
        assert_eq!(
            read(&[(BITNAMI, FOR_EVER)], &[("KAFKA_KRAFT_CLUSTER_ID", "id")]).unwrap().cluster_id.unwrap(),
            "id"
        );
    }

    #[test]
    fn a_file_for_a_standalone_controller_gets_its_voter() {
        let file = "process.roles=controller\nnode.id=1\ncontroller.quorum.bootstrap.servers=localhost:9093";
        assert_eq!(read(&[(BITNAMI, file)], &[]).unwrap().settings["controller.quorum.voters"], "1@localhost:9093");
    }

    #[test]
    fn no_file_is_passed_over_in_silence() {
        let others = [APACHE, BITNAMI, INSTALLED, FALLBACK, "/mnt/shared/config/log4j2.yaml"];
        for file in others.into_iter().chain(UNREAD).chain(REFUSED) {
            for variable in ["HOME", "KAFKA_PROCESS_ROLES", "KAFKA_CFG_PROCESS_ROLES"] {
                let said = match read(&[(file, FOR_EVER)], &[(variable, "broker")]) {
                    Ok(inputs) if inputs.settings.contains_key("log.retention.ms") => continue,
                    Ok(inputs) => inputs.warnings.concat(),
                    Err(error) => error.to_string(),
                };
                assert!(said.contains(file), "{file} with {variable}: {said}");
            }
        }
    }

    #[test]
    fn bitnamis_file_does_not_lead_away_from_the_data() {
        let files = [("/var/lib/kafka/data/meta.properties", "node.id=1"), (BITNAMI, FOR_EVER)];
        let check = |files, dir: &str| Mounts(root(files).path()).check_no_data_is_left(&[dir.to_owned()]);
        assert!(check(&files, bitnami::DATA).is_err() && check(&files, "/elsewhere").is_err());
        assert!(check(&files, "/var/lib/kafka/data").is_ok() && check(&files[..1], "/elsewhere").is_ok());
    }

    #[test]
    fn the_images_own_file_never_wins() {
        let stock = include_str!("../../../docker/kafka/server.properties");
        let copy = format!("{STOCK}{INSTALLED}");
        let with = |text: &str| read(&[(copy.as_str(), stock), (INSTALLED, text)], &[("KAFKA_NUM_PARTITIONS", "7")]);
        assert_eq!(with(stock).unwrap().settings["num.partitions"], "7");
        assert!(with(&stock.replace("168", "1")).unwrap_err().to_string().contains("keep one"));
        assert_eq!(
            with(&[stock, FOR_EVER].concat().replace('\u{feff}', "")).unwrap().settings,
            with(FOR_EVER).unwrap().settings
        );
        let mounted = read(&[(copy.as_str(), stock), (INSTALLED, stock), (BITNAMI, FOR_EVER)], &[]).unwrap();
        assert!(mounted.settings.contains_key("log.retention.ms") && mounted.warnings.is_empty());
    }

    #[test]
    fn a_node_without_settings_uses_the_volume_unless_the_directory_in_tmp_exists() {
        let (mounted, old_data) = ("/tmp/kraft-combined-logs/lost+found/x", "/tmp/kraft-combined-logs/meta.properties");
        let new_data = "/var/lib/kafka/data/meta.properties";
        for (files, expected) in [
            (&[][..], VOLUME),
            (&[mounted], STOCK_LOG_DIR),
            (&[old_data, new_data], STOCK_LOG_DIR),
            (&[mounted, new_data], VOLUME),
        ] {
            let files = Vec::from_iter(files.iter().map(|file| (*file, "node.id=1")));
            assert_eq!(read(&files, &[]).unwrap().settings["log.dirs"], expected, "{files:?}");
        }
        assert_eq!(read(&[], &[("KAFKA_LOG_DIRS", STOCK_LOG_DIR)]).unwrap().settings["log.dirs"], STOCK_LOG_DIR);
    }

    #[test]
    fn the_images_own_file_means_the_volume_unless_somebody_has_chosen_a_directory() {
        let stock = include_str!("../../../docker/kafka/server.properties");
        let copy = format!("{STOCK}{FALLBACK}");
        let chosen = format!("process.roles=broker\nlog.dirs={STOCK_LOG_DIR}\n");
        for (text, expected) in [
            (stock.replace("168", "1"), VOLUME),
            (stock.replace(STOCK_LOG_DIR, "/mine"), "/mine"),
            (format!("{stock}{chosen}"), STOCK_LOG_DIR),
            (chosen, STOCK_LOG_DIR),
        ] {
            let inputs = read(&[(copy.as_str(), stock), (FALLBACK, &text)], &[]).unwrap();
            assert_eq!(inputs.settings["log.dirs"], expected, "{text}");
        }
    }

    #[test]
    fn doubtful_mounts_are_refused() {
        let error = |files: &[_]| read(files, &[]).unwrap_err().to_string();
        assert!(error(&[(APACHE, FOR_EVER), (BITNAMI, FOR_EVER)]).contains("keep one"));
        assert!(error(&[(BITNAMI, "num.partitions=2")]).contains("needs all settings"));
        // Docker mounts a folder if the file on the host is missing.
        assert!(error(&[("/bitnami/kafka/config/server.properties/x", "")]).contains("cannot be read"));

        let root = root(&[("/bitnami/kafka/data/meta.properties", "node.id=1")]);
        let check = |dir: &str| Mounts(root.path()).check_no_data_is_left(&[dir.to_owned()]);
        assert!(check(bitnami::DATA).is_ok() && check("/elsewhere").is_err());
    }
}
