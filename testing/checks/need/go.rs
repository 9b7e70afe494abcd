//! The Go toolchain for building third-party clients and test suites. If the system's Go is missing or too old, a
//! toolchain is downloaded to the cache.

use std::sync::OnceLock;

use anyhow::{Result, bail};

use crate::{paths, shell};

/// The oldest Go version that can build the Go programs in `compat-tests`. Their `go.mod` files require it.
const OLDEST: (u32, u32) = (1, 27);

/// The version to download. It comes from the Go module proxy, where `go` itself gets its toolchains.
const VERSION: &str = "1.27.5";
const MODULE: &str = "golang.org/toolchain@v0.0.1-go1.27.5.linux-amd64";
const URL: &str = "https://proxy.golang.org/golang.org/toolchain/@v/v0.0.1-go1.27.5.linux-amd64.zip";
const SHA256: &str = "4759eb3a2fe575e774414e1d470f4ba6306dabcd41721064d788ef09836a1476";

/// A Go module whose `go.mod` requires a recent version of Go. Go 1.21 or later downloads the required toolchain when
/// run in this module's directory.
const REQUIRING_MODULE: &str = "compat-tests/compat/libraries/suites/kgo";

/// Returns whether the cache or PATH has a usable toolchain.
pub fn is_usable() -> bool {
    static IS_INSTALLED: OnceLock<bool> = OnceLock::new();
    paths::tools().is_ok_and(|tools| tools.join(format!("go-{VERSION}")).exists())
        || *IS_INSTALLED.get_or_init(|| shell::is_installed("go") && is_installed_go_usable())
}

/// Downloads the toolchain to the cache, and returns whether that succeeded.
///
/// # Errors
/// Files cannot be written, or the checksum of the download is wrong.
pub fn download() -> Result<bool> {
    let (home, stamp) = (paths::tools()?.join("go"), paths::tools()?.join(format!("go-{VERSION}")));
    println!("fetching Go {VERSION}");
    let unpacking = paths::tools()?.join(format!("unpacking-go-{}", std::process::id()));
    std::fs::create_dir_all(&unpacking)?;
    let zip = unpacking.join("go.zip");
    let mut curl = shell::program("curl", &["--fail", "--silent", "--show-error", "--retry", "3", URL, "--output"])?;
    curl.arg(&zip);
    if !shell::succeeds(curl)? {
        std::fs::remove_dir_all(&unpacking)?;
        return Ok(false);
    }
    let mut sum = shell::program("sha256sum", &[])?;
    sum.arg(&zip);
    let sum = shell::output(sum)?;
    if !sum.starts_with(SHA256) {
        bail!("{URL} does not have the pinned checksum: {sum}");
    }
    let mut unzip = shell::program("unzip", &["-q"])?;
    unzip.arg(&zip).arg("-d").arg(&unpacking);
    let root = unpacking.join(MODULE);
    // Module archives do not preserve file modes, so make the programs executable.
    let mut chmod = shell::program("chmod", &["-R", "a+x"])?;
    chmod.arg(root.join("bin")).arg(root.join("pkg/tool"));
    let is_unpacked = shell::succeeds(unzip)? && shell::succeeds(chmod)?;
    if is_unpacked {
        if home.exists() {
            std::fs::remove_dir_all(&home)?;
        }
        std::fs::rename(&root, &home)?;
        std::fs::write(&stamp, "")?;
    }
    std::fs::remove_dir_all(&unpacking)?;
    Ok(is_unpacked)
}

/// Returns whether the `go` in PATH either is new enough or can download a newer toolchain by itself.
fn is_installed_go_usable() -> bool {
    let version = || -> Result<String> {
        let mut go = shell::program("go", &["version"])?;
        go.current_dir(paths::checkout()?.join(REQUIRING_MODULE)).env("GOTOOLCHAIN", "auto");
        shell::output(go)
    };
    version().is_ok_and(|text| parse(&text).is_some_and(|version| version >= OLDEST))
}

/// Parses the output of `go version`, such as `go version go1.26.8 linux/amd64`.
fn parse(text: &str) -> Option<(u32, u32)> {
    let mut numbers = text.split_whitespace().nth(2)?.strip_prefix("go")?.split('.');
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_output_of_go_version_is_parsed() {
        assert_eq!(parse("go version go1.26.8 linux/amd64\n"), Some((1, 26)));
        assert_eq!(parse("go version go1.9 linux/amd64\n"), Some((1, 9)));
        assert_eq!(parse("go version devel +abc\n"), None);
    }
}
