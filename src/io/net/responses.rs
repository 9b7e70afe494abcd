//! The queue of responses that a connection still has to send, in the order of its requests. The reader adds an entry
//! per request, and the writer takes the entries that are ready.
//!
//! A response that is not ready yet needs a task to poll it. If no other request is in flight, the writer has nothing
//! else to do, so the writer polls the response and no task is spawned.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use host::clock::{Instant, monotonic};
use host::task::{BoxFuture, JoinHandle, catch_panic};
use parking_lot::{Mutex, MutexGuard};

use crate::charge::Charge;
use crate::timer::Timer;
use crate::{Chunk, Limits, Response};

/// The writer stops adding responses to a batch once the batch holds this many bytes in memory.
const BATCH_BYTES: u64 = 256 << 10;

/// The queue that passes responses from a connection's reader task to its writer task.
#[derive(Debug)]
pub(crate) struct ResponseQueue {
    state: Mutex<State>,
    /// Unsent response bytes in memory across all connections.
    total_bytes: Arc<AtomicU64>,
}

#[derive(Debug, Default)]
struct State {
    /// A response that is not ready yet, and that the writer task polls itself. It is sent before all `entries`. This
    /// field is `None` during each poll.
    awaited: Option<Awaited>,
    entries: VecDeque<Entry>,
    in_flight: usize,
    /// The sum of the slots that the requests in flight take. See [`Charge`].
    slots: usize,
    request_bytes: u64,
    response_bytes: u64,
    /// The end of the client's throttle time. No requests are read until then.
    muted_until: Option<Instant>,
    phase: Phase,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

/// The state of a connection. It only moves forward, and may skip states:
///
/// - `Open` -> `Stopping`: the server begins to shut down.
/// - `Stopping` -> `Draining`: the writer has shut down the socket's read side, or the reader has ended.
/// - `Open` -> `Draining`: the reader has ended, and pending responses are still sent.
/// - any -> `Closed`: an error occurs, a limit is exceeded, or the shutdown grace period ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    /// Requests are read and handled.
    #[default]
    Open,
    /// The server is stopping, so no more requests are handled. The socket's read side is still open.
    Stopping,
    /// The reader has ended or is about to; pending responses are still sent.
    Draining,
    /// Nothing is sent any more.
    Closed,
}

#[derive(Debug)]
struct Entry {
    response: Pending,
    charge: Charge,
}

#[derive(Debug)]
enum Pending {
    Ready(Response, Option<Timer>),
    Later(Later),
}

/// The task that produces a response. Dropping it aborts the task.
#[derive(Debug)]
struct Later(JoinHandle<(Response, Option<Timer>)>);

impl Drop for Later {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// A response that the writer polls.
struct Awaited {
    response: BoxFuture<'static, Response>,
    timer: Option<Timer>,
    charge: Charge,
}

impl Awaited {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Response> {
        // After a panic, close the connection, or the client would mistake a later response for the missing one.
        let polled = catch_panic(|| self.response.as_mut().poll(cx));
        let response = std::task::ready!(polled.unwrap_or(Poll::Ready(Response::Close)));
        if let Some(timer) = &mut self.timer {
            timer.on_response_ready();
        }
        Poll::Ready(response)
    }
}

impl std::fmt::Debug for Awaited {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Awaited").finish_non_exhaustive()
    }
}

/// Responses that the writer sends together. Unrelated to record batches.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    pub(crate) chunks: VecDeque<Chunk>,
    requests: usize,
    slots: usize,
    request_bytes: u64,
    response_bytes: u64,
    /// True if the connection is closed once the batch is sent.
    pub(crate) closes: bool,
    pub(crate) timers: Vec<Timer>,
}

/// The writer's next step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    Write,
    /// Shut down the socket's read side, so that the reader sees the end of the stream; then continue.
    StopReading,
    End,
}

impl ResponseQueue {
    pub(crate) fn new(total_bytes: Arc<AtomicU64>) -> Self {
        Self { state: Mutex::default(), total_bytes }
    }

