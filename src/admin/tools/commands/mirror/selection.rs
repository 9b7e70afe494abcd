//! Selects the topics of a mirror by the patterns on the command line.

use client::cluster::Cluster;
use mirroring::{MirrorStatus, Subject};
use model::ErrorCode;

use super::Target;
use crate::frame::error::ToolError;
use crate::queries::mirror::orders::{statuses, unexpected};
use crate::queries::patterns;

/// Returns a mirror with only the selected topics, and the patterns that select none.
pub async fn matching(
    cluster: &mut Cluster,
    target: &Target,
    asks_source: bool,
) -> Result<(MirrorStatus, Vec<String>), ToolError> {
    let mut mirror = statuses(cluster, Some(&target.name), asks_source).await?.pop().ok_or_else(unexpected)?;
    let (mut all, mut unmatched) = (Vec::new(), Vec::new());
    for text in &target.topics {
        let pattern = patterns::compile(text).map_err(ToolError::Usage)?;
        if !mirror.topics.iter().any(|topic| pattern.is_match(&topic.name)) {
            unmatched.push(text.clone());
        }
        all.push(pattern);
    }
    let is_selected = |topic: &str| all.is_empty() || all.iter().any(|pattern| pattern.is_match(topic));
    mirror.topics.retain(|topic| is_selected(&topic.name));
    mirror.warnings.retain(|warning| match &warning.subject {
        Subject::Topic(topic) => is_selected(topic),
        Subject::Mirror | Subject::Group(_) => true,
    });
    if let Some(view) = &mut mirror.at_source {
        view.uncopied.retain(|it| is_selected(&it.topic));
        view.remainders.retain(|it| is_selected(&it.topic));
    }
    Ok((mirror, unmatched))
}

/// Returns a mirror's status, with only the selected topics. Fails if a pattern matches no topic. Otherwise the caller
/// could send the broker an empty list of topics, which means all topics.
pub async fn status(cluster: &mut Cluster, target: &Target) -> Result<MirrorStatus, ToolError> {
    let (mirror, unmatched) = matching(cluster, target, false).await?;
    let Some(topic) = unmatched.first() else { return Ok(mirror) };
    Err(ToolError::kafka(ErrorCode::ResourceNotFound, format!("the mirror {} has no topic {topic}", target.name)))
}

/// Replaces the patterns with the names of topics.
pub async fn expand(cluster: &mut Cluster, mut target: Target) -> Result<Target, ToolError> {
    if !target.topics.is_empty() {
        target.topics = status(cluster, &target).await?.topics.into_iter().map(|topic| topic.name).collect();
    }
    Ok(target)
}
