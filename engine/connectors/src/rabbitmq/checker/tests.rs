//! Tests of the queue checker on histories that follow or violate its rules.

use stormglass_api::ids::Root;
use stormglass_cluster::observation::queue::DeathReason::{DeliveryLimit, Expired, MaxLength};
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Size;

use super::rules::Admission::{Accepted, Refused, Restored};
use super::rules::{Admission, Offer, QueueRules};
use crate::rabbitmq::model::settings::{QueueKind, QueueOverflow, QueueSettings};

fn offer(offset: u64, admission: Admission) -> Offer {
    Offer { root: Root(offset), bytes: 1, arrival: Instant::ZERO, admission }
}

fn with_two_records(change: impl FnOnce(&mut QueueSettings)) -> QueueRules {
    let mut settings = QueueSettings::default();
    change(&mut settings);
    let mut queue = QueueRules::new(settings);
    (0..2).for_each(|offset| queue.on_offered(offer(offset, Accepted)).unwrap());
    queue
}

#[test]
fn a_full_queue_refuses_only_new_records() {
    let mut queue = with_two_records(|settings| {
        (settings.max_length, settings.overflow) = (Some(2), QueueOverflow::RejectPublishDlx);
    });
    assert!(queue.clone().on_offered(offer(2, Accepted)).is_err());
    assert!(queue.clone().on_died(Root(0), MaxLength).is_err());
    queue.on_offered(offer(2, Refused)).unwrap();
    queue.on_died(Root(2), MaxLength).unwrap();
    queue.on_delivered(Root(0), 0).unwrap();
    assert!(queue.clone().on_offered(offer(3, Refused)).is_err());
    queue.on_offered(offer(3, Accepted)).unwrap();
    queue.on_restart();
    (0..2).for_each(|offset| queue.on_offered(offer(offset, Restored)).unwrap());
    assert!(queue.clone().on_offered(offer(3, Refused)).is_err());
    queue.on_offered(offer(3, Restored)).unwrap();
}

#[test]
fn a_producer_gives_up_only_a_record_that_never_fits() {
    let mut queue = with_two_records(|settings| {
        (settings.max_bytes, settings.overflow) = (Some(Size(2)), QueueOverflow::RejectPublish);
    });
    queue.on_offered(offer(2, Refused)).unwrap();
    assert!(queue.clone().on_died(Root(2), MaxLength).is_err());
    (0..2).for_each(|offset| queue.on_delivered(Root(offset), 0).unwrap());
    queue.on_offered(Offer { bytes: 3, ..offer(3, Refused) }).unwrap();
    queue.on_died(Root(3), MaxLength).unwrap();
}

#[test]
fn a_queue_drops_its_head_while_it_is_too_long() {
    let mut queue = with_two_records(|settings| settings.max_length = Some(1));
    assert!(queue.on_event_ended().is_err());
    assert!(queue.clone().on_died(Root(1), MaxLength).is_err());
    queue.on_died(Root(0), MaxLength).unwrap();
    queue.on_event_ended().unwrap();
    assert!(queue.on_died(Root(1), MaxLength).is_err());
}

#[test]
fn a_record_expires_after_its_time_to_live() {
    let mut queue = with_two_records(|settings| settings.message_ttl = Some(Span::secs(1)));
    assert!(queue.clone().on_died(Root(0), Expired).is_err());
    queue.on_event_began(Instant::ZERO + Span::secs(1));
    assert!(queue.on_event_ended().is_err());
    queue.on_died(Root(0), Expired).unwrap();
}

#[test]
fn a_record_returns_to_the_front_until_its_delivery_limit() {
    let mut queue = with_two_records(|settings| {
        (settings.kind, settings.delivery_limit) = (QueueKind::Quorum, Some(1));
    });
    for returns in 0..2 {
        assert!(queue.clone().on_died(Root(0), DeliveryLimit).is_err());
        assert!(queue.clone().on_delivered(Root(1), 0).is_err());
        assert!(queue.clone().on_delivered(Root(0), returns + 1).is_err());
        queue.on_delivered(Root(0), returns).unwrap();
        queue.on_returned(Root(0)).unwrap();
    }
    assert!(queue.clone().on_delivered(Root(0), 2).is_err());
    queue.on_died(Root(0), DeliveryLimit).unwrap();
}

#[test]
fn a_quorum_queue_drains_before_it_accepts_again() {
    let mut queue = with_two_records(|settings| {
        settings.kind = QueueKind::Quorum;
        (settings.max_length, settings.overflow) = (Some(1), QueueOverflow::RejectPublish);
    });
    queue.on_offered(offer(2, Refused)).unwrap();
    queue.on_delivered(Root(0), 0).unwrap();
    assert!(queue.clone().on_offered(offer(2, Accepted)).is_err());
    queue.on_delivered(Root(1), 0).unwrap();
    queue.on_offered(offer(2, Accepted)).unwrap();
}
