//! Carries out the orders of the tools.

use std::sync::Arc;

use client::ClientError;
use host::task::BoxFuture;
use mirroring::{Answer, Change, Definition, Fields, Message, Order, Plan, Refusal, Settings, State, Subject};
use model::ErrorCode;

use crate::{Mirror, Mirrors, Result, acls, refused, secrets};

impl Mirrors {
    /// Carries out the order in the tagged fields of a request, and returns the answer. The caller has checked the
    /// sender's rights on the cluster. Unless `sees_all`, a description has only the topics and groups that `may_see`.
    pub fn answer<'a>(
        self: &'a Arc<Self>,
        fields: &'a Fields,
        sees_all: bool,
        may_see: &'a (dyn Fn(&Subject) -> bool + Sync),
    ) -> BoxFuture<'a, Fields> {
        Box::pin(async move {
            let mut result = match Order::from_fields(fields) {
                Some(order) => self.carry_out(order).await,
                None => Err(ClientError::kafka(ErrorCode::UnsupportedVersion, "the broker does not know this order")),
            };
            if let Ok(Answer::Mirrors(all)) = &mut result
                && !sees_all
            {
                all.iter_mut().for_each(|mirror| mirror.keep_visible(may_see));
            }
            let result = result.map_err(|error| match error {
                ClientError::Kafka { code, message } => {
                    Refusal { code, message: message.unwrap_or_else(|| client::error::name(code)) }
                }
                ClientError::Connection(message) => Refusal::new(ErrorCode::NetworkException, message),
                ClientError::Invalid(message) => Refusal::invalid(message),
                ClientError::Login(message) => Refusal::invalid(format!("the source refuses the login: {message}")),
            });
            result.to_fields()
        })
    }

    async fn carry_out(self: &Arc<Self>, order: Order) -> Result<Answer> {
        let change = match order {
            Order::Describe { mirror, is_local, asks_source } => {
                if !is_local {
                    // Catch up with the metadata, so that the answer shows what another broker has just confirmed. Wait
                    // only briefly, because describing must also work without a controller.
                    let _ = host::task::timeout(crate::TIMEOUT / 10, self.link.catch_up()).await;
                }
                let mut all = Vec::new();
                for mirror in mirror.map_or_else(|| Ok(self.all()), |name| self.mirror(&name).map(|it| vec![it]))? {
                    let at_source = if asks_source { Some(mirror.look_at_source().await) } else { None };
                    let mut status = if is_local { mirror.local_status() } else { mirror.status().await };
                    status.at_source = at_source;
                    all.push(status);
                }
                return Ok(Answer::Mirrors(all));
            }
            Order::Create { mirror, settings, client, replaces, is_dry_run } => {
                self.link.catch_up().await?;
                let (definition, plan) = self.plan(&mirror, *settings, client).await?;
                if self.is_news(&mirror, &definition, replaces)? && !is_dry_run {
                    self.change(Change::Define { mirror, definition: Box::new(definition), replaces }).await?;
                }
                return Ok(Answer::Plan(plan));
            }
            Order::Promote { mirror, topics } => return self.promote(&mirror, topics, false).await,
            Order::Rehearse { mirror, topics } => return self.promote(&mirror, topics, true).await,
            Order::Refill { mirror, topics, is_dry_run } => {
                self.link.catch_up().await?;
                self.mirror(&mirror)?.refill(&topics, is_dry_run).await?;
                return Ok(Answer::Done(vec![]));
            }
            Order::Pause { mirror, topics } => Change::Move { mirror, topics, to: State::Paused },
            Order::Resume { mirror, topics } => Change::Move { mirror, topics, to: State::Mirroring },
            Order::Failover { mirror, topics } => Change::Move { mirror, topics, to: State::Stopping },
            Order::Delete { mirror } => Change::Delete { mirror },
        };
        self.change(change).await.map(|_| Answer::Done(vec![]))
    }

    async fn promote(self: &Arc<Self>, mirror: &str, topics: Vec<String>, is_dry_run: bool) -> Result<Answer> {
        self.link.catch_up().await?;
        if !self.is_steward() {
            return Ok(Answer::Elsewhere(self.steward().0));
        }
        match self.mirror(mirror)?.promote(topics, is_dry_run).await {
            Err(error) if error.is_transient() => Ok(Answer::Waiting(vec![error.to_string()])),
            result => result,
        }
    }

    /// Returns false if the mirror already exists with the same settings. The broker checks this, because the
    /// controller cannot compare encrypted logins.
    fn is_news(&self, name: &str, new: &Definition, replaces: bool) -> Result<bool> {
        let Ok(old) = self.metadata.with_image(|image| Definition::of(image, name)) else { return Ok(true) };
        let essence = |it: &Definition| {
            (it.settings.clone(), it.source_cluster_id.clone(), secrets::open(&self.metadata.config(), it).ok())
        };
        if old.state.has_ended() {
            Err(ClientError::Invalid(format!("the mirror {name} has stopped: delete it first")))
        } else if replaces || essence(&old) == essence(new) {
            Ok(replaces)
        } else {
            Err(ClientError::Invalid(format!("the mirror {name} exists; --replace gives it new settings")))
        }
    }

    fn advertises(&self, address: &client::cluster::Address) -> bool {
        self.metadata.with_image(|image| {
            let mut endpoints = image.brokers.values().flat_map(|broker| &broker.end_points);
            endpoints.any(|it| (&it.host, it.port) == (&address.host, address.port))
        })
    }

    async fn plan(
        self: &Arc<Self>,
        name: &str,
        settings: Settings,
        client: config::Settings,
    ) -> Result<(Definition, Plan)> {
        mirroring::check_name(name)
            .and(settings.check())
            .and(settings.topics.filter())
            .and(settings.groups.filter())
            .map_err(refused)?;
        // A mirror that copies ACLs already keeps its choice of them. Otherwise a new password could change rights.
        let copies_acls_without_topic = match self.metadata.with_image(|image| Definition::of(image, name)) {
            Ok(old) if old.settings.copies_acls => old.copies_acls_without_topic,
            _ => settings.copies_acls,
        };
        let (source_cluster_id, sealed) = Default::default();
        let mut definition = Definition {
            settings,
            source_cluster_id,
            client: config::Settings::new(),
            sealed,
            state: State::Mirroring,
            copies_acls_without_topic,
        };
        secrets::seal(&self.metadata.config(), &mut definition, client)?;
        definition.to_configs(name).map_err(refused)?;
        let mirror = Mirror {
            all: self.clone(),
            name: name.to_owned(),
            definition: Arc::new(definition.clone()),
            notes: Arc::default(),
        };
        let mut slot = None;
        let source = mirror.source(&mut slot).await.map_err(|error| match error {
            ClientError::Connection(cause) => {
                ClientError::Invalid(format!("broker {} cannot reach the source: {cause}", self.metadata.id()))
            }
            other => other,
        })?;
        let listing = mirror.list(source, None).await?;
        // Compare the addresses too, because two clusters that were started from the same image may have the same id.
        if listing.cluster_id == self.metadata.cluster_id() && listing.brokers.values().any(|it| self.advertises(it)) {
            return Err(ClientError::Invalid("the source is this cluster itself".to_owned()));
        }
        definition.source_cluster_id.clone_from(&listing.cluster_id);
        let mut survey = mirror.survey(source, &listing, true).await?;
        mirror.ask_rules(&mut survey);
        let exists = self.metadata.with_image(|image| Definition::names(image).any(|known| known == name));
        if !exists {
            mirror.check_schemas(source, &survey.topics).await?;
        }
        let mut plan = Plan { source_cluster_id: listing.cluster_id, topics: survey.topics, ..Plan::default() };
        match mirror.groups(source).await {
            Ok(groups) => plan.groups = groups.into_iter().map(|group| group.name).collect(),
            Err(error) => plan.problems.push(format!("groups: {error}")),
        }
        if definition.settings.copies_acls
            && let Err(error) = acls::all_of(source).await
        {
            plan.problems.push(format!("ACLs: {error}"));
        }
        Ok((definition, plan))
    }
}
