//! Creates the services of a scenario, and binds the components of its topology to them.
//!
//! A service with the name of a role runs on the machines of that role, and serves the components
//! that name no other.

use stormglass_api::topology::Delivery;
use stormglass_api::topology::stream::TableAccess;
use stormglass_api::topology::{Component, ComponentKind, ServiceBinding, Topology};
use stormglass_cluster::connector::BoundConnector;
use stormglass_cluster::connector::lookup::LookupSetup;
use stormglass_cluster::connector::sink::SinkSetup;
use stormglass_connectors::hdfs::name_node::GrowingFileSettings;
use stormglass_connectors::kafka::{Acks, KafkaSettings};
use stormglass_sim::settings::check_range;
use stormglass_sim::settings::suggest;
use stormglass_sim::units::Text;
use stormglass_topologies::Registry;

use super::source;
use crate::limits::MAX_SERVICE_NODES;
use crate::problem::{Diagnostic, InvalidValue, invalid};
use crate::scenario::ServiceSpec;
use crate::scenario::{Medium, RecoveryMechanism, Role, Scenario, Target};

/// The roles that are services, each with the kinds that it can have.
const ROLE_KINDS: [(Role, &[&str]); 3] = [
    (Role::Broker, &["kafka", "rabbitmq", "hdfs", "debezium"]),
    (Role::SinkSystem, &["kafka", "rabbitmq", "postgres"]),
    (Role::Table, &["cassandra"]),
];

/// Returns the role whose service a component uses if it names none.
fn default_service(scenario: &Scenario, component: &Component) -> Option<Role> {
    let looks_up = component.table == TableAccess::LookUps;
    let upserts = matches!(component.kind, ComponentKind::Sink(Delivery::Idempotent))
        && !scenario.recovery.uses_changelogs();
    let has_table = scenario.cluster.members(Role::Table) > 0;
    match component.kind {
        _ if has_table && (upserts || component.table != TableAccess::None) => Some(Role::Table),
        ComponentKind::Bolt(_)
            if scenario.cluster.kind_of("sink-system") == "postgres" && looks_up =>
        {
            Some(Role::SinkSystem)
        }
        ComponentKind::Spout(_) => {
            let medium = source::place_of(scenario, component).medium?;
            let uses_broker = medium == Medium::Topic || scenario.recovery.uses_acking();
            uses_broker.then_some(Role::Broker)
        }
        ComponentKind::Sink(_) => Some(Role::SinkSystem),
        _ => None,
    }
}

/// Checks the names and sizes of the services.
pub(super) fn check(scenario: &Scenario) -> Result<(), InvalidValue> {
    let cluster = &scenario.cluster;
    if (cluster.writers > 0) != (cluster.kind_of("broker") == GrowingFileSettings::KIND) {
        let message =
            "`cluster.writers` and a `services.broker` of the kind `hdfs` require each other";
        return invalid("cluster.writers", message, "set both, or neither");
    }
    for (name, service) in &cluster.services {
        if let Some((role, kinds)) = ROLE_KINDS.iter().find(|(role, _)| role.name() == name) {
            if !kinds.contains(&service.kind.as_str()) {
                let message = format!("`{name}` cannot be of the kind `{}`", service.kind);
                let help = suggest(&service.kind, kinds.iter().copied(), "its kinds");
                return invalid(format!("services.{name}.kind"), message, help);
            }
            if *role != Role::Table && service.nodes > 1 {
                let message = "there is one sink system, and `cluster.brokers` counts the brokers";
                return invalid(format!("services.{name}.nodes"), message, "remove it");
            }
        } else if service.kind == GrowingFileSettings::KIND {
            let message = "only `broker` can be of the kind `hdfs`";
            return invalid(format!("services.{name}"), message, "rename it");
        } else if Target::parse(name).ok() != Some(Target::Service(name.clone(), None)) {
            let help = "use lowercase letters, digits and `-`, as in `orders-db`; do not end with \
                `-` and a number, and do not use the name of a role";
            let message = format!("`{name}` cannot be the name of a service");
            return invalid(format!("services.{name}"), message, help);
        }
        check_range(&format!("services.{name}.nodes"), service.nodes, 1..)?;
    }
    match scenario.cluster.members(Role::Service) {
        0..=MAX_SERVICE_NODES => Ok(()),
        processes => {
            let help = format!("write at most {MAX_SERVICE_NODES} `nodes` in all");
            invalid("services", format!("{processes} processes are too many"), help)
        }
    }
}

