//! A machine's disk: a device with latency in front of [`files`].
//!
//! Operations run one at a time, in submission order. Each waits in a log until its completion time
//! and changes the files only then, so a crash sees the exact state of the device. The blocking API
//! cannot wait. It works on a *speculative* copy of the files (shared pages, copied on write),
//! which replaces the real files when the log is empty.
//!
//! An operation *departs* when its process hands it to the device, which is later than `now` if the
//! handler has already spent time. An *armed* failure waits for a matching operation, and a *hit*
//! is counted each time that it takes effect.

use alloc::borrow::Cow;
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::disk::content::Content;
use crate::disk::draws::FileDraws;
use crate::disk::failure::{ArmedFailure, Injection, MatchedFailure};
use crate::disk::files::{Action, DiskResult, Files, Losses};
use crate::draw::rng::Draws;
use crate::fault::{ArmedId, PowerLoss};
use crate::machine::slowdown::{Slowdown, slowest};
use crate::machine::spec::DiskSpec;
use crate::node::{DiskError, DiskOp, DiskReply, FileName};
use crate::payload::Payload;
use crate::time::{Instant, Span};

pub(crate) mod blocking;
pub(crate) mod content;
pub(crate) mod data_loss;
pub(crate) mod draws;
pub(crate) mod failure;
pub(crate) mod files;
#[cfg(test)]
mod tests;

/// Identifies one incarnation of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProcessId {
    pub(crate) slot: u32,
    pub(crate) incarnation: u32,
}

#[derive(Clone, Debug)]
struct PendingOp {
    completes: Instant,
    departs: Instant,
    owner: ProcessId,
    /// Set for asynchronous operations, whose result is collected by ticket.
    ticket: Option<u64>,
    injection: Injection,
    action: Action,
    /// Result on the speculative copy, if there is one, and whether an injected failure took
    /// effect.
    outcome: Option<(DiskResult, bool)>,
}

impl PendingOp {
    fn perform(&self, files: &mut Files, capacity: u64) -> (DiskResult, bool) {
        let failure = match &self.injection {
            Injection::Healthy => None,
            Injection::NoDevice => return (Err(DiskError::Io), false),
            Injection::Failure(strike) => Some(&**strike),
        };
        files.perform(&self.action, failure, capacity, self.completes)
    }
}

/// State of an asynchronous operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OpStatus {
    /// Completes at this time.
    Pending(Instant),
    Done(DiskResult),
    /// The process died before the operation was submitted.
    Lost,
}

/// Files, pending operations and active faults of one device.
#[derive(Clone, Debug)]
pub(crate) struct Disk {
    spec: DiskSpec,
    files: Arc<Files>,
    /// Copy of `files` with all of `log` applied. Invariant: `None` if `log` is empty.
    speculative: Option<Arc<Files>>,
    /// Pending operations. Invariant: completion times ascend strictly.
    log: VecDeque<PendingOp>,
    /// Results of completed operations that have not been collected yet, by ticket.
    finished: Vec<(u64, DiskResult)>,
    free_at: Instant,
    bytes_transferred: u64,
    /// Completion time of the last operation that a fault slowed down.
    slowed_until: Instant,
    stalled_until: Instant,
    /// Processes that wait in the blocking API, each with the time at which it resumes.
    waiting: Vec<(ProcessId, Instant)>,
    slowdowns: Vec<Slowdown>,
    /// Active throughput limits: end time and bytes per second.
    throttles: Vec<(Instant, u64)>,
    /// Operations submitted before this time fail because the device is missing.
    missing_until: Instant,
    armed: Vec<ArmedFailure>,
    /// Mode of the next power loss, if a fault overrides the disk's own.
    next_power_loss: Option<(PowerLoss, ArmedId)>,
    /// Armed faults that took effect, one entry per hit.
    hits: Vec<ArmedId>,
    draws: Draws,
}

