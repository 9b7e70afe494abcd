//! Maps certificate subjects to user names: `ssl.principal.mapping.rules` (`SslPrincipalMapper`, KIP-371).
//!
//! ```text
//! RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L, DEFAULT
//! ```

use regex::{Captures, Regex};

/// The rules, in the order in which they are tried.
#[derive(Clone, Debug)]
pub struct SslPrincipalMapper(Vec<Rule>);

#[derive(Clone, Debug)]
enum Rule {
    /// `DEFAULT`: uses the distinguished name unchanged.
    Default,
    /// `RULE:pattern/replacement/case`.
    Replace {
        /// `pattern`, anchored to match the whole name. Decides whether the rule applies.
        whole: Regex,
        pattern: Regex,
        replacement: String,
        case: Option<Case>,
    },
}

#[derive(Clone, Copy, Debug)]
enum Case {
    Lower,
    Upper,
}

impl SslPrincipalMapper {
    /// Parses the rules.
    ///
    /// # Errors
    /// A rule is invalid; the message says why.
    pub fn new(rules: &str) -> Result<Self, String> {
        let mut parsed = Vec::new();
        let mut rest = rules.trim();
        while !rest.is_empty() {
            let invalid = || format!("Invalid rule: {rest}");
            let (rule, after) = match rest.strip_prefix("RULE:") {
                None => match rest.strip_prefix("DEFAULT") {
                    Some(after) => (Some(Rule::Default), after),
                    // Empty rules are ignored.
                    None if rest.starts_with(',') => (None, rest),
                    None => return Err(invalid()),
                },
                Some(rule) => {
                    let (pattern, after) = until_slash(rule).ok_or_else(invalid)?;
                    let (replacement, after) = until_slash(after).ok_or_else(invalid)?;
                    let (case, after) = match after.chars().next() {
                        Some('L') => (Some(Case::Lower), &after[1..]),
                        Some('U') => (Some(Case::Upper), &after[1..]),
                        _ => (None, after),
                    };
                    let compile = |pattern: &str| Regex::new(pattern).map_err(|error| error.to_string());
                    let rule = Rule::Replace {
                        whole: compile(&format!("^(?:{pattern})$"))?,
                        pattern: compile(pattern)?,
                        replacement: replacement.to_owned(),
                        case,
                    };
                    (Some(rule), after)
                }
            };
            parsed.extend(rule);
            let after = after.trim_start();
            rest = match after.strip_prefix(',') {
                Some(after) => after.trim_start(),
                None if after.is_empty() => after,
                None => return Err(invalid()),
            };
        }
        Ok(Self(parsed))
    }

    /// Returns the name of the principal with this distinguished name; `None` if no rule applies.
    pub fn name(&self, distinguished_name: &str) -> Option<String> {
        self.0.iter().find_map(|rule| match rule {
            Rule::Default => Some(distinguished_name.to_owned()),
            Rule::Replace { whole, .. } if !whole.is_match(distinguished_name) => None,
            Rule::Replace { pattern, replacement, case, .. } => {
                let name = pattern.replace_all(distinguished_name, |groups: &Captures<'_>| expand(replacement, groups));
                Some(match case {
                    None => name.into_owned(),
                    Some(Case::Lower) => name.to_lowercase(),
                    Some(Case::Upper) => name.to_uppercase(),
                })
            }
        })
    }
}

/// Splits at the first unescaped slash.
fn until_slash(text: &str) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    let at = text.char_indices().find(|(_, c)| {
        let is_end = *c == '/' && !is_escaped;
        is_escaped = *c == '\\' && !is_escaped;
        is_end
    });
    let (at, _) = at?;
    Some((&text[..at], &text[at + 1..]))
}

/// Expands references such as `$1` and `${name}`, as Java does: if there is no group 12, `$12` is group 1 followed by a
/// literal 2. A reference to a group number that does not exist is left unchanged. A named group that does not exist or
/// did not match expands to an empty string.
pub(crate) fn expand(replacement: &str, groups: &Captures<'_>) -> String {
    let mut expanded = String::new();
    let mut rest = replacement;
    while let Some(c) = rest.chars().next() {
        rest = &rest[c.len_utf8()..];
        if c == '\\' {
            let next = rest.chars().next();
            expanded.extend(next);
            rest = &rest[next.map_or(0, char::len_utf8)..];
            continue;
        }
        if c == '$'
            && let Some((name, after)) = rest.strip_prefix('{').and_then(|inner| inner.split_once('}'))
        {
            expanded.push_str(groups.name(name).map_or("", |group| group.as_str()));
            rest = after;
            continue;
        }
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        let exists = |len: &usize| rest[..*len].parse().is_ok_and(|group: usize| group < groups.len());
        match (1..=digits).rev().find(exists).filter(|_| c == '$') {
            Some(len) => {
                let group = rest[..len].parse().ok().and_then(|group| groups.get(group));
                expanded.push_str(group.map_or("", |group| group.as_str()));
                rest = &rest[len..];
            }
            None => expanded.push(c),
        }
    }
    expanded
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The examples of Kafka's documentation and of `SslPrincipalMapperTest`.
    #[test]
    fn the_first_rule_that_matches_the_whole_name_applies() {
        let rules = "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/, RULE:^CN=(.*?),OU=(.*?),O=(.*?),L=(.*?),ST=(.*?),C=(.*?)$/$1@$2/L, \
                     RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/U, DEFAULT";
        let mapper = SslPrincipalMapper::new(rules).unwrap();
        for (name, expected) in [
            ("CN=Duke,OU=ServiceUsers,O=Org,C=US", "Duke"),
            ("CN=Duke,OU=SME,O=mycp,L=Fulton,ST=MD,C=US", "duke@sme"),
            ("cn=duke,ou=sme", "DUKE"),
            ("O=Org,C=US", "O=Org,C=US"),
        ] {
            assert_eq!(mapper.name(name).as_deref(), Some(expected));
        }
        let mapper = SslPrincipalMapper::new("RULE:^CN=(.*)$/$1-$12\\$1$3/").unwrap();
        assert_eq!(mapper.name("CN=a").as_deref(), Some("a-a2$1$3"));
        assert_eq!(mapper.name("O=a"), None);
    }

    #[test]
    fn a_replacement_may_refer_to_groups_by_name() {
        let mapper = SslPrincipalMapper::new("RULE:^CN=(?<user>[a-z]+)(?<number>[0-9])?$/${user}-${number}/").unwrap();
        assert_eq!(mapper.name("CN=alice1").as_deref(), Some("alice-1"));
        assert_eq!(mapper.name("CN=bob").as_deref(), Some("bob-"));
    }

    #[test]
    fn an_empty_rule_list_matches_nothing_and_invalid_rules_are_rejected() {
        assert!(SslPrincipalMapper::new("").unwrap().name("CN=a").is_none());
        for rules in
            ["default", "DEFAUL", "DEFAULT/L", "RULE:CN=(.*)", "RULE:a/b/L/U", "RULE:a", "RULE:(/a/", "DEFAULT,x"]
        {
            assert!(SslPrincipalMapper::new(rules).is_err(), "{rules}");
        }
    }
}
