//! The topic config that ties a topic to its mirror.

use std::fmt;

use metadata::{Image, Topic};
use model::{Timestamp, TopicId};
use serde::{Deserialize, Serialize};

use crate::Durability;

/// The state of a mirrored topic. A mirror has such a state too, which says whether it takes on new topics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// The topic is being copied.
    Mirroring,
    /// The topic is not being copied, and accepts no writes.
    Paused,
    /// The topic's leaders are aborting open transactions, and making the replicas forget the source's producers.
    Stopping,
    /// The topic is an ordinary topic, and accepts writes.
    Stopped,
}

impl State {
    /// Returns the word that is stored and shown.
    pub fn name(self) -> &'static str {
        match self {
            Self::Mirroring => "mirroring",
            Self::Paused => "paused",
            Self::Stopping => "stopping",
            Self::Stopped => "stopped",
        }
    }

    /// Returns true if nothing is ever copied again.
    pub fn has_ended(self) -> bool {
        self >= Self::Stopping
    }
}

/// The value of [`Tag::KEY`], stored as
/// `MIRROR,STATE,SOURCE_TOPIC_ID,SINCE,HORIZON,MAY_LACK_DELETES[,orphan][,second-hand][,durability=DURABILITY]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tag<'a> {
    /// The name of the mirror.
    pub mirror: &'a str,
    /// The state of the topic.
    pub state: State,
    /// The id of the topic at the source; zero if the source has no topic ids.
    pub source_id: TopicId,
    /// When the topic was created here; 0 if that is not known.
    pub since: Timestamp,
    /// The time before which deletes may have expired at the source. See [`Backlog::horizon`](crate::Backlog::horizon).
    pub horizon: Timestamp,
    /// True if a partition has continued past a gap that may have held tombstones or markers, and will not be compared
    /// with the source.
    pub may_lack_deletes: bool,
    /// True if the source has no topic ids, and was once seen without this topic. Any later topic of that name is then
    /// known to be a different one.
    pub is_orphan: bool,
    /// True if the source's topic was seen to be both compacted and another mirror's copy. Any gap in its offsets may
    /// then hide a tombstone that the other mirror has missed.
    pub is_second_hand: bool,
    /// The durability of the source's topic, when its configs were last read. `None` in a tag that Ottla 0.6.0 or
    /// earlier has stored.
    pub source_durability: Option<Durability>,
}

impl<'a> Tag<'a> {
    /// The name of the topic config.
    pub const KEY: &'static str = config::state_keys::MIRROR_TAG;

    /// Returns the tag of a topic. An unknown state, written by a later release, counts as paused.
    pub fn of(image: &'a Image, topic: &str) -> Option<Self> {
        let mut parts = image.topic_config(topic, Self::KEY)?.split(',');
        let (mirror, state) = (parts.next()?, parts.next());
        let state = [State::Mirroring, State::Stopping, State::Stopped].into_iter().find(|it| Some(it.name()) == state);
        let source_id = parts.next().and_then(|id| id.parse().ok()).unwrap_or_default();
        let mut time = || Timestamp(parts.next().and_then(|ms| ms.parse().ok()).unwrap_or(0));
        let (since, horizon, may_lack_deletes) = (time(), time(), parts.next() == Some("true"));
        let is_orphan = parts.clone().any(|flag| flag == "orphan");
        let is_second_hand = parts.clone().any(|flag| flag == "second-hand");
        let source_durability = parts.find_map(|flag| flag.strip_prefix("durability=")).and_then(Durability::parse);
        let state = state.unwrap_or(State::Paused);
        Some(Self {
            mirror,
            state,
            source_id,
            since,
            horizon,
            may_lack_deletes,
            is_orphan,
            is_second_hand,
            source_durability,
        })
    }

    /// Returns the topics of all mirrors.
    pub fn all(image: &'a Image) -> impl Iterator<Item = (&'a Topic, Self)> {
        image.topics().filter_map(|topic| Some((topic, Self::of(image, &topic.name)?)))
    }

    /// Returns the topics of one mirror.
    pub fn all_of(image: &'a Image, mirror: &str) -> Vec<(&'a Topic, Self)> {
        Self::all(image).filter(|(_, tag)| tag.mirror == mirror).collect()
    }

    /// Returns true if the source's topic with this id is known not to be the one that was copied.
    pub fn is_replaced_by(self, id: TopicId) -> bool {
        self.is_orphan || (!self.source_id.is_zero() && !id.is_zero() && id != self.source_id)
    }
}

impl fmt::Display for Tag<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            mirror,
            state,
            source_id,
            since,
            horizon,
            may_lack_deletes,
            is_orphan,
            is_second_hand,
            source_durability,
        } = self;
        let orphan = if *is_orphan { ",orphan" } else { "" };
        let second_hand = if *is_second_hand { ",second-hand" } else { "" };
        write!(
            f,
            "{mirror},{},{source_id},{},{},{may_lack_deletes}{orphan}{second_hand}",
            state.name(),
            since.0,
            horizon.0
        )?;
        match source_durability {
            Some(durability) => write!(f, ",durability={durability}"),
            None => Ok(()),
        }
    }
}