    /// Polled by the reader: waits until another request may be handled. Returns false if the connection takes no more
    /// requests.
    pub(crate) fn poll_slot(&self, cx: &mut Context<'_>, limits: &Limits, may_overlap: bool) -> Poll<bool> {
        let mut state = self.state.lock();
        if state.phase != Phase::Open {
            return Poll::Ready(false);
        }
        let has_room = state.slots < limits.requests_in_flight.max(1)
            && state.request_bytes <= limits.request_bytes_in_flight
            && state.response_bytes <= limits.response_bytes_per_connection;
        if may_overlap && has_room || state.in_flight == 0 {
            return Poll::Ready(true);
        }
        state.reader = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Polled by the reader: waits until the connection is no longer open.
    pub(crate) fn poll_stopped(&self, cx: &mut Context<'_>) -> Poll<()> {
        let mut state = self.state.lock();
        if state.phase != Phase::Open {
            return Poll::Ready(());
        }
        state.reader = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Returns the time until which no requests may be read; `None` if the connection is not muted.
    pub(crate) fn muted_until(&self) -> Option<Instant> {
        let mut state = self.state.lock();
        state.muted_until = state.muted_until.filter(|until| *until > monotonic());
        state.muted_until
    }

    /// Counts a request as in flight. The caller must then queue the response with [`Self::push`] or
    /// [`Self::push_later`]. Returns false if the connection is no longer open; in that case, do not handle the
    /// request.
    pub(crate) fn register(&self) -> bool {
        let mut state = self.state.lock();
        let open = state.phase == Phase::Open;
        state.in_flight += usize::from(open);
        open
    }

    /// Queues the response for the most recently registered request.
    pub(crate) fn push(&self, response: Response, charge: Charge, timer: Option<Timer>) {
        let bytes = in_memory(&response);
        self.total_bytes.fetch_add(bytes, Relaxed);
        if let Response::Throttled(_, throttle_time) = &response {
            // Mute now, or the reader would keep reading requests until the writer takes this response.
            self.state.lock().mute(*throttle_time);
        }
        self.push_entry(Pending::Ready(response, timer), charge, bytes);
    }

    /// Queues the future of the response for the most recently registered request.
    pub(crate) fn push_later(&self, response: BoxFuture<'static, Response>, charge: Charge, timer: Option<Timer>) {
        let mut state = self.state.lock();
        // If the writer has not stored its waker, it is still busy with the previous response.
        let idle_writer = if state.in_flight == 1 { state.writer.take() } else { None };
        drop(state);
        match idle_writer {
            Some(writer) => self.leave_to_writer(Awaited { response, timer, charge }, writer),
            None => self.spawn(response, charge, timer),
        }
    }

    /// Hands a pending response to the writer task. First polls the response once with the writer's waker, so that the
    /// writer need not wake until the response can make progress.
    fn leave_to_writer(&self, mut awaited: Awaited, writer: Waker) {
        let polled = awaited.poll(&mut Context::from_waker(&writer));
        if let Poll::Ready(response) = polled {
            self.push(response, awaited.charge, awaited.timer);
            return writer.wake();
        }
        let mut state = self.state.lock();
        if state.phase == Phase::Closed {
            drop(state);
            return writer.wake();
        }
        state.count(&awaited.charge);
        state.awaited = Some(awaited);
        // Meanwhile the writer may have woken and found nothing, or have missed a change of the phase.
        if state.writer.is_some() || state.phase != Phase::Open {
            drop(state);
            return writer.wake();
        }
        state.writer = Some(writer);
    }

    fn spawn(&self, response: BoxFuture<'static, Response>, charge: Charge, mut timer: Option<Timer>) {
        let task = host::task::spawn(async move {
            let response = response.await;
            if let Some(timer) = &mut timer {
                timer.on_response_ready();
            }
            (response, timer)
        });
        self.push_entry(Pending::Later(Later(task)), charge, 0);
    }

    fn push_entry(&self, response: Pending, charge: Charge, response_bytes: u64) {
        let mut state = self.state.lock();
        state.count(&charge);
        state.response_bytes += response_bytes;
        state.entries.push_back(Entry { response, charge });
        let writer = state.writer.take();
        drop(state);
        wake(writer);
    }

    /// Polled by the writer: waits for the next responses in request order, and takes as many as may be sent together.
    pub(crate) fn poll_next(&self, cx: &mut Context<'_>, batch: &mut Batch) -> Poll<Next> {
        let mut guard = self.poll_awaited(cx);
        let state = &mut *guard;
        match state.phase {
            Phase::Closed => return Poll::Ready(Next::End),
            Phase::Stopping => {
                state.phase = Phase::Draining;
                return Poll::Ready(Next::StopReading);
            }
            Phase::Open | Phase::Draining => {}
        }
        while state.awaited.is_none() && batch.response_bytes < BATCH_BYTES && !batch.closes {
            let Some(mut entry) = state.entries.pop_front() else { break };
            let (response, timer) = match &mut entry.response {
                Pending::Ready(response, timer) => (std::mem::replace(response, Response::None), timer.take()),
                Pending::Later(Later(task)) => match Pin::new(task).poll(cx) {
                    Poll::Pending => {
                        state.entries.push_front(entry);
                        break;
                    }
                    // The handler panicked. Close the connection, or the client would mistake a later response for the
                    // missing one.
                    Poll::Ready(Err(_)) => (Response::Close, None),
                    Poll::Ready(Ok((response, timer))) => {
                        let bytes = in_memory(&response);
                        self.total_bytes.fetch_add(bytes, Relaxed);
                        state.response_bytes += bytes;
                        (response, timer)
                    }
                },
            };
            if let Response::Throttled(_, throttle_time) = &response {
                state.mute(*throttle_time);
            }
            batch.add(response, &entry.charge);
            batch.timers.extend(timer);
        }
        if batch.requests > 0 {
            return Poll::Ready(Next::Write);
        }
        if state.phase == Phase::Draining && state.in_flight == 0 {
            return Poll::Ready(Next::End);
        }
        if state.entries.capacity() > 8 && state.entries.is_empty() {
            state.entries = VecDeque::new();
        }
        state.writer = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Polls the pending response that the reader has left to the writer (`State::awaited`), if there is one. Once that
    /// response is ready, moves it to the front of the queue. Returns with the state locked, so that the writer can
    /// store its waker before the reader can hand over another pending response.
    fn poll_awaited(&self, cx: &mut Context<'_>) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        if state.phase == Phase::Closed {
            return state;
        }
        let Some(mut awaited) = state.awaited.take() else { return state };
        drop(state);
        let Poll::Ready(response) = awaited.poll(cx) else {
            let mut state = self.state.lock();
            state.awaited = Some(awaited);
            return state;
        };
        let Awaited { response: future, timer, charge } = awaited;
        drop(future);
        let bytes = in_memory(&response);
        self.total_bytes.fetch_add(bytes, Relaxed);
        let mut state = self.state.lock();
        state.response_bytes += bytes;
        state.entries.push_front(Entry { response: Pending::Ready(response, timer), charge });
        state
    }

    /// Records that the writer has ended, and drops the response that it has awaited.
    pub(crate) fn writer_ended(&self) {
        self.enter(Phase::Closed);
        let awaited = self.state.lock().awaited.take();
        drop(awaited);
    }

    /// Polled by the writer during a write: waits until the connection is closed.
    pub(crate) fn poll_closed(&self, cx: &mut Context<'_>) -> Poll<()> {
        let mut state = self.state.lock();
        if state.phase == Phase::Closed {
            return Poll::Ready(());
        }
        state.writer = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Records that the batch has been sent, and clears it.
    pub(crate) fn sent(&self, batch: &mut Batch) {
        self.total_bytes.fetch_sub(batch.response_bytes, Relaxed);
        let mut state = self.state.lock();
        state.in_flight -= batch.requests;
        state.slots -= batch.slots;
        state.request_bytes -= batch.request_bytes;
        state.response_bytes -= batch.response_bytes;
        let reader = state.reader.take();
        drop(state);
        wake(reader);
        let mut chunks = std::mem::take(&mut batch.chunks);
        chunks.clear();
        chunks.shrink_to(16);
        let mut timers = std::mem::take(&mut batch.timers);
        timers.clear();
        timers.shrink_to(16);
        *batch = Batch { chunks, timers, ..Batch::default() };
    }

    /// Moves to a later phase and wakes both tasks.
    pub(crate) fn enter(&self, phase: Phase) {
        let mut state = self.state.lock();
        if phase <= state.phase {
            return;
        }
        state.phase = phase;
        let entries = if phase == Phase::Closed { std::mem::take(&mut state.entries) } else { VecDeque::new() };
        let (reader, writer) = (state.reader.take(), state.writer.take());
        drop(state);
        wake(reader);
        wake(writer);
        drop(entries);
    }

    /// Records that the reader has ended.
    pub(crate) fn reader_ended(&self) {
        let mut state = self.state.lock();
        if state.phase < Phase::Draining {
            state.phase = Phase::Draining;
        }
        let writer = state.writer.take();
        drop(state);
        wake(writer);
    }

    pub(crate) fn phase(&self) -> Phase {
        self.state.lock().phase
    }

    /// Returns the number of requests in flight and the unsent response bytes in memory.
    pub(crate) fn load(&self) -> (usize, u64) {
        let state = self.state.lock();
        (state.in_flight, state.response_bytes)
    }
}

impl Drop for ResponseQueue {
    fn drop(&mut self) {
        self.total_bytes.fetch_sub(self.state.get_mut().response_bytes, Relaxed);
    }
}

impl State {
    fn count(&mut self, charge: &Charge) {
        self.slots += charge.slots;
        self.request_bytes += charge.bytes;
    }

    fn mute(&mut self, throttle_time: Duration) {
        self.muted_until = self.muted_until.max(Some(monotonic().plus(throttle_time)));
    }
}

impl Batch {
    fn add(&mut self, response: Response, charge: &Charge) {
        self.requests += 1;
        self.slots += charge.slots;
        self.request_bytes += charge.bytes;
        self.response_bytes += in_memory(&response);
        match response {
            Response::None => {}
            Response::Chunks(chunks) | Response::Throttled(chunks, _) => self.chunks.extend(chunks),
            Response::Last(chunks) => {
                self.chunks.extend(chunks);
                self.closes = true;
            }
            Response::Close => self.closes = true,
        }
    }
}

fn in_memory(response: &Response) -> u64 {
    match response {
        Response::Chunks(chunks) | Response::Throttled(chunks, _) | Response::Last(chunks) => {
            chunks.iter().map(Chunk::in_memory).sum()
        }
        Response::None | Response::Close => 0,
    }
}

fn wake(waker: Option<Waker>) {
    if let Some(waker) = waker {
        waker.wake();
    }
}
