//! A broker's heartbeats ask the controller to fence it, unfence it or let it shut down. The controller is a fake.

use controller_server::ControllerError;
use parking_lot::Mutex;
use wire::broker_heartbeat::BrokerHeartbeatResponse;

use super::*;

const INTERVAL: Duration = Duration::from_secs(2);

/// A controller that grants what a heartbeat requests, or responds with `error` if set.
#[derive(Default)]
struct FakeController {
    error: Option<ErrorCode>,
    last: Mutex<Option<BrokerHeartbeatRequest>>,
}

impl ControllerChannel<BrokerHeartbeatRequest> for FakeController {
    async fn call(&self, request: BrokerHeartbeatRequest) -> Result<BrokerHeartbeatResponse, ControllerError> {
        let response = BrokerHeartbeatResponse {
            error_code: self.error.map_or(0, ErrorCode::code),
            is_fenced: request.want_fence,
            should_shut_down: request.want_shut_down,
            ..Default::default()
        };
        *self.last.lock() = Some(request);
        Ok(response)
    }

    async fn pause(&self) {}
}

fn report() -> BrokerHeartbeatRequest {
    BrokerHeartbeatRequest { cordoned_log_dirs: Some(Vec::new()), ..Default::default() }
}

#[tokio::test]
async fn a_broker_is_unfenced_once_it_is_ready_and_then_shuts_down() {
    let (controller, lifecycle) = (FakeController::default(), BrokerLifecycle::default());
    let heartbeat = async || {
        let next_delay = lifecycle.heartbeat(&controller, INTERVAL, report, |_, _| {}, |_| {}).await.unwrap();
        let request = controller.last.lock().take().unwrap();
        (request.want_fence, request.want_shut_down, request.cordoned_log_dirs.is_some(), next_delay)
    };
    assert_eq!(heartbeat().await, (true, false, false, INTERVAL), "a loading broker should ask to stay fenced");
    let (heartbeat_when_ready, ()) = tokio::join!(
        async {
            lifecycle.due.notified().await;
            heartbeat().await
        },
        lifecycle.unfence()
    );
    assert_eq!(heartbeat_when_ready, (false, false, true, INTERVAL));
    let (heartbeat_when_stopping, ()) = tokio::join!(
        async {
            lifecycle.due.notified().await;
            heartbeat().await
        },
        lifecycle.shut_down(|| false)
    );
    assert_eq!(heartbeat_when_stopping, (false, true, true, INTERVAL));
}

#[tokio::test]
async fn a_rejected_heartbeat_does_not_change_the_state() {
    let controller = FakeController { error: Some(ErrorCode::StaleBrokerEpoch), ..Default::default() };
    let lifecycle = BrokerLifecycle::default();
    assert!(lifecycle.heartbeat(&controller, INTERVAL, report, |_, _| {}, |_| {}).await.is_err());
    assert_eq!(*lifecycle.response.borrow(), None);
}

#[test]
fn a_registration_rejected_with_unsupported_version_names_the_features() {
    let mut image = metadata::Image::default();
    for (name, feature_level) in [("group.version", 1), ("transaction.version", 99), ("future.version", 1)] {
        let record = metadata::records::FeatureLevelRecord { name: name.into(), feature_level, ..Default::default() };
        image.replay(&record.into());
    }
    let reason = checks::rejection(ErrorCode::UnsupportedVersion, &image);
    assert!(reason.contains("transaction.version is at level 99"), "{reason}");
    assert!(reason.contains("future.version is at level 1") && !reason.contains("group.version"), "{reason}");
    assert!(!checks::rejection(ErrorCode::InvalidRegistration, &image).contains("level"));
}
