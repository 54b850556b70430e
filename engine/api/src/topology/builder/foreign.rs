//! Validation and wiring of reads and writes of another component's state.

use alloc::boxed::Box;
use alloc::format;
use alloc::vec::Vec;

use smol_str::SmolStr;

use super::{ComponentBuilder, GroupingSpec, Subscription, TopologyError};
use crate::ids::ComponentId;
use crate::state::foreign::{ForeignRead, StateWriteAdapter};
use crate::topology::ComponentKind;
use crate::topology::stream::write_stream_name;

/// Subscribes each owner of written state to its writers.
pub(super) fn subscribe_to_writes(
    components: &mut [ComponentBuilder],
) -> Result<(), TopologyError> {
    if components.iter().all(|component| component.declared.writes.is_empty()) {
        return Ok(());
    }
    let unwired = components.to_vec();
    for writer in &unwired {
        for (name, fields) in &writer.declared.writes {
            let owner_index = writer.find_owner(name, fields.len(), "writes", &unwired)?;
            let owner = &mut components[owner_index];
            owner.subscribe(
                &writer.name,
                &write_stream_name(name),
                GroupingSpec::Fields(fields.clone()),
            );
            if let ComponentKind::Bolt(bolt) = &unwired[owner_index].kind {
                let (bolt, states) = (bolt.clone(), owner.declared.cells.clone());
                owner.kind = ComponentKind::Bolt(Box::new(StateWriteAdapter { bolt, states }));
            }
        }
    }
    Ok(())
}

impl ComponentBuilder {
    /// Returns the index of the state owner `name`, and checks that it has keyed state with keys of
    /// `key_len` fields. `verb` is "reads" or "writes", for error messages.
    fn find_owner(
        &self,
        name: &SmolStr,
        key_len: usize,
        verb: &str,
        builders: &[ComponentBuilder],
    ) -> Result<usize, TopologyError> {
        let owner_index = self.find(name, &format!("{verb} state of"), builders)?;
        if builders[owner_index].declared.cells.is_empty() {
            return Err(self.error(format!(
                "it {verb} state of `{name}`, which has no keyed state: declare it there with \
                 `.state(..)`"
            )));
        }
        let mut key_lengths =
            builders[owner_index].inputs.iter().filter_map(|input| match &input.grouping {
                GroupingSpec::Fields(fields) => Some(fields.len()),
                _ => None,
            });
        match key_lengths.find(|key| *key != key_len) {
            Some(key) => Err(self.error(format!(
                "it {verb} state of `{name}` with a key of length {key_len}, but its keys have \
                 length {key}"
            ))),
            None => Ok(owner_index),
        }
    }

    /// Resolves this bolt's declared reads of other components' state.
    pub(super) fn foreign_reads(
        &self,
        builders: &[ComponentBuilder],
    ) -> Result<Vec<ForeignRead>, TopologyError> {
        let mut reads = Vec::new();
        for (name, fields) in &self.declared.reads {
            let owner_index = self.find_owner(name, fields.len(), "reads", builders)?;
            // The positions of the key fields in an input's tuples; empty if it lacks one of them.
            let key_positions = |input: &Subscription| -> Vec<u16> {
                let from = builders.iter().find(|other| other.name == input.from);
                let mut streams = from.into_iter().flat_map(|from| &from.declared.streams);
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
            reads.push(ForeignRead {
                component: ComponentId(owner_index as u16),
                name: name.clone(),
                keys,
            });
        }
        Ok(reads)
    }
}
