//! The reading task of a connection: splits the stream into frames (length-prefixed requests) and hands them to the
//! service. Frames of up to `SMALL_FRAME` bytes use the connection's read buffer. Each larger frame gets its own
//! buffer.

use std::future::poll_fn;
use std::ops::ControlFlow::{self, Break, Continue};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;

use bytes::{Buf, BytesMut};

use host::clock::{Instant, monotonic};

use crate::charge::Charge;
use crate::connection::Shared;
use crate::frame::LargeFrame;
use crate::limits::{FIRST_READ, MIN_READ, SMALL_FRAME};
use crate::memory_pool::Permit;
use crate::responses::Phase;
use crate::timer::Timer;
use crate::transport::ReadHalf;
use crate::trials::Pass;
use crate::{Caller, Frame, RequestOutcome, Response, Service};

/// Size of each frame's length prefix, in bytes.
const PREFIX: usize = 4;

/// Reads the requests of one connection.
pub(crate) struct Reader<S: Service> {
    read: ReadHalf,
    shared: Arc<Shared>,
    service: Arc<S>,
    connection: S::Connection,
    buffer: BytesMut,
    /// Buffer size for the next read of an idle connection.
    read_size: usize,
    /// Length of the longest large frame received so far. A later frame of up to this length gets its whole buffer at
    /// once, instead of growing it in steps.
    largest: usize,
    /// The deadline for the first authentication; `None` once it is complete, or if none is needed.
    login_deadline: Option<Instant>,
    /// True if pending responses are still sent after reading has ended.
    drains_responses: bool,
    /// Set while the connection is [on trial](crate::trials).
    trial: Option<Pass>,
}

/// Reason why reading ends.
enum End {
    /// The client disconnected, sent an invalid length or did not authenticate in time: pending responses are dropped.
    Close,
    /// Pending responses are still sent.
    Drain,
}

type Step<T = ()> = ControlFlow<End, T>;

impl<S: Service> Reader<S> {
    pub(crate) fn new(
        read: ReadHalf,
        shared: Arc<Shared>,
        service: Arc<S>,
        connection: S::Connection,
        trial: Option<Pass>,
    ) -> Self {
        let (buffer, read_size) = (BytesMut::new(), FIRST_READ);
        let login_ms = shared.registry.limits.load().login_ms;
        // `request_max_bytes` returns `Some` only while the client has yet to authenticate.
        let login_deadline = service.request_max_bytes(&connection).map(|_| monotonic().plus_ms(login_ms));
        Self {
            read,
            shared,
            service,
            connection,
            buffer,
            read_size,
            largest: 0,
            login_deadline,
            drains_responses: false,
            trial,
        }
    }

    /// Reads until the end of the connection.
    pub(crate) async fn run(mut self) {
        loop {
            // Yield if the task has used up tokio's cooperative scheduling budget. Otherwise this loop would spin
            // forever: with no budget left, a read returns `Pending` even though data has arrived. `fill` would assume
            // that the socket is empty and return, but `readable` would complete again at once.
            host::task::consume_budget().await;
            // An idle connection waits here, to save memory: the read buffer and the future of `while_busy` are not
            // allocated until data arrives.
            if self.buffer.is_empty() {
                let deadline = self.login_deadline();
                let readable = before_login_deadline(deadline, self.read.readable()).await;
                if readable.is_none_or(|readable| readable.is_err()) {
                    return;
                }
            }
            if self.shared.responses.muted_until().is_some() {
                Box::pin(wait_while_muted(&self.shared, &self.read)).await;
            }
            match Box::pin(self.while_busy()).await {
                Continue(()) => {}
                Break(End::Close) => return,
                Break(End::Drain) => {
                    self.drains_responses = true;
                    return;
                }
            }
        }
    }

    /// Returns the deadline for the first authentication, or `None` if there is none or the client has authenticated.
    /// Re-authentication has no deadline, because it can be held up by an earlier request, such as a JoinGroup that
    /// takes minutes.
    fn login_deadline(&mut self) -> Option<Instant> {
        if self.login_deadline.is_some() && self.service.request_max_bytes(&self.connection).is_none() {
            self.login_deadline = None;
        }
        self.login_deadline
    }

