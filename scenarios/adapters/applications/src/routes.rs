//! Decides which server a connection of the application leads to.
//!
//! An address that Stormglass has handed out, or that the user has declared, leads to its server.
//! Only a JVM can reach any other address, and then the first bytes of the client name the
//! protocol.

use stormglass_services::embedded;
use stormglass_sim::time::Instant;

use crate::job::ApplicationJob;
use crate::outcome::System;

/// Number of bytes from which a protocol can be recognised.
pub(crate) const FIRST_BYTES: usize = 8;
/// The address of the hub, through which the workers of Storm reach each other.
const HUB: &str = "stormglass-hub:6700";

/// The usual ports of protocols, and whether their servers speak first.
const PORTS: [(&str, &str, bool); 13] = [
    ("25", "SMTP", true),
    ("587", "SMTP", true),
    ("1433", "SQL Server", false),
    ("1521", "Oracle", false),
    ("1883", "MQTT", false),
    ("2181", "ZooKeeper", false),
    ("3306", "MySQL", true),
    ("4222", "NATS", true),
    ("5672", "AMQP", false),
    ("6379", "Redis", false),
    ("9042", "Cassandra", false),
    ("11211", "Memcached", false),
    ("27017", "MongoDB", false),
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    /// The broker with this index; else the bootstrap address, which also has the schema registry.
    Kafka(Option<usize>),
    Hub,
    /// The database or the stubs, and the address by which the user knows it.
    Service(System, String),
    Unreachable,
    /// No server, and the probable protocol.
    Unserved(Option<&'static str>),
}

#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) instance: usize,
    /// The address that the instance has asked for.
    pub(crate) address: String,
    pub(crate) opened: Instant,
    /// `None` until the client has sent enough to show its protocol.
    pub(crate) route: Option<Route>,
    /// The bytes that wait for a route.
    pub(crate) first_bytes: Vec<u8>,
    /// Whether the client has left the database after that has declined TLS.
    pub(crate) left_for_tls: bool,
    /// The fault that is injected in place of the next answer, or just before it.
    pub(crate) fault: Option<usize>,
}

impl ApplicationJob {
    /// Returns the routes of the addresses that are handed out, by the number of their endpoint.
    pub(crate) fn endpoints(&self) -> Vec<Route> {
        let brokers = (0..self.brokers).map(|broker| Route::Kafka(Some(broker)));
        let mut routes = Vec::from_iter([Route::Kafka(None)].into_iter().chain(brokers));
        routes.push(Route::Service(System::Database, "the address of the database".into()));
        let stubs = self.services.stubs.iter();
        routes.extend(stubs.map(|stub| Route::Service(System::Http, stub.address.clone())));
        routes
    }

    /// Returns the route of an address that was not handed out, if it needs no bytes.
    pub(crate) fn route_of(&self, address: &str) -> Option<Route> {
        let is_it = |declared: &String| {
            let normal = |address: &str| address.to_lowercase().replace("127.0.0.1", "localhost");
            normal(declared) == normal(address)
        };
        if address == HUB {
            Some(Route::Hub)
        } else if address == embedded::ADDRESS {
            Some(Route::Service(System::Embedded, address.into()))
        } else if self.services.unreachable.iter().any(is_it) {
            Some(Route::Unreachable)
        } else if let Some(stub) = self.services.stubs.iter().find(|stub| is_it(&stub.address)) {
            Some(Route::Service(System::Http, stub.address.clone()))
        } else {
            let (name, _) = by_port(address).filter(|(_, speaks_first)| *speaks_first)?;
            Some(Route::Unserved(Some(name)))
        }
    }
}

fn by_port(address: &str) -> Option<(&'static str, bool)> {
    let (_, port) = address.rsplit_once(':')?;
    PORTS.iter().find(|(known, ..)| *known == port).map(|(_, name, first)| (*name, *first))
}

/// Returns the route for the first bytes that a client has sent to an address.
pub(crate) fn recognise(address: &str, bytes: &[u8]) -> Route {
    let line =
        String::from_utf8_lossy(bytes.split(|byte| *byte == b'\r').next().unwrap_or_default());
    let protocol = match *bytes {
        // The startup message of version 3, or a request for encryption or a cancellation.
        [0, 0, _, _, 0, 3, 0, 0, b'a'..=b'z', ..] | [0, 0, 0, 8 | 16, 4, 210, 22, 46..=48, ..] => {
            return Route::Service(System::Database, address.into());
        }
        // A client of Kafka begins with `ApiVersions`, or an old one with `Metadata`.
        [0, _, _, _, 0, 18 | 3, 0, _, ..] => return Route::Kafka(None),
        [0x16, 3, ..] => Some("TLS"),
        _ if line.starts_with("PRI * HTTP/2") => Some("HTTP/2"),
        _ if line.contains(" HTTP/1") => {
            if line.contains("/subjects") || line.contains("/schemas/") {
                return Route::Kafka(None);
            }
            Some("HTTP")
        }
        [b'*', b'0'..=b'9', ..] => Some("Redis"),
        [0, 0, 0, 44 | 45, 0, 0, 0, 0, ..] => Some("ZooKeeper"),
        _ => by_port(address).map(|(name, _)| name),
    };
    Route::Unserved(protocol)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_bytes_or_else_the_port_name_the_protocol() {
        let database = Route::Service(System::Database, "a:27017".into());
        let cases: [(&[u8], Route); 7] = [
            (b"\0\0\0\x2a\0\x12\0\x04\0\0\0\x01", Route::Kafka(None)),
            (b"\0\0\0\x13\0\x03\0\0\0\0\0\x01", Route::Kafka(None)),
            (b"GET /schemas/ids/1 HTTP/1.1\r\n", Route::Kafka(None)),
            (b"\0\0\0\x08\x04\xd2\x16\x2f", database.clone()),
            (b"\0\0\0\x13\0\x03\0\0user\0", database),
            (b"POST /charge HTTP/1.1\r\nReferer: /subjects", Route::Unserved(Some("HTTP"))),
            (b"\x2a\x01\0\0\x01\0\0\0", Route::Unserved(Some("MongoDB"))),
        ];
        for (bytes, route) in cases {
            assert_eq!(recognise("a:27017", bytes), route, "{}", bytes.escape_ascii());
        }
    }
}
