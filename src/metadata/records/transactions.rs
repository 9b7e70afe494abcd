//! The records that delimit metadata transactions (KIP-868), and the no-op record.

use wire::schema;

schema! {
    /// Starts a metadata transaction.
    message BeginTransactionRecord key 23, versions 0-0, flexible 0+ {
        name: Option<String>, 0+, tag 0;
    }

    /// Ends the metadata transaction, and applies its records.
    message EndTransactionRecord key 24, versions 0-0, flexible 0+ {
    }

    /// Aborts the metadata transaction, and drops its records.
    message AbortTransactionRecord key 25, versions 0-0, flexible 0+ {
        reason: Option<String>, 0+, tag 0;
    }

    /// Changes nothing. Shows that the active controller is alive.
    message NoOpRecord key 20, versions 0-0, flexible 0+ {
    }
}
