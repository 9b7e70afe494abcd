//! Records of configurations and client quotas.

use wire::schema;

schema! {
    /// Sets a configuration key, or deletes it if the value is null.
    message ConfigRecord key 4, versions 0-0, flexible 0+ {
        resource_type: i8, 0+;
        resource_name: String, 0+;
        name: String, 0+;
        value: Option<String>, 0+;
    }

    /// Sets or removes a client quota.
    message ClientQuotaRecord key 14, versions 0-0, flexible 0+ {
        entity: Vec<EntityData>, 0+;
        key: String, 0+;
        value: f64, 0+;
        remove: bool, 0+;
    }
    /// One component of a quota entity: a type and a name. A null name stands for the default entity of that type.
    struct EntityData {
        entity_type: String, 0+;
        entity_name: Option<String>, 0+;
    }
}
