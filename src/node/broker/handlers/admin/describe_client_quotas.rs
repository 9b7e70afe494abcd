//! DescribeClientQuotas v0 to v1: the quotas of all entities that match a filter (KIP-546, `ClientQuotasImage`).

use std::collections::BTreeMap;

use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use kafka_protocol::messages::describe_client_quotas_response::{EntityData, EntryData, ValueData};
use kafka_protocol::messages::{DescribeClientQuotasRequest, DescribeClientQuotasResponse};
use metadata::QuotaEntity;
use model::acl::AclOperation;
use model::{ApiError, ErrorCode};
use requests::FileSlice;
use requests::text::{text, text_or_null};
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

impl Handle<DescribeClientQuotasRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeClientQuotasRequest,
    ) -> HandlerResponse<DescribeClientQuotasResponse, FileSlice> {
        if !self.authorization(context).cluster(AclOperation::DescribeConfigs) {
            let error = ErrorCode::ClusterAuthorizationFailed.code();
            let response = DescribeClientQuotasResponse::default().with_error_code(error);
            return response.with_error_message(None).with_entries(None).into();
        }
        let filter = match Filter::new(&request) {
            Ok(filter) => filter,
            Err(error) => {
                return DescribeClientQuotasResponse::default()
                    .with_error_code(error.code.code())
                    .with_error_message(text_or_null(error.message))
                    .with_entries(None)
                    .into();
            }
        };
        let published = self.published();
        let matching = published.image.client_quotas.iter().filter(|(entity, _)| filter.matches(entity));
        let entries = matching.map(|(entity, quotas)| {
            let entity = entity.iter().map(|(kind, name)| {
                EntityData::default().with_entity_type(text(kind.clone())).with_entity_name(text_or_null(name.clone()))
            });
            let values =
                quotas.iter().map(|(key, value)| ValueData::default().with_key(text(key.clone())).with_value(*value));
            EntryData::default().with_entity(entity.collect()).with_values(values.collect())
        });
        DescribeClientQuotasResponse::default().with_entries(Some(entries.collect())).into()
    }
}

/// The entities to describe.
struct Filter {
    /// The required entity types (`user`, `client-id` or `ip`). Each matches an exact name, the default entity
    /// (`Name(None)`), or any name.
    types: BTreeMap<String, Match>,
    /// True to exclude entities that have a type not listed in `types`.
    is_strict: bool,
}

enum Match {
    Name(Option<String>),
    Any,
}

impl Filter {
    fn new(request: &DescribeClientQuotasRequest) -> Result<Self, ApiError> {
        let mut types = BTreeMap::new();
        for component in &request.components {
            let kind = component.entity_type.to_string();
            if kind.is_empty() {
                return Err(invalid("Invalid empty entity type."));
            }
            if types.contains_key(&kind) {
                return Err(invalid(format!("Entity type {kind} cannot appear more than once in the filter.")));
            }
            if !matches!(kind.as_str(), "user" | "client-id" | "ip") {
                let message = format!("Unsupported entity type {kind}");
                return Err(ApiError::new(ErrorCode::UnsupportedVersion, message));
            }
            types.insert(kind, Match::new(component)?);
        }
        if types.contains_key("ip") && types.len() > 1 {
            return Err(invalid(
                "Invalid entity filter component combination. IP filter component should not be used with user or \
                 clientId filter component.",
            ));
        }
        Ok(Self { types, is_strict: request.strict })
    }

    fn matches(&self, entity: &QuotaEntity) -> bool {
        let has = |(kind, wanted): (&String, &Match)| match (entity.get(kind), wanted) {
            (Some(name), Match::Name(wanted)) => name == wanted,
            (Some(_), Match::Any) => true,
            (None, _) => false,
        };
        (!self.is_strict || entity.len() == self.types.len()) && self.types.iter().all(has)
    }
}

impl Match {
    fn new(component: &ComponentData) -> Result<Self, ApiError> {
        let reject = |match_type| {
            Err(invalid(format!("Request specified MATCH_TYPE_{match_type}, but also specified a match string.")))
        };
        match (component.match_type, &component._match) {
            (0, Some(name)) => Ok(Self::Name(Some(name.to_string()))),
            (0, None) => Err(invalid("Request specified MATCH_TYPE_EXACT, but set match string to null.")),
            (1, None) => Ok(Self::Name(None)),
            (1, Some(_)) => reject("DEFAULT"),
            (2, None) => Ok(Self::Any),
            (2, Some(_)) => reject("SPECIFIED"),
            (other, _) => Err(invalid(format!("Unknown match type {other}"))),
        }
    }
}

fn invalid(message: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, message)
}