impl Disk {
    pub(crate) fn new(spec: DiskSpec, draws: Draws) -> Self {
        assert!(spec.bytes_per_second > 0, "disk speed must be positive");
        Disk {
            spec,
            files: Arc::new(Files::default()),
            speculative: None,
            log: VecDeque::new(),
            finished: Vec::new(),
            free_at: Instant::ZERO,
            bytes_transferred: 0,
            slowed_until: Instant::ZERO,
            stalled_until: Instant::ZERO,
            waiting: Vec::new(),
            slowdowns: Vec::new(),
            throttles: Vec::new(),
            missing_until: Instant::ZERO,
            armed: Vec::new(),
            next_power_loss: None,
            hits: Vec::new(),
            draws,
        }
    }

    pub(crate) fn reseed(&mut self, draws: Draws) {
        self.draws = draws;
    }

    /// Returns the files with all submitted operations applied.
    fn newest(&self) -> &Files {
        self.speculative.as_ref().unwrap_or(&self.files)
    }

    fn duration(&mut self, from: Instant, action: &Action) -> Span {
        let base = match action {
            Action::Op(DiskOp::Sync { .. } | DiskOp::SyncDir) => self.spec.sync_latency,
            _ => self.spec.latency,
        };
        self.service_time(from, base, action.transfer_size(self.newest()))
    }

    /// Returns the duration of an operation with latency `base` that transfers `bytes`, under the
    /// active slowdowns and throttles. Counts the bytes as transferred.
    fn service_time(&mut self, from: Instant, base: Span, bytes: u64) -> Span {
        self.bytes_transferred += bytes;
        let throttles = self.throttles.iter().filter(|(until, _)| *until > from);
        let speed = throttles.map(|(_, limit)| *limit).fold(self.spec.bytes_per_second, u64::min);
        let transfer = Span::secs(1).scale(bytes, speed);
        let percent = slowest(&self.slowdowns, from);
        let normal = base + transfer;
        let slowed = if percent == 100 { normal } else { normal.scale(percent, 100) };
        if percent > 100 || speed < self.spec.bytes_per_second {
            self.slowed_until = from + slowed;
        }
        slowed
    }

    /// Bytes read and written so far.
    pub(crate) fn bytes_transferred(&self) -> u64 {
        self.bytes_transferred
    }

    /// Whether the disk has pending work that no fault has slowed down.
    pub(crate) fn is_busy(&self, now: Instant) -> bool {
        self.free_at > now && !self.is_slowed(now)
    }

    /// Whether the disk still works on an operation that a fault slowed down. The fault may have
    /// ended long ago.
    pub(crate) fn is_slowed(&self, now: Instant) -> bool {
        self.slowed_until > now
    }

    /// Whether operations are pending, and none advances.
    pub(crate) fn hangs(&self, now: Instant) -> bool {
        self.stalled_until > now && !self.log.is_empty()
    }

    /// Decides which fault, if any, applies to an operation that is submitted at `departs` and
    /// completes at `completes`.
    fn choose_injection(
        &mut self,
        departs: Instant,
        completes: Instant,
        action: &Action,
    ) -> Injection {
        if departs < self.missing_until {
            return Injection::NoDevice;
        }
        if self.armed.is_empty() {
            return Injection::Healthy;
        }
        let matches = |a: &&mut ArmedFailure| {
            a.remaining > 0 && departs < a.until && action.matches(a.kind, &a.prefix)
        };
        let Some(armed) = self.armed.iter_mut().find(matches) else { return Injection::Healthy };
        armed.remaining -= 1;
        armed.pending += 1;
        let file = action.file().map_or("", |f| f);
        let draws = FileDraws::new(self.draws, completes, file);
        let (kind, prefix, id) = (armed.kind, armed.prefix.clone(), armed.id);
        Injection::Failure(Arc::new(MatchedFailure { kind, prefix, id, draws }))
    }

    /// Counts a hit if the matched failure took effect, and re-arms the failure otherwise.
    fn record_injection(&mut self, injection: &Injection, took_effect: bool) {
        if let Injection::Failure(failure) = injection {
            self.record_failure(failure, took_effect);
        }
    }

