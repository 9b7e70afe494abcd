//! Sends the same requests to the broker under test and to Apache Kafka, and compares the decoded responses.

use anyhow::Result;

use super::harness::Harness;
use super::{Entry, Phase};
use crate::differential;

pub fn entries() -> Vec<Entry> {
    vec![
        Entry::isolated("differential script", script),
        Entry::isolated("differential restart", restart),
        Entry::isolated("differential deadlines", deadlines),
        Entry::isolated("differential retention", retention).in_phase(Phase::Waiting),
        Entry::isolated("differential bytes", bytes),
        Entry::isolated("differential starts", starts),
        Entry::isolated("differential random sequences", random_sequences),
        Entry::isolated("differential cluster", cluster),
        Entry::isolated("differential groups in trouble", trouble),
        Entry::isolated("differential controller", controller),
        Entry::shared("differential authorizer", authorizer),
        Entry::isolated("differential rights", rights),
        Entry::isolated("differential bearer tokens", bearer_tokens),
        Entry::isolated("differential records of groups", records),
    ]
}

fn script(harness: &Harness, name: &str) -> Result<String> {
    differential::script(&harness.folder(name)?, harness.options.against, harness.options.show)
}

fn restart(harness: &Harness, name: &str) -> Result<String> {
    differential::restarted(&harness.folder(name)?, harness.options.against, harness.options.show)
}

fn deadlines(harness: &Harness, name: &str) -> Result<String> {
    differential::deadlines(&harness.folder(name)?, harness.options.against, harness.options.show)
}

fn retention(harness: &Harness, name: &str) -> Result<String> {
    differential::retention(&harness.folder(name)?, harness.options.against, harness.options.show)
}

fn bytes(harness: &Harness, name: &str) -> Result<String> {
    differential::bytes(&harness.folder(name)?, harness.options.against, harness.options.show)
}

fn starts(harness: &Harness, name: &str) -> Result<String> {
    differential::starts(&harness.folder(name)?, harness.options.against)
}

fn cluster(harness: &Harness, name: &str) -> Result<String> {
    differential::cluster(&harness.folder(name)?, harness.options.against, harness.options.show)
}

fn trouble(harness: &Harness, name: &str) -> Result<String> {
    differential::trouble(&harness.folder(name)?, harness.options.against, harness.options.show)
}

fn controller(harness: &Harness, name: &str) -> Result<String> {
    differential::controller(&harness.folder(name)?, harness.options.against, harness.options.show)
}

fn random_sequences(harness: &Harness, name: &str) -> Result<String> {
    differential::random_sequences(&harness.folder(name)?, harness.options.against)
}

fn authorizer(harness: &Harness, name: &str) -> Result<String> {
    differential::authorizer(&harness.folder(name)?)
}

fn rights(harness: &Harness, name: &str) -> Result<String> {
    differential::rights(&harness.folder(name)?, harness.options.against, harness.options.show)
}

fn bearer_tokens(harness: &Harness, name: &str) -> Result<String> {
    differential::bearer_tokens(&harness.folder(name)?, harness.options.against, harness.options.show)
}

fn records(harness: &Harness, name: &str) -> Result<String> {
    differential::records(&harness.folder(name)?, harness.options.against, &harness.tools)
}
