//! Carries the connections of the instances to the servers of their routes.

use stormglass_instances::interface::InstanceCommand;
use stormglass_kafka_wire::broker::Peer;
use stormglass_services::budget::footprint;
use stormglass_sim::time::Span;

use super::Run;
use super::budget::{HTTP_COPIES, RESOURCE_BYTES};
use crate::network::{Segment, Side};
use crate::outcome::{Ending, POSTGRES_TLS, System};
use crate::routes::{Connection, FIRST_BYTES, Route, recognise};

/// Time after which a silent client is taken to wait for a server that speaks first.
const SILENCE: Span = Span::secs(10);
/// Time in which a client that only prefers TLS connects again without it.
const FALLBACK: Span = Span::secs(2);

impl Run<'_> {
    pub(super) fn on_connected(&mut self, instance: usize, id: u64, address: String) {
        self.budget.charge(RESOURCE_BYTES);
        let mut endpoints = self.job.endpoints().into_iter().enumerate();
        let has_port = |(endpoint, _): &(usize, Route)| {
            address.ends_with(&format!(":{}", self.instances.port(instance, *endpoint)))
        };
        let handed_out = endpoints.find(has_port).map(|(_, route)| route);
        let route = self.job.route_of(&address).or(handed_out);
        let (opened, first_bytes) = (self.now(), Vec::new());
        let connection = Connection {
            instance,
            address,
            opened,
            route: None,
            first_bytes,
            left_for_tls: false,
            fault: None,
        };
        self.connections.insert(id, connection);
        self.states[instance].connections.push(id);
        if let Some(route) = route {
            self.open(id, route);
        }
    }

    fn open(&mut self, id: u64, route: Route) {
        let Connection { instance, ref address, .. } = self.connections[&id];
        match &route {
            Route::Kafka(broker) => {
                let port = |endpoint| self.instances.port(instance, endpoint);
                let ports = (1..=self.job.brokers).map(port).collect();
                self.broker.open(id, *broker, Peer { client: self.client(instance), ports });
                if self.job.only_produces() && !self.has_input_begun {
                    self.begin_input();
                }
            }
            Route::Hub => {}
            Route::Service(system, address) => {
                self.tell(*system, |service| service.open(id, address))
            }
            // The refusal crosses the network, or a client that tries again would stop the clock.
            Route::Unreachable => self.network.send(Side::Instance(instance), id, Some([].into())),
            Route::Unserved(protocol) => self.end_unserved(address.clone(), *protocol),
        }
        self.states[instance].has_connected |= route != Route::Unreachable;
        self.connections.entry(id).and_modify(|connection| connection.route = Some(route));
    }

    /// Whether an instance has connected to Kafka, or a worker of Storm to the others.
    pub(super) fn has_reached_kafka(&self) -> bool {
        let mut routes = self.connections.values().map(|connection| &connection.route);
        routes.any(|route| matches!(route, Some(Route::Kafka(_) | Route::Hub)))
    }

    pub(super) fn end_unserved(&mut self, address: String, protocol: Option<&str>) {
        self.ending
            .get_or_insert(Ending::Unserved { address, protocol: protocol.map(String::from) });
    }

    /// Sends the bytes of an instance, as soon as their route is known.
    pub(super) fn on_wrote(&mut self, id: u64, mut bytes: Vec<u8>) {
        let connection = self.connections.get_mut(&id).expect("it has been opened");
        let side = Side::Instance(connection.instance);
        if connection.route.is_none() {
            connection.first_bytes.append(&mut bytes);
            if connection.first_bytes.len() < FIRST_BYTES {
                return;
            }
            bytes = std::mem::take(&mut connection.first_bytes);
            let route = recognise(&connection.address, &bytes);
            self.open(id, route);
        } else if let Some(Route::Service(System::Http, address)) = &connection.route
            && matches!(recognise(address, &bytes), Route::Unserved(Some("TLS")))
        {
            let address = address.clone();
            self.end_unserved(address, Some("TLS"));
        }
        self.network.send(side, id, Some(bytes.into()));
    }

    /// Ends the run if an address has never shown a protocol, or each client of the database
    /// insists on TLS. After a fault, any client can be silent or leave.
    pub(super) fn check_silent_connections(&mut self) {
        if self.record.faults().next().is_some() {
            return;
        }
        let all = || self.connections.values();
        let of_database = || {
            all().filter(|other| matches!(other.route, Some(Route::Service(System::Database, _))))
        };
        if let Some(first) = of_database().next()
            && self.now().since(first.opened) > FALLBACK
            && of_database().all(|connection| connection.left_for_tls)
        {
            return self.end_unserved(first.address.clone(), Some(POSTGRES_TLS));
        }
        let is_silent = |connection: &&Connection| {
            connection.route.is_none()
                && self.now().since(connection.opened) > SILENCE
                && all().all(|other| other.address != connection.address || other.route.is_none())
        };
        if let Some(Connection { address, first_bytes, .. }) = all().find(is_silent)
            && let Route::Unserved(protocol) = recognise(address, first_bytes)
        {
            self.end_unserved(address.clone(), protocol);
        }
    }

    /// Delivers a network segment. A segment without bytes closes its connection.
    pub(super) fn on_arrival(&mut self, side: Side, Segment { connection: id, bytes }: Segment) {
        match (side, bytes) {
            (Side::Servers, bytes) => self.on_request(id, bytes.as_deref()),
            (Side::Instance(instance), Some(_)) if self.storm.is_abandoned(instance, id) => {}
            (_, Some(bytes)) => {
                self.instances.execute(InstanceCommand::Deliver(id, bytes.to_vec()))
            }
            (_, None) => self.instances.execute(InstanceCommand::Close(id)),
        }
    }

    pub(super) fn on_request(&mut self, id: u64, bytes: Option<&[u8]>) {
        let connection = &self.connections[&id];
        if let Some(bytes) = bytes.filter(|_| connection.route != Some(Route::Hub)) {
            self.digest.pair(self.network.now().0, id);
            self.digest.bytes(bytes);
            self.budget.charge(match connection.route {
                Some(Route::Service(System::Http, _)) => HTTP_COPIES * footprint(bytes),
                Some(Route::Service(System::Embedded, _)) => footprint(bytes),
                _ => bytes.len() as u64,
            });
        }
        if self.budget.check().is_err() {
            return;
        }
        match (&connection.route, bytes) {
            (Some(Route::Kafka(_)), Some(bytes)) => {
                self.broker.receive(id, bytes);
                self.serve();
            }
            (Some(Route::Kafka(_)), None) => self.broker.close(id),
            (Some(Route::Hub), Some(bytes)) => self.serve_hub(connection.instance, id, bytes),
            (Some(Route::Service(system, _)), _) => {
                self.serve_calls(*system, |service| match bytes {
                    Some(bytes) => service.receive(id, bytes),
                    None => service.close(id),
                })
            }
            _ => self.network.send(Side::Servers, id, None),
        }
    }
}
