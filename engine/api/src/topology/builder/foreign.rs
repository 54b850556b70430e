//! Validation and wiring of reads and writes of another component's state.

use alloc::boxed::Box;
use alloc::format;
use alloc::vec::Vec;

use smol_str::SmolStr;
use stormglass_sim::sorted::SortedMap;

use super::{ComponentBuilder, GroupingSpec, Subscription, TopologyError};
use crate::ids::ComponentId;
use crate::state::foreign::{ForeignRead, StateWriteAdapter};
use crate::topology::ComponentKind;
use crate::topology::stream::{Declarer, write_stream_name};

/// Returns copies of all components, in which each owner of written state subscribes to its
/// writers. Empty if no component writes foreign state.
pub(super) fn subscribe_to_writes(
    builders: &[&ComponentBuilder],
    declared: &[Declarer],
) -> Result<Vec<ComponentBuilder>, TopologyError> {
    if declared.iter().all(|declared| declared.writes.is_empty()) {
        return Ok(Vec::new());
    }
    let mut components: Vec<ComponentBuilder> =
        builders.iter().map(|builder| (*builder).clone()).collect();
    for (writer, declarer) in builders.iter().zip(declared) {
        for (owner, fields) in &declarer.writes {
            let at = writer.find_owner(owner, fields.len(), "writes", builders, declared)?;
            let owner = &mut components[at];
            owner.inputs.push(Subscription {
                from: writer.name.clone(),
                stream: write_stream_name(&owner.name),
                grouping: GroupingSpec::Fields(fields.clone()),
                key: Vec::new(),
            });
            if let ComponentKind::Bolt(bolt) = &builders[at].kind {
                let (bolt, states) = (bolt.clone(), declared[at].cells.clone());
                owner.kind = ComponentKind::Bolt(Box::new(StateWriteAdapter { bolt, states }));
            }
        }
    }
    Ok(components)
}

impl ComponentBuilder {
    /// Returns the index of the state owner `name`, and checks that it has keyed state with keys of
    /// `key_len` fields. `verb` is "reads" or "writes", for error messages.
    fn find_owner(
        &self,
        name: &SmolStr,
        key_len: usize,
        verb: &str,
        builders: &[&ComponentBuilder],
        declared: &[Declarer],
    ) -> Result<usize, TopologyError> {
        let Some(at) = builders.iter().position(|other| other.name == *name) else {
            let names: Vec<&str> = builders.iter().map(|other| other.name.as_str()).collect();
            return Err(self.error(format!(
                "it {verb} state of `{name}`, which does not exist; the components are {}",
                names.join(", ")
            )));
        };
        if declared[at].cells.is_empty() {
            return Err(self.error(format!(
                "it {verb} state of `{name}`, which has no keyed state: declare it there with \
                 `.state(..)`"
            )));
        }
        let mut key_lengths =
            builders[at].inputs.iter().filter_map(|input| match &input.grouping {
                GroupingSpec::Fields(fields) => Some(fields.len()),
                _ => None,
            });
        match key_lengths.find(|key| *key != key_len) {
            Some(key) => Err(self.error(format!(
                "it {verb} state of `{name}` by {key_len} fields, but the keys there have {key}"
            ))),
            None => Ok(at),
        }
    }

    /// Resolves this bolt's declared reads of other components' state.
    pub(super) fn foreign_reads(
        &self,
        builders: &[&ComponentBuilder],
        ids: &SortedMap<&str, ComponentId>,
        declared: &[Declarer],
        own: &Declarer,
    ) -> Result<Vec<ForeignRead>, TopologyError> {
        let mut reads = Vec::new();
        for (name, fields) in &own.reads {
            let at = self.find_owner(name, fields.len(), "reads", builders, declared)?;
            let key_positions = |input: &Subscription| -> Vec<u16> {
                let from = ids.get(&input.from.as_str()).map(|id| &declared[usize::from(id.0)]);
                let mut streams = from.into_iter().flat_map(|from| &from.streams);
                let stream = streams.find(|stream| stream.name == input.stream);
                let position = |name: &SmolStr| Some(stream?.fields.index_of(name)? as u16);
                fields.iter().map(position).collect::<Option<_>>().unwrap_or_default()
            };
            let keys: Vec<Vec<u16>> = self.inputs.iter().map(key_positions).collect();
            if keys.iter().all(Vec::is_empty) {
                return Err(self.error(format!(
                    "it reads state of `{name}` by {}, but none of its inputs has these fields",
                    fields.join(", ")
                )));
            }
            reads.push(ForeignRead { component: ComponentId(at as u16), name: name.clone(), keys });
        }
        Ok(reads)
    }
}
