//! The path to a claim, which may be nested in other claims.

use model::UserGroups;
use serde_json::Value;
use sorting::Collect as _;

use super::{Claims, TokenRejection};

/// The maximum total size of the names of a token's groups. The names are sent with every forwarded request.
const MAX_GROUP_BYTES: usize = 32_000;

/// The names that lead to a claim, the outermost first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClaimPath(Vec<String>);

impl ClaimPath {
    /// Reads a name, which may have dots, or a path such as `['realm_access']['roles']` or `$.realm_access.roles`.
    ///
    /// # Errors
    /// The text is a JsonPath expression of any other kind.
    pub fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim();
        if !text.starts_with(['[', '$']) {
            return Ok(Self(vec![text.to_owned()]));
        }
        let unsupported = || format!("{text} is not supported; write a name, or a path such as ['user']['name']");
        let mut rest = text.strip_prefix('$').unwrap_or(text);
        let mut names = Vec::new();
        loop {
            let (name, after) = first_name(rest.strip_prefix('.').unwrap_or(rest)).ok_or_else(unsupported)?;
            names.push(name.to_owned());
            if after.is_empty() {
                return Ok(Self(names));
            }
            rest = after;
        }
    }

    pub(super) fn find<'a>(&self, claims: &'a Claims) -> Option<&'a Value> {
        let (first, inner) = self.0.split_first()?;
        inner.iter().try_fold(claims.get(first)?, |value, name| value.get(name))
    }

    /// Reads the claim as a list of groups, or as a single group. If a group cannot be read, or there are too many, the
    /// token is rejected. Dropping the group would be unsafe, because a DENY ACL may apply to it.
    pub(super) fn groups(&self, claims: &Claims) -> Result<UserGroups, TokenRejection> {
        let claim = self.find(claims);
        let values = match claim {
            None | Some(Value::Null) => &[],
            Some(Value::Array(values)) => values.as_slice(),
            Some(value) => std::slice::from_ref(value),
        };
        let names: Option<Vec<&str>> = values.iter().map(Value::as_str).collect();
        let names = names.ok_or_else(|| TokenRejection::new("a group is not a string"))?;
        if names.iter().map(|name| name.len() + 1).sum::<usize>() > MAX_GROUP_BYTES {
            return Err(TokenRejection::new(format!("the groups exceed {MAX_GROUP_BYTES} bytes")));
        }
        Ok(UserGroups {
            names: names.into_iter().map(str::to_owned).collect_set().into(),
            are_one_text: claim.is_some_and(Value::is_string),
            are_left_out: self.is_left_out(claims),
        })
    }

    /// Returns true if the token says that its issuer has left this claim out. A token says so by referring to another
    /// source for the claim (OpenID Connect Core, 5.6.2). For the `groups` claim, Microsoft Entra may set `hasgroups`
    /// instead.
    fn is_left_out(&self, claims: &Claims) -> bool {
        let Some(name) = self.0.first() else { return false };
        let is_elsewhere = claims.get("_claim_names").is_some_and(|names| names.get(name).is_some());
        let has_groups = claims.get("hasgroups").is_some_and(|value| value.as_bool() == Some(true) || value == "true");
        is_elsewhere || (name == "groups" && has_groups)
    }
}

/// Splits `['name']` or `name` off a path.
fn first_name(path: &str) -> Option<(&str, &str)> {
    if let Some(quoted) = path.strip_prefix("['") {
        return quoted.split_once("']").filter(|(name, _)| !name.contains(['\'', '\\']));
    }
    let length = path.find(|c: char| !c.is_alphanumeric() && !"_-:".contains(c)).unwrap_or(path.len());
    (length > 0).then(|| path.split_at(length))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn groups_are_found_by_a_name_or_a_path() {
        let claims = json!({"a.b": "one, two", "a": {"b": ["/x y"]}, "mixed": ["x", 1], "many": vec!["1234567"; 5000]});
        let groups = |path| ClaimPath::parse(path).unwrap().groups(claims.as_object().unwrap());
        assert!(groups("a.b").unwrap().names.contains("one, two"));
        for path in ["$.a.b", "['a']['b']", "['a'].['b']", "$['a'].b"] {
            assert!(groups(path).unwrap().names.contains("/x y"), "{path}");
        }
        assert!(groups("absent").unwrap().is_empty());
        assert!(groups("mixed").is_err() && groups("many").is_err());
        for path in ["$", "$..b", "$.a[0]", "$.*", "['a','b']", "['a"] {
            assert!(ClaimPath::parse(path).is_err(), "{path}");
        }
    }

    #[test]
    fn a_group_that_the_token_leaves_open_is_possible_but_not_named() {
        for (claims, is_possible) in [
            (json!({"_claim_names": {"groups": "src1"}}), true),
            (json!({"hasgroups": true}), true),
            (json!({"groups": "staff, guests"}), true),
            (json!({"groups": ["staff, guests"]}), false),
            (json!({"_claim_names": {"address": "src1"}, "hasgroups": false}), false),
        ] {
            let groups = ClaimPath::parse("groups").unwrap().groups(claims.as_object().unwrap()).unwrap();
            assert_eq!(groups.may_include("guests"), is_possible, "{claims}");
            assert!(!groups.names.contains("guests"), "{claims}");
        }
    }
}
