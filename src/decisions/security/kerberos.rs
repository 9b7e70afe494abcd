//! Kerberos principals and their short names: `sasl.kerberos.principal.to.local.rules` (`KerberosShortNamer`).
//!
//! ```text
//! RULE:[2:$1](kafka.*)s/^kafka-//, RULE:[1:$1@$0](.*@EXAMPLE.COM)s/@.*///L, DEFAULT
//! ```

use std::collections::BTreeMap;
use std::sync::LazyLock;

use java_regex::{Pattern, Replacer};
use regex::Regex;

/// The Kerberos identity with which this node authenticates itself and verifies clients (`Krb5LoginModule`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KerberosLogin {
    /// The principal of this node, such as `kafka/host@EXAMPLE.COM`.
    pub principal: String,
    /// The path of the keytab; `None` means the default keytab from `krb5.conf`.
    pub keytab: Option<String>,
    /// The Kerberos service name that all nodes run as, such as `kafka`.
    pub service: String,
}

impl KerberosLogin {
    /// Reads the options of the login module. `service` is `sasl.kerberos.service.name`.
    ///
    /// # Errors
    /// An option is missing, or has a value that is not supported.
    pub fn new(options: &BTreeMap<String, String>, service: Option<&str>) -> Result<Self, String> {
        let option = |name: &str| options.get(name).map(String::as_str);
        let service = match (option("serviceName"), service) {
            (Some(from_jaas), Some(from_config)) if from_jaas != from_config => {
                return Err(format!("serviceName is {from_jaas}, but sasl.kerberos.service.name is {from_config}"));
            }
            (from_jaas, from_config) => from_jaas.or(from_config).ok_or("sasl.kerberos.service.name is not set")?,
        };
        if option("useKeyTab") != Some("true") {
            return Err("Krb5LoginModule needs useKeyTab=true".to_owned());
        }
        let principal = option("principal").ok_or("Krb5LoginModule needs a principal")?;
        let keytab = option("keyTab").map(|path| path.strip_prefix("file:").unwrap_or(path).to_owned());
        Ok(Self { principal: principal.to_owned(), keytab, service: service.to_owned() })
    }
}

/// The rules that map principals to short names, in the order in which they are tried.
#[derive(Clone, Debug)]
pub struct KerberosShortNamer(Vec<Rule>);

#[derive(Clone, Debug)]
enum Rule {
    /// `DEFAULT`: maps a principal in the default realm to its first component.
    Default,
    Replace(Box<Replace>),
}

/// `RULE:[components:format](pattern)s/from/to/g/L`.
#[derive(Clone, Debug)]
struct Replace {
    /// The number of components that a principal must have.
    components: usize,
    /// `$0` is the realm, `$1` and `$2` are the components.
    format: String,
    /// Must match the whole formatted name.
    pattern: Option<Pattern>,
    substitution: Option<Substitution>,
    case: Option<Case>,
}

#[derive(Clone, Debug)]
struct Substitution {
    replacer: Replacer,
    /// The `g` flag: replace every match, not only the first.
    is_repeated: bool,
}

#[derive(Clone, Copy, Debug)]
enum Case {
    Lower,
    Upper,
}

impl KerberosShortNamer {
    /// Parses the rules.
    ///
    /// # Errors
    /// A rule is invalid; the message says which.
    pub fn new(rules: &[String]) -> Result<Self, String> {
        rules.iter().map(|text| Rule::parse(text)).collect::<Result<_, _>>().map(Self)
    }

    /// Returns the short name of a principal such as `alice@EXAMPLE.COM`.
    ///
    /// # Errors
    /// The principal is malformed, no rule applies, or the result is not a valid short name.
    pub fn short_name(&self, principal: &str, default_realm: &str) -> Result<String, String> {
        let Some((name, realm)) = principal.split_once('@') else { return Ok(principal.to_owned()) };
        let mut parts = vec![realm];
        parts.extend(name.split('/'));
        if parts.len() > 3 || realm.contains(['/', '@']) {
            return Err(format!("Malformed Kerberos name: {principal}"));
        }
        for rule in &self.0 {
            let name = match rule {
                Rule::Default => (realm == default_realm).then(|| parts.get(1).copied().unwrap_or_default().to_owned()),
                Rule::Replace(rule) => rule.apply(&parts)?,
            };
            if let Some(name) = name {
                return Ok(name);
            }
        }
        Err(format!("no rule of sasl.kerberos.principal.to.local.rules applies to {principal}"))
    }
}

impl Rule {
    fn parse(text: &str) -> Result<Self, String> {
        static RULE: LazyLock<Option<Regex>> = LazyLock::new(|| {
            let replace = r"RULE:\[(\d*):([^\]]*)\](?:\(([^)]*)\))?(?:s/([^/]*)/([^/]*)/(g)?)?/?(L|U)?";
            Regex::new(&format!("^(?:DEFAULT|{replace})")).ok()
        });
        let invalid = || format!("Invalid rule: {text}");
        let unusable = |error: java_regex::Error| format!("{text}: {error}");
        let found = RULE.as_ref().and_then(|rule| rule.captures(text));
        let found = found.filter(|found| found[0].len() == text.len()).ok_or_else(invalid)?;
        let part = |group| found.get(group).map(|part| part.as_str());
        let Some(components) = part(1) else { return Ok(Self::Default) };
        let components = components.parse().map_err(|_| invalid())?;
        let pattern = part(3).map(Pattern::new).transpose().map_err(unusable)?;
        let replacer = part(4).map(|from| Replacer::new(from, part(5).unwrap_or_default()));
        let replacer = replacer.transpose().map_err(unusable)?;
        let substitution = replacer.map(|replacer| Substitution { replacer, is_repeated: part(6).is_some() });
        let case = part(7).map(|case| if case == "L" { Case::Lower } else { Case::Upper });
        let format = part(2).unwrap_or_default().to_owned();
        Ok(Self::Replace(Box::new(Replace { components, format, pattern, substitution, case })))
    }
}

