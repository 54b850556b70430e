//! The transaction coordinator: one state per transactional id.
//!
//! Rules of Kafka 4.4.0 (`transaction.version=2`): a transaction begins with its first partition or
//! group, and its time runs from then on. The epoch rises when a producer starts and at the end of
//! each transaction. An end that is asked for again, with the epoch of before, succeeds if the
//! result is the same.

use alloc::vec::Vec;

use smol_str::SmolStr;
use stormglass_sim::sorted::SortedMap;

use crate::connectors::kafka::model::error::{TopicError, TopicResult};
use crate::connectors::kafka::model::record::{Marker, ProducerIdentity, TopicPartition};

/// State of a transactional id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionState {
    /// A producer has started and written nothing.
    Empty,
    /// A transaction is open.
    Ongoing,
    /// The last transaction has ended.
    Complete(Marker),
}

/// Who gets a marker at the end of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Participant {
    Partition(TopicPartition),
    Group(SmolStr),
}

/// A transaction whose result is decided, but not told to its participants.
#[derive(Clone, Debug)]
pub(super) struct DecidedTransaction {
    pub(super) producer: ProducerIdentity,
    pub(super) marker: Marker,
    pub(super) participants: Vec<Participant>,
}

#[derive(Clone, Debug)]
struct Coordinated {
    producer: ProducerIdentity,
    state: TransactionState,
    timeout: i64,
    started: i64,
    participants: Vec<Participant>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Transactions {
    ids: SortedMap<SmolStr, Coordinated>,
    /// Number of producer ids that were assigned.
    producers: u64,
    /// In the order in which they ended.
    pub(super) decided: Vec<DecidedTransaction>,
}

impl Transactions {
    /// An identity that nobody has.
    pub(super) const fn new_producer(&mut self) -> ProducerIdentity {
        self.producers += 1;
        ProducerIdentity { id: self.producers, epoch: 0 }
    }

    /// Registers a new producer, which fences the one before and aborts its transaction.
    pub(super) fn start(&mut self, id: &SmolStr, timeout: i64) -> ProducerIdentity {
        if self.ids.get(id).is_some_and(|known| known.state == TransactionState::Ongoing) {
            self.decide(id, Marker::Abort);
        }
        let producer = self.next_epoch(id);
        let (state, participants) = (TransactionState::Empty, Vec::new());
        let new = Coordinated { producer, state, timeout, started: 0, participants };
        self.ids.insert(id.clone(), new);
        producer
    }

    /// The identity that follows on the present one. After the largest epoch comes a new id.
    fn next_epoch(&mut self, id: &SmolStr) -> ProducerIdentity {
        let known = self.ids.get(id).map(|known| known.producer);
        match known.filter(|known| known.epoch < i16::MAX - 1) {
            Some(ProducerIdentity { id, epoch }) => ProducerIdentity { id, epoch: epoch + 1 },
            None => self.new_producer(),
        }
    }

    /// Ends a transaction. Returns the identity for the next one.
    fn decide(&mut self, id: &SmolStr, marker: Marker) -> ProducerIdentity {
        let next = self.next_epoch(id);
        let Some(known) = self.ids.get_mut(id) else { return next };
        let ProducerIdentity { id, epoch } = known.producer;
        // The marker has the higher epoch already, so that late records are refused.
        let producer = ProducerIdentity { id, epoch: epoch + 1 };
        (known.state, known.producer) = (TransactionState::Complete(marker), next);
        let participants = core::mem::take(&mut known.participants);
        self.decided.push(DecidedTransaction { producer, marker, participants });
        next
    }

    fn get(&mut self, id: &SmolStr, by: ProducerIdentity) -> TopicResult<&mut Coordinated> {
        let known = self.ids.get_mut(id).filter(|known| known.producer.id == by.id);
        known.ok_or(TopicError::InvalidPidMapping)
    }

    /// Adds a participant, and begins the transaction with the first one.
    pub(super) fn add(
        &mut self,
        id: &SmolStr,
        by: ProducerIdentity,
        participant: Participant,
        now: i64,
    ) -> TopicResult {
        let known = self.get(id, by)?;
        if known.producer != by {
            return Err(TopicError::ProducerFenced);
        }
        if known.state != TransactionState::Ongoing {
            (known.state, known.started) = (TransactionState::Ongoing, now);
        }
        if !known.participants.contains(&participant) {
            known.participants.push(participant);
        }
        Ok(())
    }

    /// Ends a transaction at the request of a producer.
    pub(super) fn end(
        &mut self,
        id: &SmolStr,
        by: ProducerIdentity,
        marker: Marker,
    ) -> TopicResult<ProducerIdentity> {
        let known = self.get(id, by)?;
        let (state, next) = (known.state, known.producer);
        match state {
            TransactionState::Complete(how) if next.epoch == by.epoch.saturating_add(1) => {
                if how == marker { Ok(next) } else { Err(TopicError::InvalidTxnState) }
            }
            _ if next != by => Err(TopicError::ProducerFenced),
            // If nothing of the transaction has arrived, it can still be aborted.
            TransactionState::Empty | TransactionState::Complete(_) if marker == Marker::Commit => {
                Err(TopicError::InvalidTxnState)
            }
            _ => Ok(self.decide(id, marker)),
        }
    }

    /// Aborts the transactions that are open for longer than their `transaction.timeout.ms`.
    pub(super) fn expire(&mut self, now: i64) {
        let late = self.ids.iter().filter(|(_, known)| {
            let end = known.started.saturating_add(known.timeout);
            known.state == TransactionState::Ongoing && end < now
        });
        let late: Vec<SmolStr> = late.map(|(id, _)| id.clone()).collect();
        for id in late {
            self.decide(&id, Marker::Abort);
        }
    }

    /// State and epoch of a transactional id.
    pub(super) fn describe(&self, id: &SmolStr) -> Option<(TransactionState, i16)> {
        self.ids.get(id).map(|known| (known.state, known.producer.epoch))
    }
}
