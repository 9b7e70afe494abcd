//! Runs command lines against a broker, as a user's shell does.

use std::process::Command;

use broker::Running;

/// A broker, and a directory in which commands run. `ottla` finds the broker through `KAFKA_BOOTSTRAP_SERVERS`.
pub struct Shell {
    dir: tempfile::TempDir,
    pub running: Running,
}

impl Shell {
    pub async fn start(settings: &[(&str, &str)]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let running = super::start(dir.path(), settings).await;
        Self { dir, running }
    }

    /// Starts the broker again, with the default settings.
    pub async fn restart(self) -> Self {
        self.restart_after("true", &[]).await
    }

    /// Stops the broker, runs a line in its directory, and starts the broker with these settings.
    pub async fn restart_after(self, line: &str, settings: &[(&str, &str)]) -> Self {
        self.running.stop().await.unwrap();
        assert!(Command::new("bash").args(["-c", line]).current_dir(self.dir.path()).status().unwrap().success());
        Self { running: super::start(self.dir.path(), settings).await, dir: self.dir }
    }

    pub fn address(&self) -> String {
        self.running.addresses()[0].to_string()
    }

    pub fn write(&self, name: &str, text: &str) {
        let path = self.dir.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    /// Returns the exit code of a line, and its stdout followed by its stderr.
    pub fn run(&self, line: &str) -> (i32, String) {
        let program = std::path::Path::new(env!("CARGO_BIN_EXE_ottla"));
        let path = format!("{}:{}", program.parent().unwrap().display(), std::env::var("PATH").unwrap());
        let mut command = Command::new("bash");
        command.args(["-c", line]).current_dir(self.dir.path()).env_clear().env("PATH", path);
        let output = command.env("HOME", self.dir.path()).env("KAFKA_BOOTSTRAP_SERVERS", self.address()).output();
        let output = output.unwrap();
        (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    }

    #[track_caller]
    pub fn ok(&self, line: &str) -> String {
        let (code, output) = self.run(line);
        assert_eq!(code, 0, "`{line}` should succeed: {output}");
        output
    }

    #[track_caller]
    pub fn fails(&self, line: &str, cause: &str) {
        let (code, output) = self.run(line);
        assert!(code != 0 && output.contains(cause), "`{line}` should fail with {cause}, but exits {code}: {output}");
    }

    /// Repeats a line until it succeeds and its output is right. A change takes a moment to reach the broker.
    #[track_caller]
    pub fn until(&self, line: &str, is_right: impl Fn(&str) -> bool) {
        let started = host::clock::monotonic();
        loop {
            let (code, output) = self.run(line);
            if code == 0 && is_right(&output) {
                return;
            }
            assert!(started.elapsed_ms() < 60_000, "`{line}` still exits {code}: {output}");
        }
    }
}
