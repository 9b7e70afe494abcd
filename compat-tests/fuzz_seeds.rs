//! `judge seeds`: writes the first inputs of the fuzz targets. Each target in `fuzz/targets` describes its format.

mod logins;
mod schemas;
mod stores;

use std::path::Path;

use anyhow::Result;

use crate::hostile;

/// Inputs with their file names.
type Seeds = Vec<(String, Vec<u8>)>;

/// Writes a folder of inputs for each target.
///
/// # Errors
/// An input cannot be made or written.
pub fn write(dir: &Path) -> Result<bool> {
    let frames = hostile::seeds::frames()?.into_iter().map(|(name, frame)| (name, frame[4..].to_vec()));
    // The first byte selects the rules of validation. 7 means `compression.type=producer`.
    let batches = hostile::batches::seeds()?.into_iter().map(|(name, batch)| (name.to_string(), selected(7, &batch)));
    let targets: [(&str, Seeds); 10] = [
        ("avro", schemas::avro()),
        ("batch", batches.collect()),
        ("certificates", stores::chains()?),
        ("frame", frames.collect()),
        ("http", logins::http_requests()),
        ("json_schema", schemas::json_schema()),
        ("key_store", stores::key_stores()?),
        ("protobuf", schemas::protobuf()),
        ("sasl", logins::sasl_exchanges()),
        ("token", logins::tokens()?),
    ];
    for (target, seeds) in targets {
        std::fs::create_dir_all(dir.join(target))?;
        for (name, input) in seeds {
            std::fs::write(dir.join(target).join(name), input)?;
        }
    }
    Ok(true)
}

/// Joins parts, each after its length in two bytes.
fn joined(parts: &[impl AsRef<[u8]>]) -> Vec<u8> {
    let mut input = Vec::new();
    for part in parts.iter().map(AsRef::as_ref) {
        input.extend((part.len() as u16).to_be_bytes());
        input.extend(part);
    }
    input
}

fn selected(selector: u8, rest: &[u8]) -> Vec<u8> {
    [&[selector], rest].concat()
}
