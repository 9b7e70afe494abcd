//! SASL: mechanisms, Kerberos, login refresh.

use crate::key::keys;
use crate::validator::{any, list};

keys! {
    pub(crate) ROWS;
    "sasl.mechanism.inter.broker.protocol" String "GSSAPI" any(), Medium PerBroker,
        "SASL mechanism between brokers. It must be one of sasl.enabled.mechanisms if brokers use SASL.";
    "sasl.enabled.mechanisms" List "GSSAPI" list(), Medium PerBroker,
        "SASL mechanisms that clients may use.";
    "sasl.server.callback.handler.class" Class null any(), Medium ReadOnly,
        "Java class that verifies credentials. Put `listener.name.LISTENER.MECHANISM.` before the key.";
    "sasl.kerberos.principal.to.local.rules" List "DEFAULT" list(), Medium PerBroker,
        "Rules that map Kerberos principals to short names. The first matching one applies.";
    "sasl.jaas.config" Password null any(), Medium PerBroker,
        "Login modules and their options, in JAAS notation. Put `listener.name.LISTENER.MECHANISM.` before the key.";
    "sasl.client.callback.handler.class" Class null any(), Medium ReadOnly,
        "Java class that provides credentials for connections to other nodes.";
    "sasl.login.class" Class null any(), Medium ReadOnly,
        "Java class that performs the SASL login.";
    "sasl.login.callback.handler.class" Class null any(), Medium ReadOnly,
        "Java class that provides the credentials of the SASL login.";
    "sasl.kerberos.service.name" String null any(), Medium PerBroker,
        "Kerberos service name of the nodes.";
    "sasl.kerberos.kinit.cmd" String "/usr/bin/kinit" any(), Medium PerBroker,
        "Path of the kinit program.";
    "sasl.kerberos.ticket.renew.window.factor" Double "0.8" any(), Medium PerBroker,
        "Fraction of a Kerberos ticket's lifetime after which it is renewed.";
    "sasl.kerberos.ticket.renew.jitter" Double "0.05" any(), Medium PerBroker,
        "Random jitter added to a ticket's renewal time, as a fraction.";
    "sasl.kerberos.min.time.before.relogin" Long "60000" any(), Medium PerBroker,
        "Minimum time between two renewals of a ticket.";
    "sasl.login.refresh.window.factor" Double "0.8" any(), Medium PerBroker,
        "Fraction of a credential's lifetime after which it is refreshed.";
    "sasl.login.refresh.window.jitter" Double "0.05" any(), Medium PerBroker,
        "Random jitter added to a credential's refresh time, as a fraction.";
    "sasl.login.refresh.min.period.seconds" Short "60" any(), Medium PerBroker,
        "Minimum time between two refreshes of a credential.";
    "sasl.login.refresh.buffer.seconds" Short "300" any(), Medium PerBroker,
        "A credential is refreshed at least this long before it expires.";
    "sasl.login.connect.timeout.ms" Int null any(), Low ReadOnly,
        "Timeout for connecting to an OAuth provider.";
    "sasl.login.read.timeout.ms" Int null any(), Low ReadOnly,
        "Timeout for reading an OAuth provider's response.";
    "sasl.login.retry.backoff.max.ms" Long "10000" any(), Low ReadOnly,
        "Maximum delay between attempts to log in with an OAuth provider.";
    "sasl.login.retry.backoff.ms" Long "100" any(), Low ReadOnly,
        "Initial delay between attempts to log in with an OAuth provider.";
}