    /// Handles requests until the buffer is empty or the connection is muted because the client is throttled.
    async fn while_busy(&mut self) -> Step {
        loop {
            self.fill().await?;
            while let Some(len) = self.announced()? {
                if len > SMALL_FRAME {
                    self.large_frame(len).await?;
                } else if self.buffer.len() >= PREFIX + len {
                    self.small_frame(len).await?;
                } else {
                    break;
                }
            }
            if self.buffer.is_empty() {
                self.buffer = BytesMut::new();
                return Continue(());
            }
            if self.shared.responses.muted_until().is_some() {
                // A muted connection is not read, so shrink the buffer to the bytes received. Also stop measuring the
                // transfer rate of the incomplete frame, so that the client is not mistaken for a slow sender.
                self.buffer = BytesMut::from(&self.buffer[..]);
                self.shared.activity.frame_completed();
                self.shared.set_partial_bytes(self.buffer.len() as u64);
                return Continue(());
            }
        }
    }

    /// Returns the length of the frame at the front of the buffer, if its prefix has arrived. Ends the connection if
    /// the length is invalid.
    fn announced(&self) -> Step<Option<usize>> {
        let Some(prefix) = self.buffer.first_chunk::<PREFIX>() else { return Continue(None) };
        let len = i32::from_be_bytes(*prefix);
        let max_bytes = self.shared.registry.limits.load().socket_request_max_bytes;
        let max_bytes = self.service.request_max_bytes(&self.connection).map_or(max_bytes, |own| own.min(max_bytes));
        match usize::try_from(len) {
            Ok(size) if len <= max_bytes => Continue(Some(size)),
            _ => {
                self.service.note_invalid_size(&self.connection, &self.buffer, max_bytes);
                Break(End::Close)
            }
        }
    }

    /// Reads once into the read buffer. Waits for bytes only if the buffer holds an incomplete frame.
    async fn fill(&mut self) -> Step {
        let received = self.buffer.len();
        if received == 0 {
            self.buffer = BytesMut::with_capacity(self.read_size);
        } else {
            let whole = self.announced()?.map_or(PREFIX, |len| PREFIX + len);
            let missing = whole.saturating_sub(received);
            if self.buffer.capacity() - received < missing {
                self.buffer.reserve(missing.max(self.read_size));
            }
        }
        let room = self.buffer.capacity() - received;
        let login_deadline = self.login_deadline();
        let read = {
            let mut reading = pin!(self.read.read(&mut self.buffer));
            match poll_fn(|cx| Poll::Ready(reading.as_mut().poll(cx))).await {
                Poll::Ready(read) => read,
                Poll::Pending if received == 0 => return Continue(()),
                Poll::Pending => {
                    self.shared.activity.frame_waits(self.shared.registry.now(), received);
                    self.shared.set_partial_bytes((received + room) as u64);
                    match before_login_deadline(login_deadline, reading).await {
                        Some(read) => read,
                        None => return Break(End::Close),
                    }
                }
            }
        };
        let read = self.record_read(read)?;
        if received == 0 {
            self.read_size = next_read_size(self.read_size, read);
        }
        Continue(())
    }

    /// Records a successful read as activity on the connection. Returns `Break` on EOF or an error.
    fn record_read(&self, read: std::io::Result<usize>) -> Step<usize> {
        match read {
            Ok(read @ 1..) => {
                self.shared.activity.record_transfer(self.shared.registry.now());
                Continue(read)
            }
            // When the server stops, the writing task may shut down the read half. Still send the pending responses.
            _ if matches!(self.shared.responses.phase(), Phase::Stopping | Phase::Draining) => Break(End::Drain),
            _ => Break(End::Close),
        }
    }

    /// Hands a frame in the read buffer to the service.
    async fn small_frame(&mut self, len: usize) -> Step {
        self.frame_completed();
        let arrived = self.arrived();
        self.wait_for_slot().await?;
        let mut permit = Permit::empty(&self.shared.registry.small);
        if !permit.try_grow(len as u64) {
            unless_stopped(&self.shared, permit.grow(len as u64)).await?;
        }
        self.buffer.advance(PREFIX);
        let bytes = self.buffer.split_to(len).freeze();
        self.hand_over(Frame { bytes, permit }, arrived).await
    }

