//! Gives the same random ACLs and authorization requests to Apache Kafka's `StandardAuthorizer`, running in a JVM, and
//! to Ottla's authorizer. Both must write the same audit log lines.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;

use anyhow::{Context, Result, ensure};
use metadata::records::AccessControlEntryRecord;
use metadata::{Image, Record};
use model::acl::{Acl, AclOperation, AclPermissionType, PatternType, ResourceType};
use model::{KafkaPrincipal, Uuid};
use security::{Authorizer, Client};
use seed::Dice;

use crate::kit::jars;
use crate::kit::process::Process;

const PROGRAM: &str = include_str!("authorizer/Authorize.java");
const LOGGING: &str = include_str!("authorizer/log4j2.xml");

const SETS: usize = 1_000;
const QUESTIONS: usize = 100;

const PRINCIPALS: &[&str] = &["User:alice", "User:bob", "Group:alice"];
const HOSTS: &[&str] = &["10.0.0.1", "10.0.0.2", "0:0:0:0:0:0:0:1"];

/// Compares 100,000 decisions.
///
/// # Errors
/// A decision differs; the error lists the ACLs.
pub fn run(folder: &Path, seed: u64) -> Result<String> {
    let (program, logging) = (folder.join("Authorize.java"), folder.join("log4j2.xml"));
    std::fs::write(&program, PROGRAM)?;
    std::fs::write(&logging, LOGGING)?;
    let mut java = jars::ensure()?.java(256, "ERROR");
    java.arg(format!("-Dlog4j2.configurationFile={}", logging.display())).arg(&program);
    let (process, mut questions, answers) = Process::start_piped(java, &folder.join("output"))?;
    let mut answers = BufReader::new(answers).lines();
    let mut next_kafka_answer = |any: bool| -> Result<String> {
        loop {
            let line = answers.next().context("the JVM has ended")?.with_context(|| process.log_tail())?;
            // For a script line that starts with `any`, the Java program calls `authorizeByResourceType`. That method
            // may also write audit lines for individual resources. Skip those lines, and return only the answer.
            if !any || line.starts_with("any ") {
                return Ok(line);
            }
        }
    };
    let mut rng = Dice::new(seed);
    let mut allowed = 0;
    for _ in 0..SETS {
        let allow_everyone = rng.below(2) == 0;
        let super_user = if rng.below(4) == 0 { "User:bob" } else { "User:root" };
        // Collect into a set to drop duplicates, because Apache Kafka stores each ACL only once.
        let acls: BTreeSet<Acl> = (0..rng.below(12)).map(|_| random_acl(&mut rng)).collect();
        let mut script = format!("new {super_user} {allow_everyone}\n");
        let mut image = Image::default();
        for (id, acl) in (1..).zip(&acls) {
            script += &format!(
                "acl {} {} {} {} {} {} {}\n",
                acl.resource_type.code(),
                acl.resource_name,
                acl.pattern_type.code(),
                acl.principal,
                acl.host,
                acl.operation.code(),
                acl.permission_type.code()
            );
            image.replay(&Record::from(AccessControlEntryRecord::new(
                Uuid::from_bytes(u128::to_be_bytes(id)),
                acl.clone(),
            )));
        }
        script += "load\n";
        let authorizer = Authorizer::new(Some(super_user), Some(&allow_everyone.to_string()));
        let authorizer = authorizer.map_err(anyhow::Error::msg)?;
        let mut ottla_answers = Vec::new();
        for _ in 0..QUESTIONS {
            let principal = one(&mut rng, PRINCIPALS);
            let (principal_type, name) = principal.split_once(':').context("the principal has no type")?;
            let host = one(&mut rng, HOSTS);
            let principal = KafkaPrincipal { principal_type: principal_type.into(), name: name.into() };
            let client = Client::new(&principal, host.to_owned());
            let (operation, resource_type) = (random_operation(&mut rng), random_type(&mut rng));
            let (operation_code, type_code) = (operation.code(), resource_type.code());
            if rng.below(10) == 0 {
                script += &format!("any {} {host} {operation_code} {type_code}\n", client.principal());
                let is_allowed = authorizer.authorize_any(&image.acls, &client, operation, resource_type);
                ottla_answers.push(format!("any {is_allowed}"));
            } else {
                let name = random_name(&mut rng, false);
                script += &format!("one {} {host} {operation_code} {type_code} {name}\n", client.principal());
                let rule = authorizer.authorize(&image.acls, &client, operation, (resource_type, &name));
                allowed += usize::from(rule.is_allowed());
                ottla_answers.push(rule.audit(&client, operation, (resource_type, &name), "Fetch"));
            }
        }
        questions.write_all(script.as_bytes())?;
        for ottla in ottla_answers {
            let kafka = next_kafka_answer(ottla.starts_with("any "))?;
            ensure!(kafka == ottla, "Apache Kafka: {kafka}\nOttla:        {ottla}\nafter\n{script}");
        }
    }
    Ok(format!("{} decisions compared, {allowed} of them allowed access to a specific resource", SETS * QUESTIONS))
}

fn one<'a>(rng: &mut Dice, values: &[&'a str]) -> &'a str {
    values.get(rng.index(values.len())).copied().unwrap_or_default()
}

/// Returns a short name, so that many names are prefixes of others.
fn random_name(rng: &mut Dice, in_acl: bool) -> String {
    if in_acl && rng.below(4) == 0 {
        return "*".to_owned();
    }
    (0..=rng.below(4)).map(|_| one(rng, &["a", "b", "a", "b", "a", "b", "*", "é"])).collect()
}

fn random_type(rng: &mut Dice) -> ResourceType {
    if rng.below(2) == 0 { ResourceType::Topic } else { ResourceType::Group }
}

fn random_operation(rng: &mut Dice) -> AclOperation {
    AclOperation::from_code(3 + i8::try_from(rng.below(9)).unwrap_or_default())
}

fn random_acl(rng: &mut Dice) -> Acl {
    Acl {
        resource_type: random_type(rng),
        resource_name: random_name(rng, true),
        pattern_type: if rng.below(2) == 0 { PatternType::Literal } else { PatternType::Prefixed },
        principal: one(rng, &[PRINCIPALS, &["User:*"]].concat()).to_owned(),
        host: one(rng, &[HOSTS, &["*", "*", "*"]].concat()).to_owned(),
        operation: if rng.below(4) == 0 { AclOperation::All } else { random_operation(rng) },
        permission_type: if rng.below(4) == 0 { AclPermissionType::Deny } else { AclPermissionType::Allow },
    }
}
