//! Writes messages in the notation of `shapes!`, for the guard of the `wire` crate.

use anyhow::{Context, Result, bail};

use super::kafka::{Field, Schemas, primitive};

const COLUMNS: usize = 120;

/// Returns the code of a module with a shape for each of `names`. Its schema is the name followed by `suffix`.
pub fn module(schemas: &Schemas, names: &[&str], suffix: &str) -> Result<String> {
    let mut code = "use crate::guard::shapes;\n\nshapes! {\n".to_owned();
    for name in names {
        let message = schemas.get(&format!("{name}{suffix}"))?;
        let head = format!("{name}, flexible {}+", message.flexible.unwrap_or(i16::MAX));
        code += &block(&head, &message.fields, 1).context(message.name)?;
    }
    Ok(code + "}\n")
}

/// Writes a structure: on one line if it contains no other structure and fits, and otherwise a line for each field.
fn block(head: &str, fields: &[Field], depth: usize) -> Result<String> {
    let indent = "    ".repeat(depth);
    let lines = fields.iter().map(|it| field(it, depth + 1)).collect::<Result<Vec<_>>>()?;
    let words: String = lines.iter().flat_map(|line| [line.trim(), " "]).collect();
    let one_line = format!("{indent}{head} {{ {words}}}");
    Ok(if one_line.len() <= COLUMNS && fields.iter().all(|it| it.fields.is_none()) {
        one_line + "\n"
    } else {
        format!("{indent}{head} {{\n{}{indent}}}\n", lines.concat())
    })
}

fn field(field: &Field, depth: usize) -> Result<String> {
    let tag = field.tag.map(|tag| format!(" tag {tag}")).unwrap_or_default();
    let head = format!("{} {}{tag}:", field.name, field.versions);
    let Some(fields) = &field.fields else {
        let array = if field.is_array { " array" } else { "" };
        return Ok(format!("{}{head}{array} {};\n", "    ".repeat(depth), primitive(&field.kind)?.1));
    };
    let kind = match field.nullable {
        _ if field.is_array => "array",
        None => "group",
        Some(first) if first <= field.versions.min && field.tag.is_none() => "nullable",
        Some(_) => bail!("{}: a nullable structure that is tagged, or not always nullable, has no shape", field.name),
    };
    block(&format!("{head} {kind}"), fields, depth)
}
