//! A Kerberos realm: MIT's KDC, and the keytabs of its principals.

use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};

use super::cache::run;
use super::port;
use super::process::Process;
use crate::pause;

const LIMIT: Duration = Duration::from_secs(30);

/// A running KDC with the realm `EXAMPLE.COM`. It is killed when dropped.
#[derive(Debug)]
pub struct Kdc {
    folder: PathBuf,
    process: Process,
}

impl Kdc {
    /// Creates the realm in this folder, and starts its KDC.
    ///
    /// # Errors
    /// MIT Kerberos is not installed, or the KDC does not start.
    pub fn start(folder: &Path) -> Result<Self> {
        std::fs::create_dir_all(folder)?;
        let (port, path) = (port::free()?, folder.display());
        let client = format!(
            "[libdefaults]\ndefault_realm = EXAMPLE.COM\ndns_lookup_kdc = false\nudp_preference_limit = 1\n\
             [realms]\nEXAMPLE.COM = {{\nkdc = 127.0.0.1:{port}\n}}\n"
        );
        // Listen on TCP only: `port` reserves the UDP port of the same number.
        let server = format!(
            "[kdcdefaults]\nkdc_listen = \"\"\nkdc_tcp_listen = 127.0.0.1:{port}\n\
             [realms]\nEXAMPLE.COM = {{\ndatabase_name = {path}/principal\nkey_stash_file = {path}/stash\n}}\n"
        );
        std::fs::write(folder.join("krb5.conf"), client)?;
        std::fs::write(folder.join("kdc.conf"), server)?;
        run(program(folder, "kdb5_util", &["create", "-s", "-P", "master"]), folder)?;
        let process = Process::start(program(folder, "krb5kdc", &["-n"]), &folder.join("kdc.log"))?;
        while TcpStream::connect(("127.0.0.1", port)).is_err() {
            process.ensure_running()?;
            ensure!(process.started().elapsed() < LIMIT, "timed out waiting for the KDC to listen");
            pause::short();
        }
        Ok(Self { folder: folder.to_owned(), process })
    }

    /// Adds a principal, and returns the path of a keytab with its key.
    ///
    /// # Errors
    /// The KDC's database cannot be changed.
    pub fn add(&self, principal: &str) -> Result<PathBuf> {
        self.process.ensure_running()?;
        let keytab = self.folder.join(format!("{}.keytab", principal.replace('/', "-")));
        let export = format!("ktadd -norandkey -k {} {principal}", keytab.display());
        for query in [format!("addprinc -randkey {principal}"), export] {
            run(program(&self.folder, "kadmin.local", &["-q", &query]), &self.folder)?;
        }
        Ok(keytab)
    }

    /// Returns the environment variables that point programs to this KDC.
    pub fn environment(&self) -> Vec<(&'static str, String)> {
        let config = self.folder.join("krb5.conf").display().to_string();
        vec![("JDK_JAVA_OPTIONS", format!("-Djava.security.krb5.conf={config}")), ("KRB5_CONFIG", config)]
    }
}

/// Returns a command for a Kerberos program in `/usr/sbin`, which is not in every user's PATH.
fn program(folder: &Path, name: &str, args: &[&str]) -> Command {
    let mut command = Command::new(Path::new("/usr/sbin").join(name));
    command.args(args).env("KRB5_CONFIG", folder.join("krb5.conf")).env("KRB5_KDC_PROFILE", folder.join("kdc.conf"));
    command
}

/// Returns `sasl.jaas.config` for a principal.
pub fn login_module(principal: &str, keytab: &Path) -> String {
    format!(
        "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true keyTab=\"{}\" \
         principal=\"{principal}@EXAMPLE.COM\";",
        keytab.display()
    )
}
