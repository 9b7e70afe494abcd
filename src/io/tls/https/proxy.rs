//! Finds the proxy that Java would use for a URL (`DefaultProxySelector`). Java ignores `HTTPS_PROXY` and the related
//! environment variables.

use ureq::http::Uri;
use ureq::{Proxy, ProxyProtocol};

use crate::settings::JavaProperties;

/// The hosts that are reached directly, unless `http.nonProxyHosts` is set to nothing.
const LOOPBACK: &str = "localhost|127.*|[::1]|0.0.0.0|[::0]";

pub(super) fn for_url(url: &str, java: &JavaProperties) -> Result<Option<Proxy>, String> {
    let host = url.parse::<Uri>().map_err(|error| error.to_string())?.host().unwrap_or_default().to_lowercase();
    let direct = match java.get("http.nonProxyHosts") {
        Some("") => String::new(),
        listed => format!("{}|{LOOPBACK}", listed.unwrap_or_default().to_lowercase()),
    };
    if direct.split('|').any(|pattern| matches(pattern, &host)) {
        return Ok(None);
    }
    let property = |name: String| java.get(&name).filter(|value| !value.is_empty());
    let (own, default_port) = if super::is_https(url) { ("https.proxy", 443) } else { ("http.proxy", 80) };
    for prefix in [own, "proxy"] {
        if let Some(proxy) = property(format!("{prefix}Host")) {
            let port = property(format!("{prefix}Port")).and_then(|port| port.parse().ok()).unwrap_or(default_port);
            let built = Proxy::builder(ProxyProtocol::Http).host(proxy).port(port).build();
            return built.map(Some).map_err(|error| format!("KAFKA_OPTS: -D{prefix}Host: {error}"));
        }
    }
    match property("socksProxyHost".to_owned()) {
        Some(_) => Err("KAFKA_OPTS: -DsocksProxyHost is not supported".to_owned()),
        None => Ok(None),
    }
}

/// A pattern may start or end with `*`.
fn matches(pattern: &str, host: &str) -> bool {
    let text = pattern.trim_matches('*');
    match (pattern.starts_with('*'), pattern.ends_with('*')) {
        (true, true) => host.contains(text),
        (true, false) => host.ends_with(text),
        (false, true) => host.starts_with(text),
        (false, false) => host == text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn system_properties_choose_the_proxy() {
        let secure = "-Dhttps.proxyHost=p.test";
        for (url, options, expected) in [
            ("https://idp.test/k", "", None),
            ("https://idp.test/k", secure, Some("p.test:443")),
            ("http://idp.test/k", secure, None),
            ("http://idp.test/k", "-Dhttp.proxyHost=p.test -Dhttp.proxyPort=3128", Some("p.test:3128")),
            ("https://idp.test/k", "-DproxyHost=p.test -DproxyPort=1", Some("p.test:1")),
            ("https://127.0.0.1/k", secure, None),
            ("https://[::1]:1/k", &format!("{secure} -Dhttp.nonProxyHosts=a"), None),
            ("https://localhost/k", &format!("{secure} -Dhttp.nonProxyHosts="), Some("p.test:443")),
            ("https://IDP.test/k", &format!("{secure} -Dhttp.nonProxyHosts=a|*.TEST"), None),
            ("https://idp.test/k", &format!("{secure} -Dhttp.nonProxyHosts=idp|test*"), Some("p.test:443")),
        ] {
            let proxy = for_url(url, &JavaProperties(options.to_owned())).unwrap();
            let address = proxy.map(|proxy| format!("{}:{}", proxy.host(), proxy.port()));
            assert_eq!(address.as_deref(), expected, "{url} {options}");
        }
        assert!(for_url("https://idp.test", &JavaProperties("-DsocksProxyHost=p.test".to_owned())).is_err());
    }
}
