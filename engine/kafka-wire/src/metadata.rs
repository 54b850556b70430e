//! Requests about the cluster and its topics.

use std::collections::BTreeSet;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::delete_topics_response::DeletableTopicResult;
use kafka_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult,
};
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::*;
use smol_str::SmolStr;
use stormglass_connectors::kafka::model::error::{TopicError, TopicResult};
use stormglass_connectors::kafka::model::settings::{CleanupPolicy, TopicSettings};
use stormglass_connectors::kafka::{MAX_TOPIC_PARTITIONS, MAX_TOPICS};

use crate::events::BrokerEvent;
use crate::fields::{Call, name, partition, response_error, text, topic_name};

const HOST: &str = "127.0.0.1";
const MAX_NAME_LENGTH: usize = 249;
/// The `resource_type` of a topic.
const TOPIC_RESOURCE: i8 = 2;

/// Returns the node id of a broker, or -1 for none.
fn node(broker: Option<usize>) -> BrokerId {
    BrokerId(broker.map_or(-1, |broker| broker as i32 + 1))
}

fn check_name(topic: &str) -> TopicResult {
    let is_legal =
        topic.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-".contains(letter));
    let is_valid = is_legal && topic.len() <= MAX_NAME_LENGTH && !["", ".", ".."].contains(&topic);
    is_valid.then_some(()).ok_or(TopicError::InvalidTopic)
}

