//! Sends Raft log entries to another voter. A large message could time out on a slow link, so it is sent in parts.
//! If a part is lost or the connection breaks, only the unacknowledged part is sent again.

use std::io;

use bytes::{Bytes, BytesMut};
use host::clock;
use model::NodeId;
use tokio::sync::{Mutex, MutexGuard};

use super::{AppendResponse, Message, Peers, Vote};
use crate::files::voter_set::ReplicaKey;

/// A transfer fails after this many consecutive attempts that make no progress.
///
/// If the receiver has dropped the parts that it had, the transfer fails at once instead of starting over. The receiver
/// may have dropped them because it refuses the message. The caller must then decide whether to send it again, since
/// only the caller knows whether this voter is still the leader.
pub(super) const MAX_TRIES: usize = 4;
/// Maximum size of a reassembled message. The journal (the Raft log on disk) has the same limit for one chunk.
const MAX_MESSAGE: u64 = 1 << 30;

impl Peers {
    /// Sends a leader's entries to another voter, and returns its response.
    pub(crate) async fn send_entries(&self, target: ReplicaKey, vote: Vote, message: &Message) -> io::Result<Message> {
        let bytes = self.encode(target.id, message);
        if bytes.len() <= self.link(target).message_bytes() {
            return self.request(target, message, self.transfer_ms(bytes.len())).await;
        }
        let (transfer, total) = (host::random::below(u64::MAX), bytes.len());
        let (mut at, mut tries) = (0, 0);
        loop {
            let end = (at + self.link(target).message_bytes()).min(total);
            let part =
                Message::Part { vote, transfer, at: at as u64, total: total as u64, bytes: bytes.slice(at..end) };
            let sent_at = clock::monotonic();
            match self.request(target, &part, self.transfer_ms(end - at)).await {
                Ok(Message::PartResponse { vote: newer, .. }) if newer > vote => {
                    return Ok(Message::AppendResponse(AppendResponse::HigherVote(newer)));
                }
                Ok(Message::PartResponse { received, .. }) => {
                    let received = usize::try_from(received).unwrap_or(total).min(total);
                    tries = if received > at { 0 } else { tries + 1 };
                    // `received == total` is an error: a complete message gets its own response, not a `PartResponse`.
                    if tries >= MAX_TRIES || received < at || received == total {
                        return Err(io::Error::other("the transfer of Raft entries to the other voter stalled"));
                    }
                    self.update_link(target, |link| link.on_transfer(end - at, sent_at.elapsed_ms()));
                    at = received;
                }
                Ok(response) => return Ok(response),
                Err(error) => {
                    tries += 1;
                    if tries >= MAX_TRIES || error.kind() == io::ErrorKind::ConnectionRefused {
                        return Err(error);
                    }
                    self.update_link(target, |link| link.on_lost_transfer());
                }
            }
        }
    }
}

/// Reassembles a message from its parts. Only the leader sends parts, so one buffer is enough.
#[derive(Default)]
pub(super) struct Reassembly(Mutex<PartialMessage>);

#[derive(Default)]
pub(super) struct PartialMessage {
    /// The sender, and the random id that it gave the transfer.
    transfer: Option<(NodeId, u64)>,
    bytes: BytesMut,
    /// The cached response to the whole message, in case the last part is retried.
    response: Option<Bytes>,
}

/// Result of adding a part.
pub(super) enum PartOutcome<'a> {
    /// The message is incomplete; this many bytes have been received.
    Received(u64),
    /// The message is complete. The response must be passed to [`PendingResponse::respond`].
    Complete(Bytes, PendingResponse<'a>),
    /// The part was resent after its message was already complete. Holds the cached response.
    Repeated(Bytes),
}

/// Guard that is held while a complete message is processed. Other parts wait until it is released.
pub(super) struct PendingResponse<'a>(MutexGuard<'a, PartialMessage>);

impl PendingResponse<'_> {
    /// Caches the response, because the last part may be sent again.
    pub(super) fn respond(mut self, response: Bytes) {
        self.0.response = Some(response);
    }
}

impl Reassembly {
    /// Adds a part of a transfer: the bytes from position `at` of a message of `total` bytes.
    pub(super) async fn add(&self, transfer: (NodeId, u64), (at, total): (u64, u64), part: &[u8]) -> PartOutcome<'_> {
        let mut partial = self.0.lock().await;
        if partial.transfer != Some(transfer) {
            *partial = PartialMessage { transfer: Some(transfer), ..PartialMessage::default() };
        }
        if let Some(response) = &partial.response {
            return PartOutcome::Repeated(response.clone());
        }
        let received = partial.bytes.len() as u64;
        if at != received || total > MAX_MESSAGE || received + part.len() as u64 > total {
            return PartOutcome::Received(received);
        }
        partial.bytes.extend_from_slice(part);
        if (partial.bytes.len() as u64) < total {
            return PartOutcome::Received(partial.bytes.len() as u64);
        }
        let whole = std::mem::take(&mut partial.bytes).freeze();
        PartOutcome::Complete(whole, PendingResponse(partial))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Adds a part of a 6-byte message. Returns `Ok(bytes received)` while the message is incomplete, and
    /// `Err(message)` once it is complete.
    async fn add(reassembly: &Reassembly, transfer: u64, at: u64, part: &[u8]) -> Result<u64, Bytes> {
        match reassembly.add((NodeId(1), transfer), (at, 6), part).await {
            PartOutcome::Received(received) => Ok(received),
            PartOutcome::Complete(bytes, pending) => {
                pending.respond(bytes.clone());
                Err(bytes)
            }
            PartOutcome::Repeated(bytes) => Err(bytes),
        }
    }

    #[tokio::test]
    async fn repeated_out_of_order_and_oversized_parts_are_ignored() {
        let reassembly = Reassembly::default();
        assert_eq!(add(&reassembly, 1, 0, b"abc").await, Ok(3));
        assert_eq!(add(&reassembly, 1, 0, b"abc").await, Ok(3), "a repeated part should be ignored");
        assert_eq!(add(&reassembly, 1, 5, b"f").await, Ok(3), "a part after a gap should be ignored");
        assert_eq!(add(&reassembly, 2, 3, b"xyz").await, Ok(0), "a new transfer should start at byte 0");
        assert_eq!(add(&reassembly, 2, 0, b"uvwxyzz").await, Ok(0), "an oversized part should be ignored");
        assert_eq!(add(&reassembly, 2, 0, b"uvw").await, Ok(3));
        let whole = Err(Bytes::from_static(b"uvwxyz"));
        assert_eq!(add(&reassembly, 2, 3, b"xyz").await, whole);
        assert_eq!(add(&reassembly, 2, 3, b"xyz").await, whole, "a retry should get the cached response");
    }
}
