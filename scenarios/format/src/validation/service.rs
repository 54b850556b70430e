//! Creates the services of a scenario, and binds the components of its topology to them.
//!
//! A *default service* is configured by keys outside of `services`. It has the name and the
//! machines of a role.

use std::sync::Arc;

use stormglass_api::topology::stream::TableAccess;
use stormglass_api::topology::{Component, ComponentKind, ServiceBinding, Topology};
use stormglass_cluster::connector::lookup::LookupSetup;
use stormglass_cluster::connector::sink::SinkSetup;
use stormglass_cluster::connector::{BoundConnector, Connector};
use stormglass_connectors::kafka::KafkaSettings;
use stormglass_connectors::postgres::debezium::service::DebeziumSettings;
use stormglass_connectors::postgres::server::PostgresSettings;
use stormglass_connectors::rabbitmq::RabbitMqSettings;
use stormglass_sim::settings::check_range;
use stormglass_sim::settings::suggest;
use stormglass_sim::units::Text;
use stormglass_topologies::Registry;

use super::{source, table};
use crate::problem::{Diagnostic, InvalidValue, invalid};
use crate::scenario::{Medium, RecoveryMechanism, Role, Scenario, Target};

const MAX_PROCESSES: u32 = 1_000;

/// A default service: its role, its kind and its settings.
type DefaultService = (Role, &'static str, Arc<dyn Connector>);

fn default_services(scenario: &Scenario) -> Vec<DefaultService> {
    let mut services: Vec<DefaultService> = Vec::new();
    if scenario.sink.database {
        let settings = PostgresSettings { write_time: scenario.sink.service };
        services.push((Role::Receiver, "postgres", Arc::new(settings)));
    }
    if scenario.cluster.table_nodes > 0 {
        services.push((Role::Table, "cassandra", Arc::new(scenario.table)));
    }
    let rabbitmq =
        |queue, remove_duplicates| Arc::new(RabbitMqSettings { queue, remove_duplicates });
    match scenario.broker_medium() {
        Medium::Queue => {
            services.push((Role::Broker, RabbitMqSettings::KIND, rabbitmq(scenario.queue, false)))
        }
        Medium::GrowingFiles => services.push((Role::Broker, "hdfs", Arc::new(scenario.files))),
        Medium::Database => {
            let database = Arc::new(scenario.database.clone());
            services.push((Role::Broker, DebeziumSettings::KIND, database));
        }
        _ => {}
    }
    if let Some(output) = scenario.sink.queue {
        let broker = rabbitmq(Default::default(), output.remove_duplicates);
        services.push((Role::Receiver, RabbitMqSettings::KIND, broker));
    }
    for role in [Role::Broker, Role::Receiver] {
        if services.iter().all(|(other, ..)| *other != role) {
            services.push((role, KafkaSettings::KIND, Arc::new(KafkaSettings::default())));
        }
    }
    services
}

fn default_service(scenario: &Scenario, component: &Component) -> Option<Role> {
    let looks_up = component.table == TableAccess::LookUps;
    match component.kind {
        _ if table::is_default_of(scenario, component) => Some(Role::Table),
        ComponentKind::Bolt(_) if scenario.sink.database && looks_up => Some(Role::Receiver),
        ComponentKind::Spout(_) => {
            let medium = source::place_of(scenario, component).medium?;
            let uses_broker = medium.is_on_broker() || scenario.recovery.uses_acking();
            uses_broker.then_some(Role::Broker)
        }
        ComponentKind::Sink(_) => Some(Role::Receiver),
        _ => None,
    }
}

/// Checks the names and sizes of the services.
pub(super) fn check(scenario: &Scenario) -> Result<(), InvalidValue> {
    for (name, service) in &scenario.cluster.services {
        if Target::parse(name).ok() != Some(Target::Service(name.clone(), None)) {
            let help = "use lowercase letters, digits and `-`, as in `orders-db`; do not end with \
                `-` and a number, and do not use the name of a role";
            let message = format!("`{name}` cannot be the name of a service");
            return invalid(format!("services.{name}"), message, help);
        }
        check_range(&format!("services.{name}.nodes"), service.nodes, 1..)?;
    }
    match scenario.cluster.members(Role::Service) {
        0..=MAX_PROCESSES => Ok(()),
        processes => {
            let help = format!("write at most {MAX_PROCESSES} `nodes` in all");
            invalid("services", format!("{processes} processes are too many"), help)
        }
    }
}

/// Creates the default services and the named ones, and binds the components to them.
pub(super) fn bind(
    scenario: &Scenario,
    registry: &Registry,
    topology: &mut Topology,
) -> Result<(), Diagnostic> {
    let (cluster, origin) = (&scenario.cluster, &scenario.origin);
    let mut services = Vec::new();
    for (role, kind, connector) in default_services(scenario) {
        let nodes = cluster.members(role) as u16;
        let mut service = ServiceBinding::new(role.name(), kind, nodes, connector);
        // A job does not wait for a broker that none of its spouts uses.
        let uses_broker = |spout| default_service(scenario, spout) == Some(Role::Broker);
        service.is_fenced &= role != Role::Broker || topology.spouts().any(uses_broker);
        services.push(service);
    }
    for (name, spec) in &cluster.services {
        let Some(kind) = registry.connectors().find(|kind| kind.name == spec.kind) else {
            let message = format!("unknown kind of service `{}`", spec.kind);
            let help = suggest(&spec.kind, registry.connectors().map(|kind| kind.name), "kinds");
            return Err(origin
                .error_at_value(&format!("services.{name}.kind"), message)
                .help(help));
        };
        let connector =
            (kind.read)(&spec.settings.0).map_err(|error| origin.locate_error(error))?;
        connector.check(spec.nodes).map_err(|message| {
            origin.error_at_key(&format!("services.{name}"), format!("service `{name}`: {message}"))
        })?;
        services.push(ServiceBinding::new(name, kind.name, spec.nodes, connector));
    }
    let default = |component: &Component| {
        let is_spout = matches!(component.kind, ComponentKind::Spout(_));
        let of_topic = is_spout.then(|| source::place_of(scenario, component).service).flatten();
        of_topic.or_else(|| default_service(scenario, component).map(Role::name))
    };
    topology.bind_services(services, default).map_err(|(component, name)| {
        let message = format!("`{component}` uses the service `{name}`, which does not exist");
        let help = match cluster.services.is_empty() {
            true => format!("add a table `[services.{name}]` with its `kind`"),
            false => suggest(&name, cluster.services.keys().map(String::as_str), "services"),
        };
        origin.error_at_value(&format!("topology.services.{component}"), message).help(help)
    })?;
    source::bind(scenario, topology).map_err(|wrong| origin.locate_invalid(wrong))?;
    check_components(scenario, topology).map_err(|wrong| origin.locate_invalid(wrong))
}

/// Checks that each service supports its components, and that each named service has one.
fn check_components(scenario: &Scenario, topology: &Topology) -> Result<(), InvalidValue> {
    for component in topology.components() {
        let Some(service) = component.service.map(|id| topology.service(id)) else { continue };
        let (name, path) = (&component.name, format!("topology.services.{}", component.name));
        match component.kind {
            ComponentKind::Sink(declared) => {
                let delivery =
                    RecoveryMechanism::engine_config(scenario).effective_delivery(declared);
                let setup = SinkSetup { topology, component, delivery };
                if let Err(reason) = check_sink(scenario, service, &setup) {
                    let message = format!("`{name}` cannot write to `{}`: {reason}", service.name);
                    let help = if delivery == declared {
                        format!("choose another service, or change `topology.sinks.{name}`")
                    } else {
                        format!("this `recovery` makes {declared} sinks {delivery}: choose another")
                    };
                    return invalid(path, message, help);
                }
            }
            ComponentKind::Bolt(_) if component.table == TableAccess::None => {
                let message = format!("`{name}` is no sink and looks up no rows");
                return invalid(path, message, "remove it");
            }
            ComponentKind::Bolt(_) => {
                let setup = LookupSetup { topology, component };
                if let Err(reason) = service.connector().lookup(&setup) {
                    let service = &service.name;
                    let message = format!("`{name}` cannot look up rows in `{service}`: {reason}");
                    return invalid(path, message, "choose another service");
                }
            }
            ComponentKind::Spout(_) => {}
        }
    }
    let is_unused = |name: &&String| {
        let service = topology.find_service(name);
        topology.components().iter().all(|component| component.service != service)
    };
    match scenario.cluster.services.keys().find(is_unused) {
        None => Ok(()),
        Some(name) => {
            let help = format!("remove it, or set `topology.services.COMPONENT = \"{name}\"`");
            invalid(format!("services.{name}"), format!("no component uses `{name}`"), help)
        }
    }
}

fn check_sink(
    scenario: &Scenario,
    service: &ServiceBinding,
    setup: &SinkSetup<'_>,
) -> Result<(), String> {
    if RecoveryMechanism::engine_config(scenario).commit_interval().is_some() {
        // As in Kafka Streams, outputs are part of the task's own transaction.
        let is_shared = setup.topology.sinks().all(|sink| sink.service == setup.component.service);
        return match service.kind == KafkaSettings::KIND && is_shared {
            true => Ok(()),
            false => Err(format!(
                "with \"{}\", all sinks publish to the one Kafka that has the changelogs",
                scenario.recovery.name()
            )),
        };
    }
    let mut writer = service.connector().sink(setup)?;
    match setup.delivery.is_transactional() && writer.committer().is_none() {
        true => Err("the sink is transactional, and its writer has no committer".to_string()),
        false => Ok(()),
    }
}
