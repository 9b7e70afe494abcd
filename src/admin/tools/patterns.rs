//! Patterns for topics, such as `orders-*`. Topic names cannot contain `*` or `?`, so a pattern cannot be mistaken for
//! a name.

use client::cluster::Cluster;
use client::leaders;
use regex::Regex;

use crate::error::ToolError;
use crate::selection::TopicPartitions;
use crate::topic::is_internal;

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
            return Err(ToolError::kafka(model::ErrorCode::UnknownTopicOrPartition, message));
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

fn is_pattern(text: &str) -> bool {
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
