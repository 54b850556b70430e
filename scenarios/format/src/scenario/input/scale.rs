//! Scales a scenario down. The scenario states real rates and sizes; the run simulates fewer
//! records, each of which costs proportionally more.

use stormglass_cluster::cluster::FlowSettings;
use stormglass_cluster::cluster::buffers::BufferSettings;
use stormglass_sim::time::Span;
use stormglass_sim::units::{Rate, Size};

use super::{InputSettings, InputSource};
use crate::limits::MAX_RECORDS;
use crate::scenario::{Exchange, Scenario};

/// Number of simulated records to aim for when the scale is chosen automatically.
const TARGET_RECORDS: u64 = 10_000;
/// Minimum number of records to aim for per task of the component with the highest parallelism.
const RECORDS_PER_TASK: u64 = 600;
/// Maximum factor by which the target rises, so that records fit into buffers.
const MAX_REFINEMENT: u64 = 10;
/// Number of keys below which a vocabulary is not scaled, so that tasks keep even shares.
const MIN_KEYS: u64 = 2_000;
/// Number of packets into which the whole state is split, if the packet size is chosen
/// automatically.
const PACKETS: u64 = 1_000;

impl Scenario {
    /// Returns the number of real records that one simulated record stands for; at least 1.
    pub fn effective_scale(&self) -> u64 {
        let counts = self.topic_places().map(|place| match place.settings.source {
            InputSource::Words { count, .. } => count,
            _ => 0,
        });
        let (count, choice) = (counts.max().unwrap_or(0), &self.topology);
        if self.scale.is_some() || choice.vertices.is_empty() && count <= MAX_RECORDS {
            return self.scale.unwrap_or(1).max(1);
        }
        let tasks =
            choice.vertices.values().map(|vertex| &vertex.tasks).chain(choice.parallelism.values());
        let widest = tasks.max().map_or(0, |most| u64::from(*most));
        let records = TARGET_RECORDS.max(RECORDS_PER_TASK * widest);
        // Choose the smallest of 1, 2, 5, 10, 20, ... that gives at most twice the target count.
        let scales = (0..18).flat_map(|power| [1, 2, 5].map(|digit| digit * 10_u64.pow(power)));
        let scale_for = |records: u64| scales.clone().find(|scale| count / scale <= 2 * records);
        let [finest, usual] = [records * MAX_REFINEMENT, records].map(scale_for);
        // If network buffers matter, refine the scale until they can be simulated, down to
        // `finest`.
        let fills_buffers =
            self.input.backlog.is_some() || self.buffers().is_some_and(|buffers| buffers.debloat);
        let fitting = fills_buffers.then(|| self.scale_of_buffers()).flatten();
        fitting.or(usual).max(finest).min(usual).unwrap_or(1)
    }

    /// Returns the network buffers, if they limit the channels.
    pub fn buffers(&self) -> Option<BufferSettings> {
        let has_sizes = self.topology.vertices.values().any(|vertex| vertex.record_size.is_some());
        self.flow.buffers.or_else(|| has_sizes.then(BufferSettings::default))
    }

    /// Returns the largest scale at which the network buffers between vertices can still be
    /// simulated at their real size. A simulated channel holds at least two records, and its sender
    /// one more.
    pub fn scale_of_buffers(&self) -> Option<u64> {
        let (buffers, choice) = (self.buffers()?, &self.topology);
        let tasks = |name: &String| {
            let declared = choice.vertices.get(name).map(|vertex| &vertex.tasks);
            choice.parallelism.get(name).or(declared).map_or(1, |tasks| usize::from(*tasks).max(1))
        };
        let rates = self.topic_places().map(|place| place.settings.rate.as_per_second());
        let debloated = rates.fold(0.0, f64::max) * buffers.debloat_target.as_secs_f64();
        // The fewest real records that any channel can hold.
        let mut fewest = f64::INFINITY;
        for (to, vertex) in &choice.vertices {
            let record = vertex.record_size.unwrap_or(buffers.record_size);
            for (from, exchange) in &vertex.inputs {
                let channels = match exchange {
                    Exchange::Forward | Exchange::Rescale => tasks(from).max(tasks(to)),
                    _ => tasks(from) * tasks(to),
                };
                let count = buffers.count(channels / tasks(from), channels / tasks(to));
                fewest = fewest.min(count * buffers.size.0 as f64 / record.0 as f64);
                if buffers.debloat {
                    fewest = fewest.min(debloated / channels as f64);
                }
            }
        }
        fewest.is_finite().then(|| (fewest as u64 / 3).max(1))
    }

