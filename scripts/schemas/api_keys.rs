//! Writes the list of APIs in the notation of `api_keys!`, for `wire::ApiKey`.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};

use super::kafka::Schemas;

/// Returns the code of a module with a key for each API that still has a valid version.
pub fn module(schemas: &Schemas) -> Result<String> {
    let mut lines = BTreeMap::new();
    for name in schemas.requests() {
        let (key, flexible) = schemas.header(name)?;
        let key = key.with_context(|| format!("{name} has no API key"))?;
        let api = name.strip_suffix("Request").with_context(|| format!("{name} is not named like a request"))?;
        let line = format!("    {api} = {key}, flexible {}+;\n", flexible.unwrap_or(i16::MAX));
        ensure!(lines.insert(key, line).is_none(), "{name} has the key of another API");
    }
    Ok(format!("super::api_keys! {{\n{}}}\n", String::from_iter(lines.into_values())))
}