    /// Reads a large frame into a buffer of its own and hands it to the service.
    async fn large_frame(&mut self, len: usize) -> Step {
        self.frame_completed();
        self.wait_for_slot().await?;
        self.buffer.advance(PREFIX);
        let login_deadline = self.login_deadline();
        let registry = &self.shared.registry;
        let mut frame = LargeFrame::new(len, registry);
        let mut time_slice = host::task::TimeSlice::default();
        while frame.missing() > 0 {
            // Let other connections run: reading a huge frame from a fast client never blocks, but takes a long time.
            time_slice.yield_if_over().await;
            if frame.room().is_none() {
                let age = self.shared.activity.pause(registry.now());
                unless_stopped(&self.shared, frame.grow(self.largest)).await?;
                self.shared.activity.resume(registry.now(), age);
            }
            let received = frame.received();
            if !self.buffer.is_empty() {
                let buffered = self.buffer.len().min(frame.missing());
                frame.put(&self.buffer.split_to(buffered));
                if self.buffer.is_empty() {
                    self.buffer = BytesMut::new();
                }
            } else if let Some(mut room) = frame.room() {
                self.shared.activity.frame_waits(registry.now(), received);
                let read = match before_login_deadline(login_deadline, self.read.read(&mut room)).await {
                    Some(read) => read,
                    None => return Break(End::Close),
                };
                self.record_read(read)?;
            }
        }
        self.shared.activity.frame_completed();
        self.largest = self.largest.max(len);
        // Keep the next read small: more large frames may follow, and any of their bytes that land in the read buffer
        // must be copied.
        self.read_size = MIN_READ;
        let arrived = self.arrived();
        self.hand_over(frame.finish(), arrived).await
    }

    /// Waits until the connection may have another request in flight, and is not muted.
    async fn wait_for_slot(&mut self) -> Step {
        let (shared, may_overlap) = (&*self.shared, !self.service.expects_throttle(&self.connection));
        let registry = &shared.registry;
        let age = shared.activity.pause(registry.now());
        let open = poll_fn(|cx| shared.responses.poll_slot(cx, &registry.limits.load(), may_overlap)).await;
        if shared.responses.muted_until().is_some() {
            Box::pin(wait_while_muted(shared, &self.read)).await;
        }
        shared.activity.resume(registry.now(), age);
        if open { Continue(()) } else { Break(End::Drain) }
    }

    /// Returns the current time as a request's arrival time; `None` if request latencies are not measured.
    fn arrived(&self) -> Option<Instant> {
        self.service.measures_requests().then(monotonic)
    }

    /// Decides whether a connection may keep a file descriptor that is reserved for other nodes (see `trials.rs`). If
    /// this request comes from another node, the connection stays. If it comes from an ordinary client, the connection
    /// is closed. Requests that are sent before authentication are not trusted, and decide nothing.
    fn judge(&mut self, request: &[u8]) -> Step {
        if self.trial.is_none() || self.service.request_max_bytes(&self.connection).is_some() {
            return Continue(());
        }
        match self.service.caller(request) {
            Caller::Client => return Break(End::Close),
            Caller::Tool => {}
            Caller::Peer => {
                if let Some(pass) = self.trial.take() {
                    let _ = pass.send(());
                }
            }
        }
        Continue(())
    }

