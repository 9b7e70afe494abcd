//! The URIs in `$id` and `$ref` (RFC 3986). They serve only as names, and nothing is downloaded from them.

pub fn split_fragment(uri: &str) -> (&str, &str) {
    uri.split_once('#').unwrap_or((uri, ""))
}

/// Resolves a URI without a fragment against a base, which may itself be relative.
pub fn join(base: &str, uri: &str) -> String {
    if uri.is_empty() {
        return base.to_owned();
    }
    if uri.split_once(':').is_some_and(|(scheme, _)| !scheme.contains('/')) {
        return uri.to_owned();
    }
    let (host, path) = match base.split_once("://") {
        Some((scheme, _)) if uri.starts_with("//") => return format!("{scheme}:{uri}"),
        Some((scheme, rest)) => base.split_at(scheme.len() + 3 + rest.find('/').unwrap_or(rest.len())),
        None => ("", base),
    };
    let folder = if uri.starts_with('/') { "" } else { &path[..path.rfind('/').unwrap_or(0)] };
    let mut segments = Vec::new();
    for segment in folder.split('/').chain(uri.split('/')) {
        match segment {
            "" | "." => {}
            ".." if segments.last().is_some_and(|last| *last != "..") => segments.truncate(segments.len() - 1),
            _ => segments.push(segment),
        }
    }
    format!("{host}/{}{}", segments.join("/"), if uri.ends_with('/') { "/" } else { "" })
}
