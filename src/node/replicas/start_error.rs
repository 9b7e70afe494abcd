//! Why the replicas of a broker cannot start.

/// The message is meant for the operator.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// `replica.selector.class` names an unsupported class. Holds that class, and then the supported class.
    #[error("replica.selector.class: {0} is not supported; use {1} or leave it unset")]
    Selector(String, &'static str),
    /// Tiered storage is off, but these topics, and perhaps more, may have remote segments.
    #[error(
        "remote.log.storage.system.enable is off, and this broker has replicas of topics with \
         remote.storage.enable=true: {}. Their logs were not touched. Set remote.log.storage.system.enable=true \
         and configure the store that has their segments",
        .0.join(", ")
    )]
    TiersOff(Vec<String>),
}
