//! Requests about the cluster and its topics.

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
use stormglass_connectors::kafka::model::error::{TopicError, TopicResult};
use stormglass_connectors::kafka::model::settings::{CleanupPolicy, TopicSettings};

use crate::events::BrokerEvent;
use crate::fields::{Call, name, text, topic_name};

const NODE: BrokerId = BrokerId(1);
const HOST: &str = "127.0.0.1";
const MAX_PARTITIONS: i32 = 1_000;
const MAX_TOPICS: usize = 1_000;
/// The `resource_type` of a topic.
const TOPIC_RESOURCE: i8 = 2;

impl Call<'_> {
    /// Handles `Metadata`. Creates the topics that a client names, as `auto.create.topics.enable`
    /// does.
    pub(crate) fn metadata(&mut self, request: MetadataRequest) -> MetadataResponse {
        // In version 0 an empty list means all topics.
        let named = request.topics.filter(|topics| self.version > 0 || !topics.is_empty());
        let mut names = match named {
            Some(topics) => {
                Vec::from_iter(topics.iter().flat_map(|topic| &topic.name).map(|topic| name(topic)))
            }
            None => self.state.topics.topic_names().cloned().collect(),
        };
        names.sort();
        names.dedup();
        let mut topics = Vec::new();
        for topic in names {
            if request.allow_auto_topic_creation {
                _ = self.create(&topic, -1, self.state.default_settings.clone());
            }
            let count = self.state.topics.topic(&topic).map(|topic| topic.partitions());
            if count.is_err() {
                self.events.push(BrokerEvent::UnknownTopic { topic: topic.to_string() });
            }
            let partitions = (0..count.unwrap_or(0)).map(|number| {
                MetadataResponsePartition::default()
                    .with_partition_index(number.cast_signed())
                    .with_leader_id(NODE)
                    .with_replica_nodes(vec![NODE])
                    .with_isr_nodes(vec![NODE])
            });
            let unknown = ResponseError::UnknownTopicOrPartition.code();
            topics.push(
                MetadataResponseTopic::default()
                    .with_name(Some(topic_name(&topic)))
                    .with_error_code(count.map_or(unknown, |_| 0))
                    .with_partitions(partitions.collect()),
            );
        }
        let broker = MetadataResponseBroker::default()
            .with_node_id(NODE)
            .with_host(text(HOST))
            .with_port(self.port.into());
        MetadataResponse::default()
            .with_brokers(vec![broker])
            .with_cluster_id(Some(text("stormglass")))
            .with_controller_id(NODE)
            .with_topics(topics)
    }

    pub(crate) fn find_coordinator(
        &mut self,
        _: FindCoordinatorRequest,
    ) -> FindCoordinatorResponse {
        let response = FindCoordinatorResponse::default().with_node_id(NODE);
        response.with_host(text(HOST)).with_port(self.port.into())
    }

    /// Creates a topic. `partitions` is -1 for the default.
    fn create(&mut self, topic: &str, partitions: i32, settings: TopicSettings) -> TopicResult {
        let count = match partitions {
            -1 => self.state.default_partitions,
            1..=MAX_PARTITIONS => partitions.cast_unsigned(),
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
            for config in &topic.configs {
                _ = settings.set(&config.name, config.value.as_deref().unwrap_or_default());
            }
            let assigned = Some(topic.assignments.len() as i32).filter(|count| *count > 0);
            let result = match self.state.topics.topic(&name(&topic.name)) {
                Ok(_) => Err(TopicError::TopicExists),
                Err(_) if request.validate_only => Ok(()),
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
                1..=MAX_PARTITIONS if request.validate_only => Ok(()),
                count @ 1..=MAX_PARTITIONS => {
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