    #[cold]
    fn record_failure(&mut self, failure: &MatchedFailure, took_effect: bool) {
        if took_effect {
            self.hits.push(failure.id);
        }
        let index = self.armed.iter().position(|a| a.id == failure.id);
        let index = index.expect("a matched failure stays armed until its operation ends");
        let armed = &mut self.armed[index];
        armed.pending -= 1;
        armed.remaining += u32::from(!took_effect);
        if armed.remaining == 0 && armed.pending == 0 {
            self.armed.remove(index);
        }
    }

    /// Re-arms the failures that matched operations which will never run.
    fn rearm_failures(&mut self, log: &VecDeque<PendingOp>) {
        log.iter().for_each(|entry| self.record_injection(&entry.injection, false));
    }

    /// Reserves the device for an operation submitted at `departs`, and returns the completion
    /// time.
    fn reserve(&mut self, departs: Instant, action: &Action) -> Instant {
        let start = departs.max(self.free_at);
        let duration = self.duration(start, action);
        self.occupy_until(start + duration)
    }

    /// Keeps the device busy until at least `end`, and returns the time at which it is free.
    fn occupy_until(&mut self, end: Instant) -> Instant {
        // Strictly later than all earlier operations, so that completions are totally ordered.
        let last = self.log.back().map_or(Instant::ZERO, |e| e.completes);
        self.free_at = end.max(last + Span(1));
        self.free_at
    }

    /// Submits an asynchronous operation and returns its completion time.
    pub(crate) fn submit(
        &mut self,
        now: Instant,
        departs: Instant,
        owner: ProcessId,
        ticket: u64,
        op: DiskOp,
    ) -> Instant {
        assert!(departs >= now, "an operation cannot depart in the past");
        self.advance_to(now);
        let action = Action::Op(op);
        let completes = self.reserve(departs, &action);
        let injection = self.choose_injection(departs, completes, &action);
        let ticket = Some(ticket);
        let mut entry =
            PendingOp { completes, departs, owner, ticket, injection, action, outcome: None };
        if self.speculative.is_some() {
            let _ = self.perform_speculatively(&mut entry);
        }
        self.log.push_back(entry);
        completes
    }

    /// Performs an operation on the speculative copy, and stores the result in `entry`.
    fn perform_speculatively(&mut self, entry: &mut PendingOp) -> DiskResult {
        let speculative = self.speculative.as_mut().expect("the copy was made");
        let (outcome, took_effect) = entry.perform(Arc::make_mut(speculative), self.spec.capacity);
        entry.outcome = Some((outcome.clone(), took_effect));
        if !took_effect && matches!(entry.injection, Injection::Failure(_)) {
            // The failure had no effect on this operation, so it may match the next one.
            self.record_injection(&entry.injection, false);
            entry.injection = Injection::Healthy;
        }
        outcome
    }

    /// Performs an operation of the blocking API. Returns its result and completion time.
    pub(crate) fn perform_blocking(
        &mut self,
        now: Instant,
        departs: Instant,
        owner: ProcessId,
        action: Action,
    ) -> (DiskResult, Instant) {
        self.begin_speculation(now);
        let completes = self.reserve(departs, &action);
        let injection = self.choose_injection(departs, completes, &action);
        let mut entry =
            PendingOp { completes, departs, owner, ticket: None, injection, action, outcome: None };
        let outcome = self.perform_speculatively(&mut entry);
        self.log.push_back(entry);
        self.add_waiter(now, owner, completes);
        (outcome, completes)
    }

    /// Records that a process waits in the blocking API.
    fn add_waiter(&mut self, now: Instant, owner: ProcessId, until: Instant) {
        self.waiting.retain(|(other, until)| *other != owner && *until > now);
        self.waiting.push((owner, until));
    }

    /// Returns the processes that wait in the blocking API.
    pub(crate) fn waiting(&self, now: Instant) -> Vec<ProcessId> {
        self.waiting.iter().filter(|(_, until)| *until > now).map(|(owner, _)| *owner).collect()
    }

    /// Reads a file's length for the blocking API. Also returns the completion time.
    pub(crate) fn len(
        &mut self,
        now: Instant,
        departs: Instant,
        owner: ProcessId,
        file: &str,
    ) -> (Result<u64, DiskError>, Instant) {
        let (result, completes) = self.read_at(now, departs, owner, file, 0, &mut []);
        (result.map(|()| self.newest().content(file).map_or(0, Content::len)), completes)
    }