impl Call<'_> {
    /// Handles `Metadata`. Creates the topics that a client names, as `auto.create.topics.enable`
    /// does, but reports them only to the next request.
    pub(crate) fn metadata(&mut self, request: MetadataRequest) -> MetadataResponse {
        // In version 0 an empty list means all topics.
        let named = request.topics.filter(|topics| self.version > 0 || !topics.is_empty());
        let (mut names, mut topics) = (BTreeSet::new(), Vec::new());
        if named.is_none() {
            names.extend(self.state.topics.topic_names().cloned());
        }
        for topic in named.into_iter().flatten() {
            match self.state.name_of(topic.topic_id).or(topic.name.map(|topic| name(&topic))) {
                Some(topic) => _ = names.insert(topic),
                None => topics.push(
                    MetadataResponseTopic::default()
                        .with_topic_id(topic.topic_id)
                        .with_error_code(ResponseError::UnknownTopicId.code()),
                ),
            }
        }
        for topic in names {
            topics.push(self.describe_topic(&topic));
            if request.allow_auto_topic_creation {
                _ = self.create(&topic, -1, self.state.default_settings.clone());
            }
            if self.state.topics.topic(&topic).is_err() {
                self.events.push(BrokerEvent::UnknownTopic { topic: topic.to_string() });
            }
        }
        let brokers = self.state.cluster.advertised(self.broker, self.now).map(|broker| {
            MetadataResponseBroker::default()
                .with_node_id(node(Some(broker)))
                .with_host(text(HOST))
                .with_port(self.peer.ports[broker].into())
        });
        MetadataResponse::default()
            .with_brokers(brokers.collect())
            .with_cluster_id(Some(text("stormglass")))
            .with_controller_id(node(self.state.cluster.advertised(self.broker, self.now).next()))
            .with_topics(topics)
    }

    fn describe_topic(&self, topic: &SmolStr) -> MetadataResponseTopic {
        let (cluster, now) = (&self.state.cluster, self.now);
        let entry = MetadataResponseTopic::default().with_name(Some(topic_name(topic)));
        let count = match check_name(topic).and(self.state.topics.topic(topic)) {
            Ok(found) => found.partitions().cast_signed(),
            Err(error) => return entry.with_error_code(response_error(error).code()),
        };
        let partitions = (0..count).map(|number| {
            let replica = cluster.replica(self.broker, &partition(topic, number));
            let known = replica.expect("new partitions are replicated between requests").known;
            let leader = cluster.advertised_leader(known, self.broker, now);
            let in_sync = cluster.brokers().filter(|broker| known.is_in_sync(*broker));
            MetadataResponsePartition::default()
                .with_partition_index(number)
                .with_error_code(leader.map_or(ResponseError::LeaderNotAvailable.code(), |_| 0))
                .with_leader_id(node(leader))
                .with_leader_epoch(known.epoch.cast_signed())
                .with_replica_nodes(cluster.brokers().map(Some).map(node).collect())
                .with_isr_nodes(in_sync.map(Some).map(node).collect())
        });
        entry.with_topic_id(self.state.id_of(topic)).with_partitions(partitions.collect())
    }

    /// Handles `FindCoordinator`. The first request for groups, and that for transactions, only
    /// creates their internal topic.
    pub(crate) fn find_coordinator(
        &mut self,
        request: FindCoordinatorRequest,
    ) -> FindCoordinatorResponse {
        let is_first = self.state.coordinator_kinds.insert(request.key_type);
        let coordinator = self
            .state
            .cluster
            .coordinator(&request.key, self.broker, self.now)
            .filter(|_| !is_first);
        let response = FindCoordinatorResponse::default().with_node_id(node(coordinator));
        match coordinator {
            Some(broker) => {
                response.with_host(text(HOST)).with_port(self.peer.ports[broker].into())
            }
            None => response
                .with_port(-1)
                .with_error_code(ResponseError::CoordinatorNotAvailable.code()),
        }
    }

    /// Creates a topic. `partitions` is -1 for the default.
    fn create(&mut self, topic: &str, partitions: i32, settings: TopicSettings) -> TopicResult {
        check_name(topic)?;
        let count = match partitions {
            -1 => self.state.default_partitions,
            1..=MAX_TOPIC_PARTITIONS => partitions.cast_unsigned(),
            _ => return Err(TopicError::InvalidPartitions),
        };
        if self.state.topics.topic_names().count() >= MAX_TOPICS {
            return Err(TopicError::PolicyViolation);
        }
        self.state.topics.create(&name(topic), count, settings, self.now)
    }

    /// Handles `CreateTopics`. Accepts any replication factor, and ignores settings that the model
    /// lacks.
    pub(crate) fn create_topics(&mut self, request: CreateTopicsRequest) -> CreateTopicsResponse {
        let results = request.topics.into_iter().map(|topic| {
            let mut settings = self.state.default_settings.clone();
            let is_valid = (topic.configs.iter())
                .filter(|config| TopicSettings::NAMES.contains(&&*config.name))
                .try_for_each(|config| {
                    settings.set(&config.name, config.value.as_deref().unwrap_or_default())
                });
            let assigned = Some(topic.assignments.len() as i32).filter(|count| *count > 0);
            let result = match self.state.topics.topic(&name(&topic.name)) {
                Ok(_) => Err(TopicError::TopicExists),
                Err(_) if request.validate_only || is_valid.is_err() => {
                    check_name(&topic.name).and(is_valid)
                }
                Err(_) => {
                    self.create(&topic.name, assigned.unwrap_or(topic.num_partitions), settings)
                }
            };
            CreatableTopicResult::default()
                .with_name(topic.name)
                .with_error_code(self.code(&result))
        });
        CreateTopicsResponse::default().with_topics(results.collect())
    }

    pub(crate) fn delete_topics(&mut self, request: DeleteTopicsRequest) -> DeleteTopicsResponse {
        let results = request.topic_names.into_iter().map(|topic| {
            self.state.sent_batches.retain(|(partition, _), _| partition.topic != **topic);
            self.state.cluster.partitions.retain(|partition, _| partition.topic != **topic);
            let result = self.state.topics.delete(&name(&topic));
            DeletableTopicResult::default()
                .with_name(Some(topic))
                .with_error_code(self.code(&result))
        });
        DeleteTopicsResponse::default().with_responses(results.collect())
    }

    pub(crate) fn create_partitions(
        &mut self,
        request: CreatePartitionsRequest,
    ) -> CreatePartitionsResponse {
        let results = request.topics.into_iter().map(|topic| {
            let result = match topic.count {
                1..=MAX_TOPIC_PARTITIONS if request.validate_only => Ok(()),
                count @ 1..=MAX_TOPIC_PARTITIONS => {
                    self.state.topics.add_partitions(&name(&topic.name), count as u32, self.now)
                }
                _ => Err(TopicError::InvalidPartitions),
            };
            let entry = CreatePartitionsTopicResult::default().with_name(topic.name);
            entry.with_error_code(self.code(&result))
        });
        CreatePartitionsResponse::default().with_results(results.collect())
    }

    /// Handles `DescribeConfigs`. Returns a topic's cleanup and retention settings, and no broker
    /// settings.
    pub(crate) fn describe_configs(
        &mut self,
        request: DescribeConfigsRequest,
    ) -> DescribeConfigsResponse {
        let results = request.resources.into_iter().map(|resource| {
            let values = match resource.resource_type {
                TOPIC_RESOURCE => self.topic_settings(&resource.resource_name),
                _ => Ok(Vec::new()),
            };
            let configs = values.iter().flatten().map(|(setting, value)| {
                let entry = DescribeConfigsResourceResult::default().with_name(text(setting));
                // Source 1 is `DYNAMIC_TOPIC_CONFIG`.
                entry.with_value(Some(text(value))).with_config_source(1)
            });
            DescribeConfigsResult::default()
                .with_configs(configs.collect())
                .with_error_code(self.code(&values))
                .with_resource_type(resource.resource_type)
                .with_resource_name(resource.resource_name)
        });
        DescribeConfigsResponse::default().with_results(results.collect())
    }

    fn topic_settings(&self, topic: &str) -> TopicResult<Vec<(&'static str, String)>> {
        let settings = &self.state.topics.topic(&name(topic))?.settings;
        let cleanup = match settings.cleanup {
            CleanupPolicy { compact: true, delete: true } => "compact,delete",
            CleanupPolicy { compact: true, .. } => "compact",
            _ => "delete",
        };
        Ok(vec![
            ("cleanup.policy", cleanup.into()),
            ("retention.ms", settings.retention.to_string()),
        ])
    }
}
