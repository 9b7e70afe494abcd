//! The ordinary release build, which needs this machine's glibc or a newer one.

use anyhow::{Context, Result};
use checks::{Need, need, paths, shell};

use super::{Dist, VERSION, copy, run};

/// What the program needs of the system.
pub(super) struct Native {
    /// Such as `2.36`.
    glibc: String,
    has_kerberos: bool,
}

impl Native {
    pub(super) fn new(has_kerberos: bool) -> Result<Self> {
        let version = shell::output(shell::program("getconf", &["GNU_LIBC_VERSION"])?)?;
        let glibc = version.trim().strip_prefix("glibc ").context("--native needs a Linux with glibc")?;
        Ok(Self { glibc: glibc.to_owned(), has_kerberos })
    }

    /// Returns what is added to the names of the files.
    pub(super) fn suffix(&self) -> String {
        format!("-glibc{}{}", self.glibc, if self.has_kerberos { "-kerberos" } else { "" })
    }

    /// Returns what is added to `Depends` of the Debian package.
    pub(super) fn libraries(&self) -> String {
        format!(", libc6 (>= {}), libgcc-s1{}", self.glibc, if self.has_kerberos { ", libgssapi-krb5-2" } else { "" })
    }

    pub(super) fn build(&self, dist: &Dist) -> Result<()> {
        let mut cargo = shell::cargo(&["build", "--release", "--locked", "--bin", "ottla"])?;
        if self.has_kerberos {
            need::install(&[Need::Kerberos].into())?;
            cargo.args(["--features", "gssapi"]);
        }
        run(&mut cargo)?;
        copy(&paths::target()?.join("release/ottla"), &dist.program.join("ottla"))
    }

    pub(super) fn wheel(&self, dist: &Dist) -> Result<()> {
        let platform = format!("manylinux_{}_{}", self.glibc.replace('.', "_"), dist.arch.name());
        let mut python = shell::program("python3", &["scripts/dist/pack_wheel.py"])?;
        run(python.arg(&dist.program).args([VERSION, &platform]).arg(&dist.output))
    }
}