    /// Fills `out` from a file for the blocking API. Also returns the completion time.
    pub(crate) fn read_at(
        &mut self,
        now: Instant,
        departs: Instant,
        owner: ProcessId,
        file: &str,
        offset: u64,
        out: &mut [u8],
    ) -> (Result<(), DiskError>, Instant) {
        let bytes = out.len() as u64;
        self.advance_to(now);
        if !self.log.is_empty() {
            self.begin_speculation(now);
        }
        let start = departs.max(self.free_at);
        let duration = self.service_time(start, self.spec.latency, bytes);
        let completes = self.occupy_until(start + duration);
        self.add_waiter(now, owner, completes);
        if self.armed.is_empty() && departs >= self.missing_until {
            return (read(self.newest(), file, offset, out), completes);
        }
        let action = Action::ReadAt { file: file.into(), offset, bytes };
        let result = match self.choose_injection(departs, completes, &action) {
            Injection::Healthy => read(self.newest(), file, offset, out),
            injection => self.faulty_read(injection, completes, file, offset, out),
        };
        (result, completes)
    }

    /// Performs a blocking read to which a fault applies.
    #[cold]
    fn faulty_read(
        &mut self,
        injection: Injection,
        completes: Instant,
        file: &str,
        offset: u64,
        out: &mut [u8],
    ) -> Result<(), DiskError> {
        let Injection::Failure(failure) = &injection else { return Err(DiskError::Io) };
        let action = Action::ReadAt { file: file.into(), offset, bytes: out.len() as u64 };
        let inject = |files: &mut Arc<Files>| {
            Arc::make_mut(files).perform_faulty(&action, failure, self.spec.capacity, completes)
        };
        // Bit rot during a read affects both copies, as it does at rest.
        let (on_device, speculative) =
            (inject(&mut self.files), self.speculative.as_mut().map(inject));
        let outcome = speculative.unwrap_or(on_device);
        self.record_injection(&injection, outcome.is_some());
        match outcome {
            Some(Ok(DiskReply::Data(data))) => out.copy_from_slice(data.bytes()),
            Some(Ok(_)) => unreachable!("a read gives data"),
            Some(Err(error)) => return Err(error),
            None => return read(self.newest(), file, offset, out),
        }
        Ok(())
    }

    /// Creates the speculative copy if there is none.
    fn begin_speculation(&mut self, now: Instant) {
        self.advance_to(now);
        if self.speculative.is_some() {
            return;
        }
        let mut speculative = self.files.clone();
        for entry in &mut self.log {
            entry.outcome =
                Some(entry.perform(Arc::make_mut(&mut speculative), self.spec.capacity));
        }
        self.speculative = Some(speculative);
    }

    /// Applies all operations that complete by `now`.
    #[inline]
    fn advance_to(&mut self, now: Instant) {
        if self.log.front().map_or(self.speculative.is_some(), |e| e.completes <= now) {
            self.complete_until(now);
        }
    }

    /// Completes the operations that are due. If that is all of them, the speculative copy becomes
    /// the real files, so none is performed twice.
    fn complete_until(&mut self, now: Instant) {
        if self.log.back().is_some_and(|e| e.completes <= now)
            && let Some(speculative) = self.speculative.take()
        {
            self.files = speculative;
            while let Some(mut entry) = self.log.pop_front() {
                let (outcome, took_effect) =
                    entry.outcome.take().expect("everything was done on the copy");
                self.complete(&entry, outcome, took_effect);
            }
            return;
        }
        while self.log.front().is_some_and(|e| e.completes <= now) {
            let entry = self.log.pop_front().expect("there is a front");
            let (outcome, took_effect) =
                entry.perform(Arc::make_mut(&mut self.files), self.spec.capacity);
            self.complete(&entry, outcome, took_effect);
        }
        if self.log.is_empty() {
            self.speculative = None;
        }
    }

