//! Process roles (KIP-500) and broker registration.

use crate::key::keys;
use crate::validator::{Validator, any, at_least};

keys! {
    pub(crate) ROWS;
    "process.roles" List required Validator::List { of: &["broker", "controller"], empty: false, null: false }, High ReadOnly,
        "Roles of this node: broker, controller, or both.";
    "node.id" Int required at_least(0), High ReadOnly,
        "The id of this node. It must be unique among all brokers and controllers.";
    "initial.broker.registration.timeout.ms" Int "60000" any(), Medium ReadOnly,
        "Maximum time for a starting broker to register with the active controller.";
    "broker.heartbeat.interval.ms" Int "2000" any(), Medium ReadOnly,
        "Interval between heartbeats to the active controller. Keep it at or below half of the session timeout.";
    "broker.session.timeout.ms" Int "9000" any(), Medium ReadOnly,
        "If a broker sends no heartbeat for this long, the controller fences it and elects new partition leaders.";
    "controller.listener.names" List required Validator::List { of: &[], empty: false, null: false }, High ReadOnly,
        "Names of the listeners that controllers serve. Brokers connect to the first.";
    "sasl.mechanism.controller.protocol" String "GSSAPI" any(), High ReadOnly,
        "SASL mechanism for connections to controllers.";
    "controller.performance.sample.period.ms" Long "60000" at_least(100), Medium ReadOnly internal,
        "Interval at which the controller logs the durations of its events.";
    "controller.performance.always.log.threshold.ms" Long "2000" at_least(0), Medium ReadOnly internal,
        "A controller event that takes longer than this is always logged.";
    "server.max.startup.time.ms" Long "9223372036854775807" at_least(0), Medium ReadOnly internal,
        "Maximum time for the server to start. For tests.";
}
