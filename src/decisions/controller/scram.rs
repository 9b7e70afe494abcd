//! SCRAM credentials of users (`ScramControlManager`, KIP-554).

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use metadata::records::{RemoveUserScramCredentialRecord, UserScramCredentialRecord};
use metadata::{Image, MetadataVersion, Record};
use model::{ErrorCode, KafkaPrincipal};
use security::scram::{MAX_ITERATIONS, MIN_ITERATIONS, ScramCredential, ScramMechanism};

use crate::delegation_tokens::remove_tokens_of;
use crate::{AlterScramCredentials, ApiError, Decision, Reply, ScramDeletion, ScramUpsertion};

/// Changes at most one credential of each user: if a request names a user twice, both changes are rejected.
///
/// A user whose last credential is deleted also loses its delegation tokens. Kafka keeps them, so there the user can go
/// on logging in until they expire.
pub(crate) fn alter_credentials(image: &Image, request: AlterScramCredentials) -> Decision {
    let is_supported = image.metadata_version().is_some_and(MetadataVersion::has_scram);
    // Box the records, because a record is large, and most entries of a large request are errors.
    let mut changes: BTreeMap<String, Result<Box<Record>, ApiError>> = BTreeMap::new();
    let deletions = request.deletions.into_iter().map(|it| (it.user.clone(), delete(image, it)));
    let upsertions = request.upsertions.into_iter().map(|it| (it.user.clone(), upsert(it)));
    for (user, change) in deletions.chain(upsertions) {
        match changes.entry(user) {
            Entry::Vacant(entry) if is_supported => _ = entry.insert(change.map(Box::new)),
            Entry::Vacant(entry) => {
                let message = "The current metadata.version does not support SCRAM";
                entry.insert(Err(ApiError::new(ErrorCode::UnsupportedVersion, message)));
            }
            Entry::Occupied(mut entry) if entry.get().is_ok() => {
                let message = "A user credential cannot be altered twice in the same request";
                _ = entry.insert(Err(ApiError::new(ErrorCode::DuplicateResource, message)));
            }
            Entry::Occupied(_) => {}
        }
    }
    let mut records = Vec::new();
    let results = changes.into_iter().map(|(user, change)| (user, change.map(|record| records.push(*record))));
    let results = results.collect();
    let reply = Reply::AlterScramCredentials(results);
    let removed_tokens = remove_tokens_of(image, &deleted_users(image, &records));
    if removed_tokens.is_empty() {
        return Decision::atomic(records, reply);
    }
    // A user may have more tokens than fit in one batch. Remove them first: if the controller fails in between, the
    // user still exists, and the client can repeat the deletion.
    Decision::of([removed_tokens, records].concat(), reply)
}

/// Returns the principals of the users whose last credential is deleted by `records`, which change each user only once.
fn deleted_users(image: &Image, records: &[Record]) -> BTreeSet<String> {
    let mut deleted = BTreeSet::new();
    for record in records {
        let Record::RemoveUserScramCredential(removed) = record else { continue };
        let mut others = ScramMechanism::ALL.into_iter().filter(|other| *other as i8 != removed.mechanism);
        let keeps_another = others.any(|other| image.scram.contains_key(&(other as i8, removed.name.clone())));
        if !keeps_another {
            deleted.insert(KafkaPrincipal::user(removed.name.as_str()).to_string());
        }
    }
    deleted
}

fn delete(image: &Image, ScramDeletion { user, mechanism }: ScramDeletion) -> Result<Record, ApiError> {
    check(&user, mechanism)?;
    if image.scram.get(&(mechanism, user.clone())).is_none() {
        let message = "Attempt to delete a user credential that does not exist";
        return Err(ApiError::new(ErrorCode::ResourceNotFound, message));
    }
    Ok(RemoveUserScramCredentialRecord { name: user, mechanism, ..Default::default() }.into())
}

fn upsert(upsertion: ScramUpsertion) -> Result<Record, ApiError> {
    let ScramUpsertion { user, mechanism: mechanism_id, iterations, salt, password } = upsertion;
    let mechanism = check(&user, mechanism_id)?;
    let reject = |message| Err(ApiError::new(ErrorCode::UnacceptableCredential, message));
    if iterations < MIN_ITERATIONS {
        return reject("Too few iterations");
    }
    if iterations > MAX_ITERATIONS {
        return reject("Too many iterations");
    }
    let credential = mechanism.credential(salt, &password, iterations);
    Ok(scram_record(user, mechanism, credential).into())
}

/// Returns the record that gives a user this credential.
pub fn scram_record(user: String, mechanism: ScramMechanism, credential: ScramCredential) -> UserScramCredentialRecord {
    UserScramCredentialRecord {
        name: user,
        mechanism: mechanism as i8,
        salt: credential.salt,
        stored_key: credential.stored_key,
        server_key: credential.server_key,
        iterations: credential.iterations,
        ..Default::default()
    }
}

fn check(user: &str, mechanism: i8) -> Result<ScramMechanism, ApiError> {
    if user.is_empty() {
        return Err(ApiError::new(ErrorCode::UnacceptableCredential, "Username must not be empty"));
    }
    ScramMechanism::from_id(mechanism)
        .ok_or_else(|| ApiError::new(ErrorCode::UnsupportedSaslMechanism, "Unknown SCRAM mechanism"))
}
