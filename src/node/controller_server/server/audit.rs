//! Submits the changes that clients ask for, and writes their lines to the audit log.

use controller::{Event, Reply};
use quorum::SubmitError;
use requests::audit::{Caller, Outcome};
use wire::Context;

use super::ControllerNode;
use super::handovers::submit_planned;

impl ControllerNode {
    /// Submits an event as [`ControllerNode::submit`] does, and writes the audit lines for the client's request.
    pub async fn submit_for(&self, context: &Context, event: Event) -> Result<Reply, SubmitError> {
        let Some(quorum) = self.quorum.clone() else { return self.submit(event).await };
        if event.is_validate_only() {
            return self.submit(event).await;
        }
        let caller = Caller::of(context);
        let resources = event.resources();
        let was_active = self.is_active();
        // Submit in a separate task, so that a client cannot avoid the audit lines by closing its connection.
        let audited = host::task::spawn(async move {
            let may_move_leaders = matches!(event, Event::ElectLeaders(_) | Event::AlterReassignments(_));
            let event = Event::Audited(Box::new(event));
            let result =
                if may_move_leaders { submit_planned(&quorum, event).await } else { quorum.submit(event).await };
            match result {
                Ok(Reply::Audited { reply, changes }) => {
                    for change in changes {
                        let outcome = change.refusal.as_ref().map_or(Outcome::Done, Outcome::Refused);
                        caller.log(outcome, &change.resource, &change.old, &change.new);
                    }
                    return Ok(*reply);
                }
                Err(SubmitError::TooLarge) => caller.refused("cluster", &controller::batch_too_large()),
                Err(_) if was_active => resources.iter().for_each(|it| caller.log(Outcome::Unknown, it, "", "")),
                _ => {}
            }
            result
        });
        audited.await.unwrap_or(Err(SubmitError::ShutDown))
    }
}
