//! Tests of whole nodes, over their sockets.

mod accidents;
mod authentication;
mod bad_sectors;
mod batch_costs;
mod careless_clients;
mod client_quotas;
mod cluster;
mod compacted_gaps;
mod controller_addresses;
mod cut_off;
mod damage;
mod deposed;
mod dropped;
mod elections;
mod every_version;
mod first_brokers;
mod former_leaders;
mod full_disks;
mod grey_failures;
mod hangs;
mod healing;
mod lab;
mod leases;
mod lone_leaders;
mod names;
mod offline_dirs;
mod open_transactions;
mod outages;
mod own_fields;
mod planned_changes;
mod replaced;
mod resting_groups;
mod schemas;
mod secure_cluster;
mod shared_syncs;
mod shutdowns;
mod simulated;
mod slow_disks;
mod starts;
#[path = "../test_client.rs"]
mod test_client;
#[path = "../test_port.rs"]
mod test_port;
mod tier_stores;
mod tiered_heads;
mod transactions;