/// Creates the services, and binds the components to them.
pub(super) fn bind(
    scenario: &Scenario,
    registry: &Registry,
    topology: &mut Topology,
) -> Result<(), Diagnostic> {
    let (cluster, origin) = (&scenario.cluster, &scenario.origin);
    let kafka =
        ServiceSpec { kind: KafkaSettings::KIND.into(), nodes: 1, settings: Default::default() };
    let mut specs = Vec::new();
    for (role, _) in ROLE_KINDS {
        let nodes = cluster.members(role) as u16;
        if nodes > 0 {
            specs.push((role.name(), cluster.services.get(role.name()).unwrap_or(&kafka), nodes));
        }
    }
    // Services start in this order, on which the timing of saved cases depends.
    specs.sort_by_key(|(_, spec, _)| match spec.kind.as_str() {
        "postgres" => 0,
        "cassandra" => 1,
        "kafka" => 3,
        _ => 2,
    });
    specs.extend(cluster.named_services().map(|(name, spec)| (name.as_str(), spec, spec.nodes)));
    let mut services = Vec::new();
    for (name, spec, nodes) in specs {
        let Some(kind) = registry.connectors().find(|kind| kind.name == spec.kind) else {
            let message = format!("unknown kind of service `{}`", spec.kind);
            let help = suggest(&spec.kind, registry.connectors().map(|kind| kind.name), "kinds");
            return Err(origin
                .error_at_value(&format!("services.{name}.kind"), message)
                .help(help));
        };
        let connector =
            (kind.read)(&spec.settings.0).map_err(|error| origin.locate_error(error))?;
        connector.check(nodes).map_err(|message| {
            let message = format!("service `{name}`: {message}");
            let error = origin.error_at_key(&format!("services.{name}"), message);
            if name == Role::Broker.name() && nodes > 1 {
                return error.help("set its number of `nodes` with `cluster.brokers`");
            }
            error
        })?;
        let mut service = ServiceBinding::new(name, kind.name, nodes, connector);
        // A job does not wait for a broker that none of its spouts uses.
        let uses_broker = |spout| default_service(scenario, spout) == Some(Role::Broker);
        service.is_fenced &= name != Role::Broker.name() || topology.spouts().any(uses_broker);
        services.push(service);
    }
    let default = |component: &Component| {
        let is_spout = component.is_spout();
        let of_topic = is_spout.then(|| source::place_of(scenario, component).service).flatten();
        of_topic.or_else(|| default_service(scenario, component).map(Role::name))
    };
    topology.bind_services(services, default).map_err(|(component, name)| {
        let message = format!("`{component}` uses the service `{name}`, which does not exist");
        let help = suggest_service(scenario, &name);
        origin.error_at_value(&format!("topology.services.{component}"), message).help(help)
    })?;
    source::bind(scenario, topology).map_err(|wrong| origin.locate_invalid(wrong))?;
    check_components(scenario, topology).map_err(|wrong| origin.locate_invalid(wrong))
}

/// Returns the remedy for the name of a service that does not exist.
pub(super) fn suggest_service(scenario: &Scenario, name: &str) -> String {
    let known = Vec::from_iter(scenario.cluster.named_services().map(|(name, _)| name.as_str()));
    if known.is_empty() {
        return format!("add a table `[services.{name}]` with its `kind`");
    }
    suggest(name, known, "services")
}

/// Checks that each service supports its components, and that each listed service has one.
fn check_components(scenario: &Scenario, topology: &Topology) -> Result<(), InvalidValue> {
    for component in topology.components() {
        let Some(service) = component.service.map(|id| topology.service(id)) else { continue };
        let (name, path) = (&component.name, format!("topology.services.{}", component.name));
        match component.kind {
            ComponentKind::Sink(declared) => {
                let delivery =
                    RecoveryMechanism::engine_config(scenario).effective_delivery(declared);
                let setup = SinkSetup { topology, component, delivery };
                if scenario.topology.upserts.contains(&name.to_string()) && !setup.commits_upserts()
                {
                    let kind = service.kind;
                    let message = format!(
                        "`{name}` is {delivery} and writes to `{kind}`, but only transactional \
                         sinks of `postgres` and `table-format` upsert in transactions"
                    );
                    let help =
                        format!("remove it, or change `topology.sinks.{name}` or its service");
                    return invalid("topology.upserts", message, help);
                }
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
                let message = format!("`{name}` is not a sink and looks up no rows");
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

/// Checks that a service can take the writes of a sink with its delivery guarantee.
fn check_sink(
    scenario: &Scenario,
    service: &ServiceBinding,
    setup: &SinkSetup<'_>,
) -> Result<(), String> {
    if RecoveryMechanism::engine_config(scenario).commit_interval().is_some() {
        if service.settings::<KafkaSettings>().is_some_and(|kafka| kafka.acks != Acks::All) {
            return Err("the transactions of changelogs need `acks = \"all\"`".to_string());
        }
        // As in Kafka Streams, outputs are part of the task's own transaction.
        let is_shared = setup.topology.sinks().all(|sink| sink.service == setup.component.service);
        return match service.kind == KafkaSettings::KIND && is_shared {
            true => Ok(()),
            false => Err(format!(
                "with \"{}\", all sinks must publish to the Kafka service that holds the \
                 changelogs",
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
