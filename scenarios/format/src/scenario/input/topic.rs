//! The place of each topic of a scenario: its medium or its service.

use std::ops::Range;

use stormglass_api::ids::Partition;
use stormglass_connectors::postgres::debezium::service::DebeziumSettings;
use stormglass_connectors::rabbitmq::RabbitMqSettings;
use stormglass_connectors::rabbitmq::model::settings::QueueSettings;
use stormglass_sql_plan::TableDescription;

use crate::scenario::{InputSettings, InputSource, Medium, Scenario};

/// A topic and the system in which its records lie.
#[derive(Clone, Debug)]
pub struct TopicPlace<'a> {
    /// Name in `topics`; `None` for `input`.
    name: Option<&'a str>,
    pub settings: &'a InputSettings,
    pub partitions: Range<u16>,
    /// `None` if the records lie in a named service.
    pub medium: Option<Medium>,
    pub service: Option<&'a str>,
}

impl TopicPlace<'_> {
    pub fn name(&self) -> &str {
        self.name.unwrap_or("input")
    }

    /// Returns the path of one of the topic's keys, such as `topics.prices.medium`.
    pub fn path(&self, key: &str) -> String {
        self.name.map_or(format!("input.{key}"), |name| format!("topics.{name}.{key}"))
    }
}

impl Scenario {
    /// Returns `input` and then the other topics.
    pub fn topic_places(&self) -> impl Iterator<Item = TopicPlace<'_>> {
        let others = self.topics.iter().map(|(name, topic)| (Some(name.as_str()), topic));
        [(None, &self.input)].into_iter().chain(others).scan(0u16, |next, (name, settings)| {
            let inherits = settings.medium.is_none() && settings.service.is_none();
            let InputSettings { medium, service, .. } =
                if inherits { &self.input } else { settings };
            let medium = service.is_none().then(|| medium.unwrap_or(Medium::Topic));
            let partitions = *next..next.saturating_add(settings.partitions);
            *next = partitions.end;
            let place =
                TopicPlace { name, settings, partitions, medium, service: service.as_deref() };
            Some(match self.could_lose_literal_rows(&place) {
                true => TopicPlace { medium: Some(Medium::Spout), service: None, ..place },
                false => place,
            })
        })
    }

    /// Writes the places into the settings of the topics, so that they stay when the upgrades are
    /// removed. Only the place of the record that starts `VALUES` depends on these.
    pub fn keep_topic_places(&mut self) {
        let is_moved = |place: TopicPlace<'_>| {
            self.starts_literal_rows(&place)
                && place.settings.medium.or(self.input.medium) == Some(Medium::Queue)
        };
        if !self.topic_places().any(is_moved) {
            return;
        }
        let places = self.topic_places().map(|it| (it.medium, it.service.map(str::to_string)));
        let places = Vec::from_iter(places);
        let topics = [&mut self.input].into_iter().chain(self.topics.values_mut());
        for (topic, place) in topics.zip(places) {
            (topic.medium, topic.service) = place;
        }
    }

    /// Whether a queue could remove the record that starts the rows of a script's `VALUES`.
    fn could_lose_literal_rows(&self, place: &TopicPlace<'_>) -> bool {
        let service = place.service.and_then(|name| self.cluster.services.get(name));
        let may_remove = service.is_some_and(|service| service.kind == RabbitMqSettings::KIND)
            || place.medium == Some(Medium::Queue)
                && (self.queue != QueueSettings::default()
                    || !self.rescaled_from.is_empty()
                    || self.operations.iter().any(|spec| spec.operation.is_upgrade()));
        may_remove && self.starts_literal_rows(place)
    }

    /// Whether the topic holds only the record that starts the rows of a script's `VALUES`.
    pub fn starts_literal_rows(&self, place: &TopicPlace<'_>) -> bool {
        self.origin.script().is_some_and(|script| script.is_internal_topic(place.name))
    }

    /// Returns the tables of the script that have a topic, each with the topic's settings.
    pub fn script_topics(&self) -> Vec<(&TableDescription, &InputSettings)> {
        let tables = self.origin.script().map_or(Vec::new(), |script| script.topics());
        let topics = tables.into_iter();
        topics.map(|table| (table, self.topics.get(&table.name).unwrap_or(&self.input))).collect()
    }

    /// Returns the topic of a partition.
    ///
    /// # Panics
    /// If no topic has it.
    pub fn place_of(&self, partition: Partition) -> TopicPlace<'_> {
        let place = self.topic_places().find(|place| place.partitions.contains(&partition.0));
        place.expect("each partition belongs to a topic")
    }

    /// Whether the records of a topic are statements for a database, whose changes spouts read.
    pub fn is_captured(&self, place: &TopicPlace<'_>) -> bool {
        let service = place.service.and_then(|name| self.cluster.services.get(name));
        place.medium == Some(Medium::Database)
            || service.is_some_and(|service| service.kind == DebeziumSettings::KIND)
    }

    /// Returns SQL's name for the format of a topic's records, if the settings imply one.
    pub fn format_of(&self, topic: &str) -> Option<&'static str> {
        let place = self.topic_places().find(|place| place.name() == topic)?;
        match place.settings.source {
            _ if self.is_captured(&place) => Some("debezium-json"),
            InputSource::Jsonl { .. } => Some("json"),
            _ => None,
        }
    }

    /// Returns the medium of each topic that has one.
    pub fn media(&self) -> impl Iterator<Item = Medium> {
        self.topic_places().filter_map(|place| place.medium)
    }

    pub fn topic_in(&self, medium: Medium) -> Option<TopicPlace<'_>> {
        self.topic_places().find(|place| place.medium == Some(medium))
    }

    /// Returns the medium that `broker` provides. With acking, it also keeps the offsets of the
    /// topics that lie in no system.
    pub fn broker_medium(&self) -> Medium {
        self.media().find(|medium| medium.is_on_broker()).unwrap_or(Medium::Topic)
    }
}
