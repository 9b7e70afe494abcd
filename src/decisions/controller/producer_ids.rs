//! Producer id blocks (KIP-730, `ProducerIdControlManager`).

use metadata::Image;
use metadata::records::ProducerIdsRecord;
use model::{ErrorCode, ProducerId};

use crate::{AllocateProducerIds, ApiError, Controller, Decision, ProducerIdBlock, Reply};

/// The number of producer ids in a block (`ProducerIdsBlock.PRODUCER_ID_BLOCK_SIZE`).
const BLOCK_SIZE: i32 = 1000;

impl Controller {
    pub(crate) fn allocate_producer_ids(&self, image: &Image, request: AllocateProducerIds) -> Decision {
        match next_block(image, request) {
            Err(error) => Decision::reply(Reply::AllocateProducerIds(Err(error))),
            Ok(block) => {
                let record = ProducerIdsRecord {
                    broker_id: request.broker,
                    broker_epoch: request.epoch,
                    next_producer_id: ProducerId(block.first.0 + i64::from(block.count)),
                    ..Default::default()
                };
                Decision::of(vec![record.into()], Reply::AllocateProducerIds(Ok(block)))
            }
        }
    }
}

fn next_block(image: &Image, request: AllocateProducerIds) -> Result<ProducerIdBlock, ApiError> {
    crate::brokers::check_epoch(image, request.broker, request.epoch)?;
    let first = image.next_producer_id.unwrap_or(ProducerId(0));
    if first.0 > i64::MAX - i64::from(BLOCK_SIZE) {
        return Err(ApiError::new(
            ErrorCode::UnknownServerError,
            "Exhausted all producerIds as the next block's end producerId has exceeded the int64 type limit",
        ));
    }
    Ok(ProducerIdBlock { first, count: BLOCK_SIZE })
}