    /// Returns the simulated rate of a `topology.vertices` stream with `real` records per second. A
    /// low-rate stream is scaled down less than the input, because each of its records would
    /// otherwise block a task for a long time.
    pub(crate) fn simulated_rate(&self, real: f64) -> f64 {
        let rates = self.topic_places().map(|place| place.settings.rate.as_per_second());
        let scale = self.effective_scale() as f64;
        let highest_rate = rates.fold(0.0, f64::max) / scale;
        (real / scale).clamp(highest_rate / 4.0, highest_rate * 4.0).min(real)
    }

    /// Returns the number of real keys that one simulated key stands for.
    pub(crate) fn key_scale(&self) -> u64 {
        match (&self.input.source, self.state.bytes_per_key) {
            (InputSource::Words { vocabulary, .. }, Some(_)) => {
                (u64::from(*vocabulary) / MIN_KEYS).clamp(1, self.effective_scale())
            }
            _ => 1,
        }
    }

    /// Returns a topic as it is simulated. A file is a sample: all of its records are read.
    pub fn simulated_input(&self, real: &InputSettings) -> InputSettings {
        let (mut input, rate) = (real.clone(), real.rate.as_per_second());
        let scale = match self.topology.vertices.is_empty() {
            true => self.effective_scale(),
            false => (libm::round(rate / self.simulated_rate(rate)) as u64).max(1),
        };
        input.backlog = self.input.backlog;
        input.rate = match real.rate.per.0.checked_mul(scale) {
            Some(per) => Rate { per: Span(per), ..real.rate },
            None => Rate { records: real.rate.records.div_ceil(scale), ..real.rate },
        };
        match &mut input.source {
            InputSource::Words { count, vocabulary, .. } => {
                (*count, *vocabulary) =
                    (count.div_ceil(scale), vocabulary.div_ceil(self.key_scale() as u32))
            }
            InputSource::Rows { count, .. } | InputSource::Generator { limit: Some(count), .. } => {
                *count = count.div_ceil(scale)
            }
            _ => {}
        }
        input
    }

    /// Returns batching and flow control as they are simulated.
    pub fn simulated_flow(&self) -> FlowSettings {
        let (real, scale) = (self.flow, self.effective_scale());
        // With lower limits, tasks would wait for each other instead of catching up.
        let scaled = |records: u32, min: u32| {
            (u64::from(records).div_ceil(scale) as u32).max(min.min(records))
        };
        let gap = match scale {
            1 => Span::ZERO,
            _ => self.simulated_input(&self.input).rate.time_for(self.input.partitions.into()),
        };
        FlowSettings {
            batch: scaled(real.batch, 1),
            credits: scaled(real.credits, 2),
            fetch: scaled(real.fetch, 4),
            poll: real.poll.max(gap.scale(1, 2).min(Span::secs(1))),
            buffers: self.buffers().map(|buffers| BufferSettings {
                record_size: Size(buffers.record_size.0.saturating_mul(scale)),
                ..buffers
            }),
            ..real
        }
    }

    /// Returns the packet size for file transfers, and the send buffer size. Unless the scenario
    /// sets them, both grow with the size of the state.
    pub fn simulated_packets(&self) -> (Size, Size) {
        let (packet, network) = (self.store.packet, &self.network);
        let is_described = !self.topology.vertices.is_empty() || self.effective_scale() > 1;
        if !is_described
            || self.origin.has_key("store.packet")
            || self.origin.has_key("network.send-buffer")
        {
            return (packet, network.send_buffer);
        }
        let links = network.bandwidth.into_iter().chain(network.worker_bandwidth);
        let slowest = links.fold(self.disk.bandwidth.0, |slowest, link| slowest.min(link.0));
        let state: u64 = self.topology.vertices.values().map(|vertex| vertex.state.0).sum();
        // A packet occupies a link for 20 to 100 ms, and queueing at the store must not cause TCP
        // timeouts.
        let limit = (slowest as f64 * network.to_services().tcp_timeout.as_secs_f64() / 8.0) as u64
            / u64::from(self.cluster.workers);
        let packet = (state / PACKETS).clamp(slowest / 50, slowest / 10).min(limit).max(packet.0);
        (Size(packet), network.send_buffer.max(Size(packet.saturating_mul(3))))
    }
}