    /// Records the result of a completed operation.
    #[inline]
    fn complete(&mut self, entry: &PendingOp, outcome: DiskResult, took_effect: bool) {
        self.record_injection(&entry.injection, took_effect);
        if let Some(ticket) = entry.ticket {
            self.finished.push((ticket, outcome));
        }
    }

    /// Returns the state of an asynchronous operation at `now`. A result is returned only once.
    pub(crate) fn poll(&mut self, now: Instant, ticket: u64) -> OpStatus {
        self.advance_to(now);
        if let Some(index) = self.finished.iter().position(|(other, _)| *other == ticket) {
            let (_, result) = self.finished.swap_remove(index);
            return OpStatus::Done(result);
        }
        match self.log.iter().find(|e| e.ticket == Some(ticket)) {
            Some(entry) => OpStatus::Pending(entry.completes),
            None => OpStatus::Lost,
        }
    }

    /// Drops the operations that a dead process had not submitted yet. Submitted ones still
    /// complete.
    pub(crate) fn on_process_death(&mut self, now: Instant, owner: ProcessId) {
        self.advance_to(now);
        let sent = |e: &PendingOp| e.owner != owner || e.departs <= now;
        if !self.log.iter().all(sent) {
            let (sent, unsent) = self.log.drain(..).partition(sent);
            self.log = sent;
            self.rearm_failures(&unsent);
            self.speculative = None;
            self.free_at = self.log.back().map_or(now, |e| e.completes);
            self.slowed_until = self.slowed_until.min(self.free_at);
        }
    }

    /// Drops all pending operations and, depending on the mode, some or all unsynced data.
    pub(crate) fn on_power_loss(&mut self, now: Instant) -> Losses {
        self.advance_to(now);
        let log = core::mem::take(&mut self.log);
        self.rearm_failures(&log);
        self.finished.clear();
        self.speculative = None;
        (self.free_at, self.slowed_until, self.stalled_until) = (now, now, now);
        let forced = self.next_power_loss.take();
        let mode = forced.map_or(self.spec.power_loss, |(mode, _)| mode);
        let losses = Arc::make_mut(&mut self.files).lose_power(mode, self.draws, now);
        self.hits.extend(forced.filter(|_| losses.had_unsynced).map(|(_, id)| id));
        losses
    }

    /// Overrides the mode of the next power loss.
    pub(crate) fn arm_power_loss(&mut self, mode: PowerLoss, id: ArmedId) {
        self.next_power_loss = Some((mode, id));
    }

    pub(crate) fn speed_up(&mut self, factor: u64) {
        let spec = &mut self.spec;
        spec.latency = spec.latency.scale(1, factor);
        spec.sync_latency = spec.sync_latency.scale(1, factor);
        spec.bytes_per_second = spec.bytes_per_second.saturating_mul(factor);
    }

    /// Adds a slowdown. If several overlap, the slowest applies.
    pub(crate) fn slow_down(&mut self, now: Instant, slowdown: Slowdown) {
        self.slowdowns.retain(|s| s.until > now);
        self.slowdowns.push(slowdown);
    }

    /// Limits the throughput of operations that start before `until`. Returns whether the limit is
    /// below the disk's own speed.
    pub(crate) fn throttle(&mut self, now: Instant, until: Instant, bytes_per_second: u64) -> bool {
        assert!(bytes_per_second > 0, "disk speed must be positive");
        self.throttles.retain(|(end, _)| *end > now);
        self.throttles.push((until, bytes_per_second));
        until > now && bytes_per_second < self.spec.bytes_per_second
    }

    /// Suspends the device for `duration`. Returns the processes that wait in the blocking API;
    /// their later effects must be delayed by the same time.
    pub(crate) fn stall(&mut self, now: Instant, duration: Span) -> Vec<ProcessId> {
        self.advance_to(now);
        let waiting = self.waiting(now);
        self.free_at = self.free_at.max(now) + duration;
        self.slowed_until = self.slowed_until.max(now) + duration;
        self.stalled_until = self.stalled_until.max(now) + duration;
        for entry in &mut self.log {
            entry.completes += duration;
            if entry.departs > now && waiting.contains(&entry.owner) {
                entry.departs += duration;
            }
        }
        self.waiting.iter_mut().for_each(|(_, until)| *until += duration);
        waiting
    }

