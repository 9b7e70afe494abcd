//! Patterns for topics, such as `orders-*`. Topic names cannot contain `*` or `?`, so a pattern cannot be mistaken for
//! a name. The names of groups and subjects can, so for them a name wins.

use std::collections::BTreeSet;

use client::cluster::Cluster;
use client::leaders;
use model::ErrorCode;
use regex::Regex;
use sorting::Collect as _;

use crate::frame::error::ToolError;
use crate::frame::selection::TopicPartitions;
use crate::queries::topic::is_internal;

/// The arguments of a command that name topics.
pub enum TopicArguments<'a> {
    Names(&'a mut Vec<String>),
    Partitions(&'a mut Vec<TopicPartitions>),
}

impl TopicArguments<'_> {
    /// Replaces each pattern with the topics that match it. Kafka's internal topics match no pattern, so that none
    /// is deleted by accident.
    ///
    /// # Errors
    /// A pattern matches no topic. That must be an error, because many commands take an empty list to mean all topics.
    pub async fn expand(self, cluster: &mut Cluster) -> Result<(), ToolError> {
        match self {
            Self::Names(names) => expand(cluster, names, |name| name).await,
            Self::Partitions(partitions) => expand(cluster, partitions, |argument| &mut argument.topic).await,
        }
    }
}

async fn expand<T: Clone + PartialEq>(
    cluster: &mut Cluster,
    arguments: &mut Vec<T>,
    name: fn(&mut T) -> &mut String,
) -> Result<(), ToolError> {
    if !arguments.iter_mut().any(|argument| is_pattern(name(argument))) {
        return Ok(());
    }
    let topics = leaders::topics(cluster, &[]).await?;
    for mut argument in std::mem::take(arguments) {
        let written = name(&mut argument).clone();
        let mut names = vec![written.clone()];
        if is_pattern(&written) {
            let pattern = compile(&written).map_err(ToolError::Usage)?;
            let visible = topics.iter().filter(|topic| !topic.is_internal);
            names = visible.map(|topic| leaders::name(topic).to_string()).collect();
            names.retain(|name| pattern.is_match(name) && !is_internal(name));
        }
        if names.is_empty() {
            let message = format!("no topic matches {written}");
            return Err(ToolError::kafka(ErrorCode::UnknownTopicOrPartition, message));
        }
        for topic in names {
            *name(&mut argument) = topic;
            if !arguments.contains(&argument) {
                arguments.push(argument.clone());
            }
        }
    }
    Ok(())
}

/// Replaces each pattern with the groups that match it.
///
/// # Errors
/// The groups cannot be listed, or a pattern matches none.
pub async fn expand_groups(cluster: &mut Cluster, arguments: &mut Vec<String>) -> Result<(), ToolError> {
    if arguments.iter().any(|argument| is_pattern(argument)) {
        let groups = crate::queries::group::names(cluster).await?;
        let no_match =
            |pattern: &str| ToolError::kafka(ErrorCode::GroupIdNotFound, format!("no group matches {pattern}"));
        *arguments = matching(arguments, &groups, |_, _| true, no_match)?;
    }
    Ok(())
}

/// Returns the arguments without repetitions, and with each pattern replaced by the `names` that match it. A pattern
/// selects a name only if `may_select(pattern, name)` is true.
///
/// An argument that is one of `names` is no pattern. Any client can create a group called `*`, and a script that deletes
/// the groups of a list must not delete all others then.
///
/// # Errors
/// A pattern matches nothing. `no_match` makes that error.
pub fn matching(
    arguments: &[String],
    names: &[String],
    may_select: impl Fn(&str, &str) -> bool,
    no_match: impl Fn(&str) -> ToolError,
) -> Result<Vec<String>, ToolError> {
    let names = names.iter().collect_set();
    let mut selected = Vec::new();
    for argument in arguments {
        if !is_pattern(argument) || names.contains(argument) {
            selected.push(argument);
            continue;
        }
        let pattern = compile(argument).map_err(ToolError::Usage)?;
        let count_before = selected.len();
        selected.extend(names.iter().filter(|name| pattern.is_match(name) && may_select(argument, name)));
        if selected.len() == count_before {
            return Err(no_match(argument));
        }
    }
    let mut seen = BTreeSet::new();
    selected.retain(|name| seen.insert(*name));
    Ok(selected.into_iter().cloned().collect())
}

/// Returns true if the text has a wildcard.
pub fn is_pattern(text: &str) -> bool {
    text.contains(['*', '?'])
}

/// Compiles a pattern, in which `*` stands for any characters and `?` for one.
///
/// # Errors
/// The pattern is too long.
pub fn compile(pattern: &str) -> Result<Regex, String> {
    let expression = regex::escape(pattern).replace(r"\*", ".*").replace(r"\?", ".");
    Regex::new(&format!("^{expression}$")).map_err(|error| format!("{pattern}: {error}"))
}