impl Replace {
    /// Returns the short name, or `None` if the rule does not apply. `parts` are the realm and the components.
    fn apply(&self, parts: &[&str]) -> Result<Option<String>, String> {
        if parts.len() != self.components + 1 {
            return Ok(None);
        }
        let mut name = self.formatted(parts)?;
        if let Some(pattern) = &self.pattern
            && !pattern.matches(&name).map_err(|error| error.to_string())?
        {
            return Ok(None);
        }
        if let Some(Substitution { replacer, is_repeated }) = &self.substitution {
            let limit = if *is_repeated { usize::MAX } else { 1 };
            name = replacer.replace(&name, limit).map_err(|error| error.to_string())?;
        }
        if name.contains(['/', '@']) {
            return Err(format!("Non-simple name {name} after a rule of sasl.kerberos.principal.to.local.rules"));
        }
        Ok(Some(match self.case {
            None => name,
            Some(Case::Lower) => name.to_lowercase(),
            Some(Case::Upper) => name.to_uppercase(),
        }))
    }

    fn formatted(&self, parts: &[&str]) -> Result<String, String> {
        let mut pieces = self.format.split('$');
        let mut name = pieces.next().unwrap_or_default().to_owned();
        for piece in pieces {
            let text = piece.trim_start_matches(|c: char| c.is_ascii_digit());
            let number = piece.strip_suffix(text).and_then(|number| number.parse::<usize>().ok());
            let part = number.and_then(|number| parts.get(number));
            name += part.ok_or_else(|| format!("the rule format {} refers to a missing component", self.format))?;
            name += text;
        }
        Ok(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn namer(rules: &[&str]) -> Result<KerberosShortNamer, String> {
        KerberosShortNamer::new(&rules.iter().map(|rule| (*rule).to_owned()).collect::<Vec<_>>())
    }

    /// The expected names are those of Kafka's `KerberosShortNamer`.
    #[test]
    fn the_first_rule_that_applies_makes_the_short_name() {
        let rules = [
            r"RULE:[1:$1](App\..*)s/App\.(.*)/$1/g",
            "RULE:[2:$1](App\\..*)s/App\\.(.*)/$1/g",
            "RULE:[1:$1@$0](.*@OTHER)s/[aeiou]/-/",
            "RULE:[2:$2.$1@$0](.*@CASE)s/@.*///U",
            "RULE:[1:$1](Lower.*)/L",
            r"RULE:[1:$1](Z.*)s/\W/_/g",
            "RULE:[1:$1](twice)s/.*/a/g",
            "DEFAULT",
        ];
        let namer = namer(&rules).unwrap();
        let name = |principal: &str| namer.short_name(principal, "REALM");
        for (principal, expected) in [
            ("App.service-name@REALM", "service-name"),
            ("App.service-name/example.com@REALM", "service-name"),
            ("user/host@REALM", "user"),
            ("user@REALM", "user"),
            ("h/x@CASE", "X.H"),
            ("LowerCase@ANY", "lowercase"),
            ("Zoé@ANY", "Zo_"),
            ("twice@ANY", "aa"),
            ("simple", "simple"),
        ] {
            assert_eq!(name(principal).as_deref(), Ok(expected), "{principal}");
        }
        for (principal, reason) in [
            ("user@ELSEWHERE", "no rule"),
            ("user/host@ELSEWHERE", "no rule"),
            ("a/b/c@REALM", "Malformed"),
            ("a@b@REALM", "Malformed"),
            ("user@OTHER", "Non-simple name -ser@OTHER"),
        ] {
            let error = name(principal).unwrap_err();
            assert!(error.contains(reason), "{principal}: {error}");
        }
    }

    #[test]
    fn invalid_rules_are_rejected() {
        for rule in [
            "default",
            "DEFAUL",
            "DEFAULT/L",
            "RULE:[1:$1",
            "RULE:[:$1]",
            "RULE:[1:$1]s/a/b",
            "RULE:[1:$1](a)x",
            "RULE:[1:$1]/L/U",
            "RULE:[1:$1](+)",
        ] {
            assert!(namer(&[rule]).is_err(), "{rule}");
        }
        assert!(namer(&["RULE:[1:$3]"]).unwrap().short_name("a@B", "B").is_err());
    }

    #[test]
    fn the_login_module_needs_a_keytab_and_a_service() {
        let options = |text: &str| crate::jaas::parse(&format!("Krb5LoginModule required {text};")).unwrap().options;
        let complete = options("useKeyTab=true storeKey=true keyTab=\"/a.keytab\" principal=\"kafka/h@R\"");
        let login = KerberosLogin::new(&complete, Some("kafka")).unwrap();
        let keytab = Some("/a.keytab".to_owned());
        assert_eq!(login, KerberosLogin { principal: "kafka/h@R".into(), keytab, service: "kafka".into() });
        assert!(KerberosLogin::new(&complete, None).is_err());
        assert!(KerberosLogin::new(&options("useTicketCache=true principal=\"a@R\""), Some("kafka")).is_err());
        let named = options("useKeyTab=true storeKey=true principal=a serviceName=x");
        assert_eq!(KerberosLogin::new(&named, None).unwrap().service, "x");
        assert!(KerberosLogin::new(&named, Some("kafka")).is_err());
    }
}