    /// Delays the operations that a process has not submitted yet, and all that are queued behind
    /// them.
    pub(crate) fn postpone(&mut self, now: Instant, owner: ProcessId, duration: Span) {
        self.advance_to(now);
        let unsent = |e: &PendingOp| e.owner == owner && e.departs > now;
        let Some(first) = self.log.iter().position(unsent) else { return };
        for entry in self.log.iter_mut().skip(first) {
            if unsent(entry) {
                entry.departs += duration;
            }
            entry.completes += duration;
        }
        self.free_at += duration;
    }

    pub(crate) fn arm(&mut self, now: Instant, armed: ArmedFailure) {
        assert!(armed.remaining > 0, "an armed failure must have a positive count");
        self.armed.retain(|a| a.until > now || a.pending > 0);
        self.armed.push(armed);
    }

    /// Creates a durable file instantly, as if it had existed before the run.
    pub(crate) fn put(&mut self, file: FileName, data: Payload) {
        let files = Arc::make_mut(&mut self.files);
        let sync = DiskOp::Sync { file: file.clone() };
        for op in [DiskOp::Write { file, data }, sync, DiskOp::SyncDir] {
            let done = files.perform(&Action::Op(op), None, u64::MAX, Instant::ZERO).0;
            assert_eq!(done, Ok(DiskReply::Done), "no fault is active before the run");
        }
    }

    /// Erases all files and returns the number of bytes lost.
    pub(crate) fn wipe(&mut self, now: Instant) -> u64 {
        self.advance_to(now);
        for index in 0..self.log.len() {
            let injection = core::mem::replace(&mut self.log[index].injection, Injection::NoDevice);
            self.record_injection(&injection, false);
        }
        self.speculative = None;
        let lost = self.files.used();
        self.files = Arc::new(self.files.wiped(now));
        lost
    }

    /// Erases all files on purpose, so that no data loss is recorded.
    pub(crate) fn format(&mut self, now: Instant) {
        self.wipe(now);
        Arc::make_mut(&mut self.files).forget_data_losses();
    }

    /// Removes the device, and replaces it with an empty one at `until`. Returns the number of
    /// bytes lost.
    pub(crate) fn lose(&mut self, now: Instant, until: Instant) -> u64 {
        self.missing_until = self.missing_until.max(until);
        self.wipe(now)
    }

    /// Flips a bit of a file at rest. Returns false if no file matches or the chosen file is empty.
    pub(crate) fn rot(&mut self, now: Instant, prefix: &str, file: u64, bit: u64) -> bool {
        self.advance_to(now);
        if let Some(speculative) = &mut self.speculative {
            Arc::make_mut(speculative).rot(prefix, file, bit, now);
        }
        Arc::make_mut(&mut self.files).rot(prefix, file, bit, now)
    }

    /// Returns the number of hits of an armed fault by `now`, which must not be in the past.
    pub(crate) fn hits_at(&self, now: Instant, id: ArmedId) -> u64 {
        let count = |hits: &[ArmedId]| hits.iter().filter(|hit| **hit == id).count() as u64;
        if self.armed.iter().all(|a| a.id != id || a.pending == 0) {
            return count(&self.hits);
        }
        count(&self.settled(now).hits)
    }

    /// Returns a copy that has completed its operations up to `now`.
    #[cold]
    fn settled(&self, now: Instant) -> Disk {
        let mut settled = self.clone();
        settled.advance_to(now);
        settled
    }

    /// Returns the files as of `now`, for drivers and tests.
    pub(crate) fn files_at(&self, now: Instant) -> Cow<'_, Arc<Files>> {
        if self.log.front().is_none_or(|e| e.completes > now) {
            return Cow::Borrowed(&self.files);
        }
        Cow::Owned(self.settled(now).files)
    }
}

fn read(files: &Files, file: &str, offset: u64, out: &mut [u8]) -> Result<(), DiskError> {
    files.content(file).ok_or(DiskError::NotFound)?.read_at(offset, out)
}
