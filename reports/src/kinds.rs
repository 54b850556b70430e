//! The kinds of job that this binary supports. Each implements the traits of
//! [`stormglass_harness::job`], and so supports all commands that use those traits.
//!
//! `classify` decides the kind of a path. `cluster` adapts the jobs that run on the simulated
//! cluster, `application` those that run as processes of their own, and `finding` the cases of
//! `check` and `review`. A user's protocol is a kind only in the binary that contains its code.

use std::rc::Rc;

use stormglass_harness::command::kinds::Kinds;
use stormglass_topologies::Registry;

use self::application::ApplicationKind;
use self::classify::{Classifier, Kind};
use self::cluster::ClusterKind;
use self::finding::FindingKind;

pub(crate) mod application;
pub(crate) mod classify;
pub mod cluster;
pub(crate) mod finding;
#[cfg(all(test, feature = "kafka", feature = "parquet", feature = "protobuf"))]
mod sample_tests;

/// Returns all kinds, which share the `classifier`.
pub(crate) fn all(registry: &Registry, classifier: &Rc<Classifier>) -> Kinds {
    let on_cluster = |kind| Box::new(ClusterKind::new(kind, registry, classifier));
    let application = |kind| Box::new(ApplicationKind { kind, classifier: classifier.clone() });
    Kinds(vec![
        on_cluster(Kind::Scenario),
        on_cluster(Kind::Sql),
        on_cluster(Kind::FlinkJar),
        on_cluster(Kind::Flux),
        application(Kind::KafkaJar),
        application(Kind::KafkaCommand),
        application(Kind::StormJar),
        Box::new(FindingKind { registry: registry.clone(), scripts: *on_cluster(Kind::Sql) }),
    ])
}
