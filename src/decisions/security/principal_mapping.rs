//! Maps certificate subjects to user names: `ssl.principal.mapping.rules` (`SslPrincipalMapper`, KIP-371).
//!
//! ```text
//! RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L, DEFAULT
//! ```

use java_regex::{Error, Pattern, Replacer};

/// The rules, in the order in which they are tried.
#[derive(Clone, Debug)]
pub struct SslPrincipalMapper(Vec<Rule>);

#[derive(Clone, Debug)]
enum Rule {
    /// `DEFAULT`: uses the distinguished name unchanged.
    Default,
    /// `RULE:pattern/replacement/case`.
    Replace {
        /// Decides whether the rule applies.
        pattern: Pattern,
        replacer: Box<Replacer>,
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
                    let rule = Rule::replace(pattern, replacement, case);
                    let rule = rule.map_err(|error| format!("RULE:{pattern}/{replacement}/: {error}"))?;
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
    ///
    /// # Errors
    /// A rule cannot be evaluated. The client must then be rejected, because a later rule could give it a different
    /// name than the failed rule would have.
    pub fn name(&self, distinguished_name: &str) -> Result<Option<String>, String> {
        let mut names = self.0.iter().map(|rule| rule.apply(distinguished_name));
        names.find_map(Result::transpose).transpose().map_err(|error| error.to_string())
    }
}

impl Rule {
    fn replace(text: &str, replacement: &str, case: Option<Case>) -> Result<Self, Error> {
        let pattern = Pattern::new(text)?;
        let replacer = Replacer::new(text, &escape_missing_groups(replacement, pattern.group_count()))?;
        Ok(Self::Replace { pattern, replacer: Box::new(replacer), case })
    }

    fn apply(&self, distinguished_name: &str) -> Result<Option<String>, Error> {
        let Self::Replace { pattern, replacer, case } = self else { return Ok(Some(distinguished_name.to_owned())) };
        if !pattern.matches(distinguished_name)? {
            return Ok(None);
        }
        let name = replacer.replace(distinguished_name, usize::MAX)?;
        Ok(Some(match case {
            None => name,
            Some(Case::Lower) => name.to_lowercase(),
            Some(Case::Upper) => name.to_uppercase(),
        }))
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

/// Escapes each reference to a group that does not exist, so that it is literal text (`escapeLiteralBackReferences`).
/// Like Apache Kafka, this inserts each backslash at the position that the reference had in the original text. So if
/// there are several such references, every backslash after the first lands too far to the left.
fn escape_missing_groups(replacement: &str, group_count: usize) -> String {
    let original: Vec<char> = replacement.chars().collect();
    let mut escaped = original.clone();
    for (at, pair) in original.windows(2).enumerate() {
        if group_count > 0 && pair[0] == '$' && pair[1].to_digit(10).is_some_and(|group| group as usize > group_count) {
            escaped.insert(at, '\\');
        }
    }
    escaped.into_iter().collect()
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
            assert_eq!(mapper.name(name).unwrap().as_deref(), Some(expected));
        }
        let mapper = SslPrincipalMapper::new("RULE:^CN=(.*)$/$1-$12\\$1$3/").unwrap();
        assert_eq!(mapper.name("CN=a").unwrap().as_deref(), Some("a-a2$1$3"));
        assert_eq!(mapper.name("O=a"), Ok(None));
    }

    #[test]
    fn a_replacement_may_refer_to_groups_by_name() {
        let mapper = SslPrincipalMapper::new("RULE:^CN=(?<user>[a-z]+)(?<number>[0-9])?$/${user}-${number}/").unwrap();
        assert_eq!(mapper.name("CN=alice1").unwrap().as_deref(), Some("alice-1"));
        assert_eq!(mapper.name("CN=bob").unwrap().as_deref(), Some("bob-"));
    }

    /// The expected names are those of Apache Kafka.
    #[test]
    fn rules_are_in_the_dialect_of_java() {
        let name = |rules: &str| SslPrincipalMapper::new(rules).unwrap().name("CN=José-1.x,OU=Svc");
        for (rules, expected) in [
            (r"RULE:^CN=([\w-.é]+),.*$/$1/", "José-1.x"),
            ("RULE:^CN=(?!admin)([^,]+).*$/$1/", "José-1.x"),
            (r"RULE:^CN=(\w+).*$/$1/", "Jos"),
            ("RULE:(?i)cn=JOSÉ.*/other/,DEFAULT", "CN=José-1.x,OU=Svc"),
            ("RULE:.*/app/", "appapp"),
            ("RULE:(.*?),.*/$1/", "CN=José-1.x"),
        ] {
            assert_eq!(name(rules).unwrap().as_deref(), Some(expected), "{rules}");
        }
        for rules in ["RULE:^.*$/$1/,DEFAULT", "RULE:^(.*)$/${user}/,DEFAULT", "RULE:^(.*)$/a$/,DEFAULT"] {
            assert!(name(rules).is_err(), "{rules} should reject the client");
        }
        let error = SslPrincipalMapper::new("DEFAULT,RULE:(?x)a/b/").unwrap_err();
        assert_eq!(error, "RULE:(?x)a/b/: the flag (?x) is not supported");
    }

    #[test]
    fn an_empty_rule_list_matches_nothing_and_invalid_rules_are_rejected() {
        assert!(SslPrincipalMapper::new("").unwrap().name("CN=a").unwrap().is_none());
        for rules in
            ["default", "DEFAUL", "DEFAULT/L", "RULE:CN=(.*)", "RULE:a/b/L/U", "RULE:a", "RULE:(/a/", "DEFAULT,x"]
        {
            assert!(SslPrincipalMapper::new(rules).is_err(), "{rules}");
        }
    }
}
