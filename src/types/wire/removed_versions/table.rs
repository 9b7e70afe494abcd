//! How each removed version differs from the oldest version that Kafka 4 still has. Produce and Fetch are not listed,
//! because their removed versions need the record formats 0 and 1.

use super::RemovedVersion;
use super::Step::{self, Each, Insert, Keep, KeepString, OffsetAsList, Omit};
use crate::ApiKey;

const NO_THROTTLE_TIME: Step = Omit(&[Keep(4)]);
const NO_PATTERN_TYPE: Step = Omit(&[Keep(1)]);
const LITERAL: Step = Insert(&[3]);
const FALSE: Step = Insert(&[0]);
const UNSUPPORTED_VERSION: Step = Insert(&[0, 35]);

const ACL: &[Step] = &[Keep(1), KeepString, LITERAL, KeepString, KeepString, Keep(2)];
const DELETED_ACL: &[Step] =
    &[Keep(2), KeepString, Keep(1), KeepString, NO_PATTERN_TYPE, KeepString, KeepString, Keep(2)];
const ACLS_OF_RESOURCE: &[Step] = &[Keep(1), KeepString, NO_PATTERN_TYPE, Each(&[KeepString, KeepString, Keep(2)])];

const NEW_TOPIC: &[Step] = &[KeepString, Keep(6), Each(&[Keep(4), Each(&[Keep(4)])]), Each(&[KeepString, KeepString])];

const NO_SYNONYMS: Step = Omit(&[Each(&[KeepString, KeepString, Keep(1)])]);
/// In v0, a config has the flag `is_default` instead of its source. The flag is always false, as in Apache Kafka 3.9.
const CONFIG: &[Step] = &[KeepString, KeepString, Keep(1), Omit(&[Keep(1)]), FALSE, Keep(1), NO_SYNONYMS];

/// Inserts -1 as the current leader epoch, which the removed versions lack.
const EPOCHS: &[Step] = &[Each(&[KeepString, Each(&[Keep(4), Insert(&[0xff; 4]), Keep(4)])])];

const fn served(
    api: ApiKey,
    (version, served_as): (i16, i16),
    request: &'static [Step],
    response: &'static [Step],
) -> RemovedVersion {
    RemovedVersion { api, version, served_as: Some(served_as), request, response }
}

const fn like_version_1(api: ApiKey) -> RemovedVersion {
    served(api, (0, 1), &[], &[])
}

/// Refuses version 0 of an API. That version keeps offsets in ZooKeeper, so Apache Kafka 3.9 in KRaft mode refuses it
/// too.
const fn needs_zookeeper(api: ApiKey, request: &'static [Step]) -> RemovedVersion {
    RemovedVersion { api, version: 0, served_as: None, request, response: &[] }
}

pub(super) static ALL: &[RemovedVersion] = &[
    // The request loses the number of offsets, and the response the timestamp.
    served(
        ApiKey::ListOffsets,
        (0, 1),
        &[Keep(4), Each(&[KeepString, Each(&[Keep(12), Omit(&[Keep(4)])])])],
        &[Each(&[KeepString, Each(&[Keep(6), Omit(&[Keep(8)]), OffsetAsList])])],
    ),
    needs_zookeeper(
        ApiKey::OffsetCommit,
        &[
            Omit(&[KeepString]),
            Each(&[KeepString, Each(&[Keep(4), Omit(&[Keep(8), KeepString]), UNSUPPORTED_VERSION])]),
        ],
    ),
    // The retention time is -1, and the time of the commit is the broker's.
    served(
        ApiKey::OffsetCommit,
        (1, 2),
        &[
            KeepString,
            Keep(4),
            KeepString,
            Insert(&[0xff; 8]),
            Each(&[KeepString, Each(&[Keep(12), Omit(&[Keep(8)]), KeepString])]),
        ],
        &[],
    ),
    // The offset is -1, and its metadata is empty.
    needs_zookeeper(
        ApiKey::OffsetFetch,
        &[
            Omit(&[KeepString]),
            Each(&[KeepString, Each(&[Keep(4), Insert(&[0xff; 8]), Insert(&[0, 0]), UNSUPPORTED_VERSION])]),
        ],
    ),
    // The request gets `validate_only`, and the response loses its messages.
    served(
        ApiKey::CreateTopics,
        (0, 2),
        &[Each(NEW_TOPIC), Keep(4), FALSE],
        &[NO_THROTTLE_TIME, Each(&[KeepString, Keep(2), Omit(&[KeepString])])],
    ),
    served(ApiKey::CreateTopics, (1, 2), &[], &[NO_THROTTLE_TIME]),
    served(ApiKey::DeleteTopics, (0, 1), &[], &[NO_THROTTLE_TIME]),
    // The response loses the leader epoch.
    served(
        ApiKey::OffsetForLeaderEpoch,
        (0, 2),
        EPOCHS,
        &[NO_THROTTLE_TIME, Each(&[KeepString, Each(&[Keep(6), Omit(&[Keep(4)]), Keep(8)])])],
    ),
    served(ApiKey::OffsetForLeaderEpoch, (1, 2), EPOCHS, &[NO_THROTTLE_TIME]),
    served(ApiKey::DescribeAcls, (0, 1), ACL, &[Keep(6), KeepString, Each(ACLS_OF_RESOURCE)]),
    served(ApiKey::CreateAcls, (0, 1), &[Each(ACL)], &[]),
    served(ApiKey::DeleteAcls, (0, 1), &[Each(ACL)], &[Keep(4), Each(&[Keep(2), KeepString, Each(DELETED_ACL)])]),
    // The request gets `include_synonyms`.
    served(
        ApiKey::DescribeConfigs,
        (0, 1),
        &[Each(&[Keep(1), KeepString, Each(&[KeepString])]), FALSE],
        &[Keep(4), Each(&[Keep(2), KeepString, Keep(1), KeepString, Each(CONFIG)])],
    ),
    like_version_1(ApiKey::AlterReplicaLogDirs),
    like_version_1(ApiKey::DescribeLogDirs),
    like_version_1(ApiKey::CreateDelegationToken),
    like_version_1(ApiKey::RenewDelegationToken),
    like_version_1(ApiKey::ExpireDelegationToken),
    like_version_1(ApiKey::DescribeDelegationToken),
];
