use alloc::string::String;
use alloc::vec::Vec;

use stormglass_cluster::observation::queue::DeathReason;
use stormglass_sim::time::Instant;

use super::messages::{ConsumerId, MessageProperties, Queue, QueueEvent};
use super::settings::{QueueKind, QueueOverflow, QueueSettings};

const A: ConsumerId = ConsumerId(0);
const B: ConsumerId = ConsumerId(1);
const NOW: Instant = Instant::ZERO;

/// A queue with the messages 1 to `messages`.
fn filled(settings: QueueSettings, messages: u32) -> Queue<u32> {
    let mut queue = Queue::new(settings);
    for n in 1..=messages {
        queue.publish(n, MessageProperties::default(), NOW);
    }
    queue
}

/// Formats the new events: "a1" is a delivery of message 1 to A, "b2'" a redelivery of 2 to B, "-3"
/// a dead letter.
fn event_trace(queue: &mut Queue<u32>) -> String {
    let texts = queue.take_events().into_iter().map(|event| match event {
        QueueEvent::Delivered(id, _, delivery) => {
            let consumer = if id == A { "a" } else { "b" };
            let mark = if delivery.requeues > 0 { "'" } else { "" };
            alloc::format!("{consumer}{}{mark}", delivery.message)
        }
        QueueEvent::DeadLettered(message, _) => alloc::format!("-{message}"),
        QueueEvent::BugReached(bug) => bug.name().into(),
    });
    texts.collect::<Vec<_>>().join(" ")
}

const CLASSIC: QueueSettings = QueueSettings {
    kind: QueueKind::Classic,
    single_active_consumer: false,
    max_length: None,
    max_bytes: None,
    overflow: QueueOverflow::DropHead,
    message_ttl: None,
    delivery_limit: None,
};
const QUORUM: QueueSettings = QueueSettings { kind: QueueKind::Quorum, ..CLASSIC };

#[test]
fn what_comes_back_has_a_place_by_the_kind_of_the_queue() {
    let play = |settings| {
        let mut queue = filled(settings, 5);
        queue.consume(A, Some(2), 0, NOW);
        let first = queue.unacked(A).next().unwrap();
        queue.requeue(A, &[first], NOW);
        queue.consume(B, None, 0, NOW);
        queue.leave(&[A], NOW);
        event_trace(&mut queue)
    };
    assert_eq!(play(CLASSIC), "a1 a2 a1' b3 b4 b5 b1' b2'");
    assert_eq!(play(QUORUM), "a1 a2 a3 b4 b5 b1' b2' b3'");
    let limited = QueueSettings { delivery_limit: Some(1), ..QUORUM };
    assert_eq!(play(limited), "a1 a2 a1' b3 b4 b5 -1 b2'");
}

#[test]
fn a_classic_queue_keeps_the_turn_of_a_consumer_that_settles_in_time() {
    let play = |settings| {
        let mut queue = filled(settings, 0);
        queue.consume(A, Some(1), 0, NOW);
        queue.consume(B, None, 0, NOW);
        for n in 1..=3 {
            queue.publish(n, MessageProperties::default(), NOW);
            let held: Vec<_> = queue.unacked(A).collect();
            if n == 2 {
                queue.acknowledge(A, &held, NOW);
            }
        }
        event_trace(&mut queue)
    };
    assert_eq!(play(CLASSIC), "a1 b2 a3");
    assert_eq!(play(QUORUM), "a1 b2 b3");
}

#[test]
fn a_quorum_queue_that_refused_accepts_again_when_it_is_four_fifths_full() {
    let overflow = QueueOverflow::RejectPublish;
    let play = |settings| {
        let mut queue = filled(QueueSettings { max_length: Some(5), overflow, ..settings }, 0);
        let mut accepted = Vec::new();
        for n in 1..=9 {
            if n == 8 || n == 9 {
                queue.get(NOW);
            }
            if queue.publish(n, MessageProperties::default(), NOW) {
                accepted.push(n);
            }
        }
        accepted
    };
    assert_eq!(play(CLASSIC), [1, 2, 3, 4, 5, 8, 9]);
    assert_eq!(play(QUORUM), [1, 2, 3, 4, 5, 6, 9]);
}

#[test]
fn the_next_consumer_takes_over_from_the_single_active_one() {
    let settings = QueueSettings { single_active_consumer: true, ..CLASSIC };
    let mut queue = filled(settings, 2);
    queue.consume(A, Some(1), 0, NOW);
    queue.consume(B, None, 9, NOW);
    assert_eq!(event_trace(&mut queue), "a1");
    queue.cancel(A, NOW);
    assert_eq!(event_trace(&mut queue), "", "nothing has moved the queue");
    queue.leave(&[A], NOW);
    assert_eq!(event_trace(&mut queue), "b1' b2");
}

#[test]
fn a_rejected_message_is_a_dead_letter() {
    let mut queue = filled(QUORUM, 2);
    queue.consume(A, Some(1), 0, NOW);
    let held: Vec<_> = queue.unacked(A).collect();
    queue.take_events();
    queue.reject(A, &held, NOW);
    let events = queue.take_events();
    assert_eq!(events[0], QueueEvent::DeadLettered(1, DeathReason::Rejected));
    assert_eq!(events.len(), 2, "{events:?}");
}

#[test]
fn none_of_the_consumers_that_leave_together_receives_what_another_held() {
    let settings = QueueSettings { single_active_consumer: true, ..CLASSIC };
    let mut queue = filled(settings, 2);
    let last = ConsumerId(2);
    [A, last, B].into_iter().for_each(|id| queue.consume(id, Some(1), 0, NOW));
    queue.leave(&[last, A], NOW);
    assert_eq!(event_trace(&mut queue), "a1 b1'");
}
