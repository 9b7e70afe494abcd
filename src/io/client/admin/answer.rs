//! Results that say what they lack.
//!
//! These types have no default, no iterator and no conversion to an `Option` that drops an error, on purpose. With any of
//! those, a sum could count an unknown item as zero.

use model::ErrorCode;

use crate::ClientError;

/// What a cluster says about one item, such as a group or a partition.
#[derive(Clone, Debug)]
#[must_use]
pub enum Answer<T> {
    /// The item exists, and this is its value.
    Known(T),
    /// The broker that is responsible for the item says that it does not exist.
    Absent,
    /// The login lacks the right to see the item, which may or may not exist.
    Hidden(ClientError),
    /// No broker has given a usable answer.
    Unreachable(ClientError),
}

impl<T> Answer<T> {
    /// Returns the answer for an item whose request has failed. It is never [`Answer::Absent`], because only the
    /// caller knows which error proves absence.
    pub fn failed(error: ClientError) -> Self {
        if is_denial(&error) { Self::Hidden(error) } else { Self::Unreachable(error) }
    }

    /// Converts a known value.
    pub fn map<U>(self, convert: impl FnOnce(T) -> U) -> Answer<U> {
        match self {
            Self::Known(value) => Answer::Known(convert(value)),
            Self::Absent => Answer::Absent,
            Self::Hidden(error) => Answer::Hidden(error),
            Self::Unreachable(error) => Answer::Unreachable(error),
        }
    }

    /// Returns the value, or `None` if the item is known not to exist.
    ///
    /// # Errors
    /// The item is hidden or unreachable.
    pub fn proven(self) -> Result<Option<T>, ClientError> {
        match self {
            Self::Known(value) => Ok(Some(value)),
            Self::Absent => Ok(None),
            Self::Hidden(error) | Self::Unreachable(error) => Err(error),
        }
    }
}

impl<T> From<Result<T, ClientError>> for Answer<T> {
    fn from(result: Result<T, ClientError>) -> Self {
        result.map_or_else(Self::failed, Self::Known)
    }
}

fn is_denial(error: &ClientError) -> bool {
    let denials = [
        ErrorCode::TopicAuthorizationFailed,
        ErrorCode::GroupAuthorizationFailed,
        ErrorCode::ClusterAuthorizationFailed,
        ErrorCode::TransactionalIdAuthorizationFailed,
        ErrorCode::DelegationTokenAuthorizationFailed,
    ];
    denials.into_iter().any(|code| error.is(code))
}

/// A reason why a list may lack items.
#[derive(Clone, Debug)]
pub enum Gap {
    /// ACLs may hide items from the login. Kafka leaves such items out of a list, and does not say so. The error names
    /// the right that the login lacks.
    Hidden(ClientError),
    /// A broker has not listed its items.
    Unreachable {
        /// The broker's id.
        broker: i32,
        /// The cause.
        error: ClientError,
    },
}

impl Gap {
    /// Returns the cause.
    pub fn error(&self) -> &ClientError {
        match self {
            Self::Hidden(error) | Self::Unreachable { error, .. } => error,
        }
    }
}

/// The items that a cluster has listed, and the reasons why there may be more.
#[derive(Clone, Debug)]
#[must_use]
pub struct Listing<T> {
    items: Vec<T>,
    gaps: Vec<Gap>,
}

impl<T> Listing<T> {
    /// Creates a list. It is complete if `gaps` is empty.
    pub fn new(items: Vec<T>, gaps: Vec<Gap>) -> Self {
        Self { items, gaps }
    }

    /// Returns all items that exist. Use this for a conclusion such as "no group reads the topic".
    ///
    /// # Errors
    /// The list may lack items. The error is the first reason.
    pub fn complete(self) -> Result<Vec<T>, ClientError> {
        match self.gaps.first() {
            Some(gap) => Err(gap.error().clone()),
            None => Ok(self.items),
        }
    }

    /// Returns the listed items, and the reasons why there may be more. The caller must pass those on to its user.
    #[must_use]
    pub fn partial(self) -> (Vec<T>, Vec<Gap>) {
        (self.items, self.gaps)
    }
}
