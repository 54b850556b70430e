//! JSON lines: one observation per line, by the schema that `schema --observations` prints.

use serde_json::Value;
use stormglass_cluster::observation::Observation;
use stormglass_sim::watch::Stamp;

use crate::text::facts;
use crate::text::words::Names;

pub fn line(stamp: &Stamp, observation: &Observation, names: &Names<'_>) -> String {
    Value::Object(facts::to_object(stamp, observation, names)).to_string() + "\n"
}
