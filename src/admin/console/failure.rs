//! Why a page or one of its sections cannot be shown, and the HTTP status that says so.

use maud::{Html, html};
use model::ErrorCode;
use model::acl::AclOperation;
use tools::queries::ToolError;
use web::StatusCode;

use crate::layout::{self, Tone, View};

/// The reason a page cannot be rendered.
#[derive(Debug)]
pub enum Failure {
    /// The request names something that does not exist, or lacks a parameter.
    NotFound(String),
    /// A query or the login failed, or a parameter is invalid.
    Tool(ToolError),
}

impl From<ToolError> for Failure {
    fn from(error: ToolError) -> Self {
        Self::Tool(error)
    }
}

impl Failure {
    /// Returns the failure for a parameter with a wrong value.
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::Tool(ToolError::Usage(message.into()))
    }

    /// Names the right that a page needs, if the cluster has refused the page. A broker's refusal does not name it.
    pub fn naming(self, right: Option<AclOperation>) -> Self {
        let code = ErrorCode::ClusterAuthorizationFailed;
        match (&self, right) {
            (Self::Tool(error), Some(right)) if error.is(code) => {
                Self::Tool(ToolError::kafka(code, format!("this page needs {right:?} on the cluster")))
            }
            _ => self,
        }
    }

    /// Returns the page that explains the failure.
    pub fn view(&self) -> View {
        let (status, message) = match self {
            Self::NotFound(message) => (StatusCode::NOT_FOUND, message.clone()),
            Self::Tool(error) => (status(error), error.to_string()),
        };
        let title = match status {
            StatusCode::NOT_FOUND => "Not found",
            StatusCode::FORBIDDEN => "Not allowed",
            StatusCode::BAD_REQUEST => "Not possible",
            _ => "Not available",
        };
        let text = html! {
            @if status == StatusCode::FORBIDDEN { "Your ACLs do not allow this: " }
            (layout::advice(message))
        };
        View { status, ..View::new(title, "", layout::notice(Tone::Bad, text)) }
    }
}

/// Returns the HTTP status for an error. Only a problem in the cluster counts as a server error.
pub fn status(error: &ToolError) -> StatusCode {
    use ErrorCode as E;
    match error {
        ToolError::Usage(_) => StatusCode::BAD_REQUEST,
        ToolError::Login(_) => StatusCode::UNAUTHORIZED,
        ToolError::Kafka { code, .. } => match ErrorCode::from_code(*code) {
            Some(
                E::ClusterAuthorizationFailed
                | E::TopicAuthorizationFailed
                | E::GroupAuthorizationFailed
                | E::TransactionalIdAuthorizationFailed,
            ) => StatusCode::FORBIDDEN,
            Some(
                E::UnknownTopicOrPartition | E::GroupIdNotFound | E::TransactionalIdNotFound | E::ResourceNotFound,
            ) => StatusCode::NOT_FOUND,
            Some(E::UnknownServerError) | None => StatusCode::BAD_GATEWAY,
            _ if error.is_transient() => StatusCode::BAD_GATEWAY,
            _ => StatusCode::BAD_REQUEST,
        },
        _ => StatusCode::BAD_GATEWAY,
    }
}

/// Renders the result of a query, or says why this section of the page is missing.
pub fn or_missing<T>(result: Result<T, ToolError>, render: impl FnOnce(T) -> Html) -> Html {
    match result {
        Ok(value) => render(value),
        Err(error) if status(&error) == StatusCode::FORBIDDEN => {
            layout::empty(html! { "Your ACLs do not allow you to see this: " (error) })
        }
        Err(error) => layout::notice(Tone::Warn, html! { strong { "Not available: " } (layout::advice(error)) }),
    }
}
