//! Command line options of `cargo x compat`.

use anyhow::{Context, Result, bail};

use crate::kit::Kind;

#[derive(Clone, Debug)]
pub struct Options {
    /// Name filters: a check runs only if its name contains one of them. An empty list matches every name.
    pub names: Vec<String>,
    /// The broker under test: Ottla or Apache Kafka.
    pub against: Kind,
    /// Address of a running broker to test, instead of starting one.
    pub address: Option<String>,
    /// Runs the slow checks too.
    pub all: bool,
    /// Lists the checks instead of running them.
    pub list: bool,
    /// Prints each step's response or tool output, even if it matches Apache Kafka's.
    pub show: bool,
    /// Writes the tables of `docs/compatibility.md` from the results.
    pub page: bool,
    /// Number of checks that run in parallel.
    pub threads: usize,
}

impl Options {
    pub fn read(args: &[String]) -> Result<Self> {
        let mut options = Self {
            names: Vec::new(),
            against: Kind::Ottla,
            address: None,
            all: false,
            list: false,
            show: false,
            page: false,
            threads: 2,
        };
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            let mut value = || args.next().with_context(|| format!("{arg} needs a value"));
            match arg.as_str() {
                "--all" => options.all = true,
                "--list" => options.list = true,
                "--show" => options.show = true,
                "--page" => options.page = true,
                "--address" => options.address = Some(value()?.clone()),
                "--threads" => options.threads = value()?.parse().context("--threads needs a number")?,
                "--against" => match value()?.as_str() {
                    "kafka" => options.against = Kind::Kafka,
                    "ottla" => options.against = Kind::Ottla,
                    other => bail!("--against must be kafka or ottla, not {other}"),
                },
                flag if flag.starts_with('-') => bail!("there is no option {flag}"),
                name => options.names.push(name.to_owned()),
            }
        }
        Ok(options)
    }
}