    /// Passes a request to the service, and its response to the writing task.
    async fn hand_over(&mut self, frame: Frame, arrived: Option<Instant>) -> Step {
        self.judge(&frame.bytes)?;
        let responses = &self.shared.responses;
        if !responses.register() {
            return Break(End::Drain);
        }
        let len = frame.bytes.len() as u64;
        let started = arrived.map(|_| monotonic());
        // Some requests are dropped if their client disconnects. Never do that before authentication is complete,
        // because a frame of the SASL exchange might merely look like such a request.
        let may_abandon =
            self.service.may_abandon(&frame.bytes) && self.service.request_max_bytes(&self.connection).is_none();
        let outcome = {
            let request = pin!(self.service.request(&mut self.connection, frame));
            if may_abandon { unless_client_leaves(&self.shared, &self.read, request).await } else { request.await }
        };
        self.shared.meter.count_received(PREFIX as u64 + len);
        let timer = arrived.zip(started).and_then(|(arrived, started)| {
            let slot = self.service.metrics_slot(&self.connection)?;
            Some(Timer::after_handling(slot, arrived, started))
        });
        let charge = match self.service.memory_awaiting_sync(&mut self.connection) {
            Some(memory) => Charge::awaiting_sync(len, memory as u64, &self.shared.registry.large),
            None => Charge::ordinary(len),
        };
        match outcome {
            RequestOutcome::Ready(Response::Close) | RequestOutcome::Close => {
                responses.push(Response::Close, charge, timer);
                return Break(End::Drain);
            }
            RequestOutcome::Ready(response @ Response::Last(_)) => {
                responses.push(response, charge, timer);
                return Break(End::Drain);
            }
            RequestOutcome::Ready(response) => responses.push(response, charge, timer),
            RequestOutcome::Later(response) => responses.push_later(response, charge, timer),
        }
        Continue(())
    }

    /// Stops measuring the transfer rate of the frame in the read buffer, and stops counting its bytes as a partly
    /// received request. Called when the frame is complete, or is so large that it moves to a buffer of its own.
    fn frame_completed(&self) {
        self.shared.activity.frame_completed();
        self.shared.set_partial_bytes(0);
    }
}

impl<S: Service> Drop for Reader<S> {
    fn drop(&mut self) {
        if self.drains_responses {
            self.shared.responses.reader_ended();
        } else {
            self.shared.responses.enter(Phase::Closed);
        }
    }
}

/// Awaits `wait`. Returns `None` if the authentication deadline passes first.
async fn before_login_deadline<T>(deadline: Option<Instant>, wait: impl Future<Output = T>) -> Option<T> {
    match deadline {
        None => Some(wait.await),
        Some(deadline) => {
            let result = host::task::timeout_at(deadline, wait).await;
            if result.is_err() {
                tracing::debug!("closed: the client has not authenticated in time");
            }
            result.ok()
        }
    }
}

/// Awaits the handling of a request, or drops it without a response if the client disconnects first. The reader
/// continues in either case, because before the client left, it may have sent further requests that expect no response
/// (`acks=0`).
async fn unless_client_leaves(
    shared: &Shared,
    read: &ReadHalf,
    mut request: Pin<&mut impl Future<Output = RequestOutcome>>,
) -> RequestOutcome {
    tokio::select! {
        biased;
        outcome = &mut request => return outcome,
        () = read.closed() => {}
    }
    // When the server stops, it closes the read side itself. The client is still there, so finish the request.
    if matches!(shared.responses.phase(), Phase::Stopping | Phase::Draining) {
        return request.await;
    }
    RequestOutcome::Ready(Response::None)
}

/// Waits until the throttle time is over, the client disconnects, or the server stops.
async fn wait_while_muted(shared: &Shared, read: &ReadHalf) {
    while let Some(until) = shared.responses.muted_until() {
        if host::task::timeout_at(until, unless_stopped(shared, read.closed())).await.is_ok() {
            return;
        }
    }
}

/// Awaits `event`. Returns `Break` if the connection stops taking requests before `event` completes.
async fn unless_stopped(shared: &Shared, event: impl Future<Output = ()>) -> Step {
    let mut event = pin!(event);
    poll_fn(|cx| {
        if event.as_mut().poll(cx).is_ready() {
            return Poll::Ready(Continue(()));
        }
        shared.responses.poll_stopped(cx).map(|()| Break(End::Drain))
    })
    .await
}

/// Returns the buffer size for the next read of an idle connection, given that the last read into a buffer of `size`
/// returned `read` bytes.
fn next_read_size(size: usize, read: usize) -> usize {
    if read >= size {
        (size * 2).min(SMALL_FRAME)
    } else if read < size / 4 {
        (size / 2).max(MIN_READ)
    } else {
        size
    }
}
