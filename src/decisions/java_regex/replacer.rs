//! Replaces the matches of a pattern (`Matcher.replaceAll`, `Matcher.replaceFirst`).

use fancy_regex::Regex;

use crate::scanner::Scanner;
use crate::translate::{Extent, Groups, translate};
use crate::{Error, compile};

/// A pattern with its replacement, in which `$1` and `${name}` refer to groups and a backslash escapes a character.
#[derive(Clone, Debug)]
pub struct Replacer {
    regex: Regex,
    /// As in Java, an invalid replacement is an error only when the pattern matches.
    replacement: Result<Vec<Part>, Error>,
}

#[derive(Clone, Copy, Debug)]
enum Part {
    Character(char),
    Group(usize),
}

impl Replacer {
    /// Compiles a pattern and its replacement.
    ///
    /// # Errors
    /// The pattern is invalid, or has a construct that is not supported.
    pub fn new(pattern: &str, replacement: &str) -> Result<Self, Error> {
        let translated = translate(pattern, Extent::Part)?;
        let replacement = parts(replacement, &translated.groups);
        for part in replacement.iter().flatten() {
            if let Part::Group(group) = part {
                translated.groups.check_reference(*group)?;
            }
        }
        Ok(Self { regex: compile(&translated.text)?, replacement })
    }

    /// Replaces the first `limit` matches. An empty match counts even directly after another match, so `.*` matches
    /// `abc` twice: first the whole text, then the empty string at its end.
    ///
    /// # Errors
    /// The replacement is invalid, or the search took too many steps.
    pub fn replace(&self, text: &str, limit: usize) -> Result<String, Error> {
        let (mut replaced, mut copied, mut from) = (String::new(), 0, 0);
        for _ in 0..limit {
            let Some(groups) = self.regex.captures_from_pos(text, from)? else { break };
            let Some(found) = groups.get(0) else { break };
            replaced += &text[copied..found.start()];
            for part in self.replacement.as_ref().map_err(Clone::clone)? {
                match *part {
                    Part::Character(c) => replaced.push(c),
                    Part::Group(group) => replaced += groups.get(group).map_or("", |group| group.as_str()),
                }
            }
            (copied, from) = (found.end(), found.end());
            if found.range().is_empty() {
                let Some(next) = text[from..].chars().next() else { break };
                from += next.len_utf8();
            }
        }
        Ok(replaced + &text[copied..])
    }
}

fn parts(replacement: &str, groups: &Groups) -> Result<Vec<Part>, Error> {
    let (mut rest, mut parts) = (Scanner(replacement), Vec::new());
    while let Some(c) = rest.next() {
        parts.push(match c {
            '\\' => Part::Character(rest.next().ok_or(Error::Invalid("the replacement ends with a backslash"))?),
            '$' => {
                let group = match rest.eat("{") {
                    true => rest.until('}').and_then(|name| groups.names.get(name).copied()),
                    false => rest.group_number(groups.count).filter(|group| *group <= groups.count),
                };
                Part::Group(group.ok_or(Error::Invalid("a $ in the replacement refers to no group"))?)
            }
            c => Part::Character(c),
        });
    }
    Ok(parts)
}
