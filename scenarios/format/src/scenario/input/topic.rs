//! Where each topic of a scenario is stored: in a medium or in a named service.
//!
//! A medium is a built-in kind of storage, such as the broker's topics or local files.

use std::ops::Range;

use stormglass_api::ids::Partition;
use stormglass_connectors::hdfs::name_node::GrowingFileSettings;
use stormglass_connectors::postgres::debezium::service::DebeziumSettings;
use stormglass_connectors::rabbitmq::RabbitMqSettings;
use stormglass_sql_plan::TableDescription;

use crate::scenario::{ActionKind, Harm, Role};
use crate::scenario::{InputSettings, InputSource, Medium, Scenario};

/// A topic and the system that stores its records.
#[derive(Clone, Debug)]
pub struct TopicPlace<'a> {
    /// Name in `topics`; `None` for `input`.
    name: Option<&'a str>,
    /// The keys of the topic.
    pub settings: &'a InputSettings,
    /// The topic's partitions. Partitions are numbered consecutively across all topics.
    pub partitions: Range<u16>,
    /// `None` if a named service stores the records.
    pub medium: Option<Medium>,
    /// The named service that stores the records, if any.
    pub service: Option<&'a str>,
}

impl TopicPlace<'_> {
    /// Returns the name of the topic; the first one is `input`.
    pub fn name(&self) -> &str {
        self.name.unwrap_or("input")
    }

    /// Returns the parts of the path of the topic's table.
    pub fn path_parts(&self) -> Vec<&str> {
        self.name.map_or(vec!["input"], |name| vec!["topics", name])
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

    /// Writes the current medium and service of each topic into its settings, so that they do not
    /// change when the upgrades are removed from the scenario. Only the internal topic of a
    /// `VALUES` clause depends on upgrades.
    pub fn keep_topic_places(&mut self) {
        let is_moved = |place: TopicPlace<'_>| {
            self.starts_literal_rows(&place)
                && self.cluster.kind_of("broker") == RabbitMqSettings::KIND
        };
        if !self.topic_places().any(is_moved) {
            return;
        }
        let places =
            self.topic_places().map(|place| (place.medium, place.service.map(str::to_string)));
        let places = Vec::from_iter(places);
        let topics = [&mut self.input].into_iter().chain(self.topics.values_mut());
        for (topic, place) in topics.zip(places) {
            (topic.medium, topic.service) = place;
        }
    }

    /// Whether a queue could drop the single record that makes a script's `VALUES` clause emit its
    /// rows.
    fn could_lose_literal_rows(&self, place: &TopicPlace<'_>) -> bool {
        let has_queue_settings = || {
            self.cluster.settings_of::<RabbitMqSettings>(Role::Broker).queue != Default::default()
        };
        self.starts_literal_rows(place)
            && self.kind_at(place) == Some(RabbitMqSettings::KIND)
            && (place.service.is_some() || has_queue_settings() || self.is_upgraded())
    }

    /// Whether the job has more than one deployment, by an operation or by `rescaled-from`.
    pub fn is_upgraded(&self) -> bool {
        !self.rescaled_from.is_empty()
            || self.operations.iter().any(|spec| spec.operation.is_upgrade())
    }

    /// Returns the kind of the service that stores a topic, if a service does.
    pub fn kind_at(&self, place: &TopicPlace<'_>) -> Option<&str> {
        let broker = (place.medium == Some(Medium::Topic)).then_some("broker");
        Some(self.cluster.kind_of(place.service.or(broker)?))
    }

    /// Whether this is the internal topic of a `VALUES` clause, whose single record makes the
    /// clause emit its rows.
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

    /// Whether the topic is change data capture input: its records are statements for a database,
    /// and spouts read the resulting changes.
    pub fn is_captured(&self, place: &TopicPlace<'_>) -> bool {
        self.kind_at(place) == Some(DebeziumSettings::KIND)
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

    /// Whether input records are stored in files on the disks of `role`.
    pub fn stores_input_on(&self, role: Role) -> bool {
        match role {
            Role::Worker | Role::Supervisor => self.topic_in(Medium::LocalFiles).is_some(),
            Role::Store => {
                self.topic_in(Medium::StoredFiles).is_some()
                    || self.cluster.kind_of("broker") == GrowingFileSettings::KIND
            }
            _ => false,
        }
    }

    /// Whether a fault on a process of `role` can destroy records permanently. Misdirected writes
    /// and rotten reads can corrupt any file, and only stores have replicas to fall back on.
    pub fn loses_input(&self, fault: ActionKind, role: Role) -> bool {
        let corrupts = matches!(fault, ActionKind::MisdirectedWrites | ActionKind::RottenReads);
        self.stores_input_on(role)
            && (fault.harm() == Harm::LostDisk || corrupts && role != Role::Store)
    }

    /// Returns the first topic that is stored in `medium`.
    pub fn topic_in(&self, medium: Medium) -> Option<TopicPlace<'_>> {
        self.topic_places().find(|place| place.medium == Some(medium))
    }
}
