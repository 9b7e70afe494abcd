//! Writing, reading and deleting records.

mod delete_records;
mod fetch;
mod list_offsets;
mod offset_for_leader_epoch;
mod produce;
