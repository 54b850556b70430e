//! Checks that the inputs of a bolt have the fields and the key that it declares.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::RangeBounds;

use smol_str::SmolStr;
use stormglass_sim::settings::nearest;

use super::{ComponentBuilder, TopologyError};
use crate::time::WATERMARKS;
use crate::topology::stream::{Fields, Requirement, Stream, WRITE_STREAM_PREFIX};
use crate::topology::{Grouping, Input};

impl ComponentBuilder {
    /// Checks the resolved `inputs` of this component against its declarations.
    pub(super) fn check_requirements(
        &self,
        inputs: &[Input],
        components: &[ComponentBuilder],
    ) -> Result<(), TopologyError> {
        let stream = |input: &Input| -> &Stream {
            &components[usize::from(input.from.0)].declared.streams[usize::from(input.stream.0)]
        };
        // The builder appends its internal subscriptions after the user's.
        let is_user_input = |input: &&Input| {
            stream(input).name != WATERMARKS && !stream(input).name.starts_with(WRITE_STREAM_PREFIX)
        };
        let inputs: Vec<&Input> = inputs.iter().take_while(is_user_input).collect();
        if let Some((min, max, expected)) = self.declared.input_count
            && !(min..=max).contains(&inputs.len())
        {
            let plural = if inputs.len() == 1 { "" } else { "s" };
            return Err(self.error(format!(
                "it has {} subscription{plural}, but needs {expected}",
                inputs.len()
            )));
        }
        let fields: Vec<&Fields> = inputs.iter().map(|input| &stream(input).fields).collect();
        if let Some((index, name)) = first_missing(&self.declared.requirements, &fields) {
            // If the inputs would fit in reverse order, the subscriptions are probably swapped.
            let swapped: Vec<&Fields> = fields.iter().rev().copied().collect();
            let names = || fields[index].0.iter().map(SmolStr::as_str);
            let remedy = match nearest(name, names()) {
                _ if first_missing(&self.declared.requirements, &swapped).is_none() => {
                    "swap its subscriptions, because the first one is its first (left) input".into()
                }
                Some(near) => format!("did you mean `{near}`?"),
                None => "use one of them, or emit the field upstream".into(),
            };
            return Err(self.error(format!(
                "it reads field `{name}` of its input from `{}`, which has the fields {}: {remedy}",
                self.inputs[index].from,
                names().collect::<Vec<_>>().join(", ")
            )));
        }
        // An input that is grouped by fields must be grouped by exactly the declared key.
        for key in self.declared.requirements.iter().filter(|requirement| requirement.is_key) {
            for (index, input) in
                inputs.iter().enumerate().filter(|(index, _)| key.inputs.contains(index))
            {
                let Grouping::Fields(positions) = &input.grouping else { continue };
                let name = |position: &u16| fields[index].0[usize::from(*position)].clone();
                let grouped: Vec<SmolStr> = positions.iter().map(name).collect();
                if grouped != key.fields {
                    let (from, key) = (&self.inputs[index].from, format_names(&key.fields));
                    return Err(self.error(format!(
                        "its key is {key}, but its input from `{from}` is grouped by {}: state is \
                         keyed by the grouping fields, so name the same fields in both, in the \
                         same order",
                        format_names(&grouped)
                    )));
                }
            }
        }
        Ok(())
    }
}

/// Returns the first required field that an input lacks, with the index of that input.
fn first_missing<'a>(
    requirements: &'a [Requirement],
    inputs: &[&Fields],
) -> Option<(usize, &'a SmolStr)> {
    inputs.iter().enumerate().find_map(|(index, fields)| {
        let mut required = requirements
            .iter()
            .filter(|requirement| requirement.inputs.contains(&index))
            .flat_map(|requirement| &requirement.fields);
        required.find(|name| fields.index_of(name).is_none()).map(|name| (index, name))
    })
}

/// Formats names as a Rust array: `["shop", "day"]`.
fn format_names(names: &[SmolStr]) -> String {
    let names: Vec<String> = names.iter().map(|name| format!("\"{name}\"")).collect();
    format!("[{}]", names.join(", "))
}
