//! The proxy bolt that represents a [hosted](super::hosted) operator in a topology.
//!
//! A hosted operator runs in another process, its *host*, such as a JVM with a Flink operator
//! chain.

use alloc::sync::Arc;
use alloc::vec::Vec;

use smol_str::SmolStr;

use crate::component::hosted::{HOSTED_STATE, HostBinding, HostedEffects, HostedTuple};
use crate::component::{Bolt, BoltContext, Outcome};
use crate::topology::stream::Declarer;
use crate::tuple::Tuple;

/// A bolt that forwards each input to its host, and applies the effects that the host returns.
#[derive(Clone, Debug)]
pub struct HostedBolt {
    /// Direct streams by name, with their fields.
    pub streams: Vec<(SmolStr, &'static [&'static str])>,
    /// Tells the host which operator this bolt represents.
    pub binding: HostBinding,
}

impl Bolt for HostedBolt {
    fn declare(&self, declarer: &mut Declarer) {
        for (name, fields) in &self.streams {
            declarer.direct_stream(name, fields);
        }
        declarer.operator_cells.push(HOSTED_STATE);
        declarer.host = Some(Arc::clone(&self.binding));
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        cx.call_host(Some(tuple)).map(|effects| effects.apply(cx))
    }

    fn on_tick(&mut self, cx: &mut dyn BoltContext) -> Outcome {
        cx.call_host(None).map(|effects| effects.apply(cx))
    }
}

impl HostedEffects {
    fn apply(&self, cx: &mut dyn BoltContext) {
        for HostedTuple { stream, to, values } in &self.emitted {
            cx.emit_direct(*to, stream, values);
        }
        if let Some(state) = &self.state {
            cx.update(&HOSTED_STATE, &mut |cell| *cell = state.clone());
        }
    }
}
