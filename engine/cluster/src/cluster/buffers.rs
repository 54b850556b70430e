//! Settings of Flink-style network buffers, which limit the bytes in flight on a channel.

use stormglass_api::topology::Component;
use stormglass_sim::settings::settings;
use stormglass_sim::time::Span;
use stormglass_sim::units::Size;

/// Network buffers as in Flink. Each end of a channel has exclusive buffers and a share of the
/// floating ones.
#[settings]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BufferSettings {
    /// Size of a buffer.
    #[setting(default = Size(32 << 10), range = Size(1)..=Size(1 << 30))]
    pub size: Size,
    /// Number of buffers at each end of a channel.
    #[setting(default = 2)]
    pub per_channel: u16,
    /// Number of buffers that the channels of one input or output of a task share.
    #[setting(default = 8)]
    pub floating: u16,
    /// Mean size of a serialized record, unless its vertex has a `record-size`.
    #[setting(default = Size(100), range = Size(1)..=Size(1 << 30))]
    pub record_size: Size,
    /// Whether buffers shrink, to no less than 256B, until a channel holds only the records that
    /// its receiver consumes within `debloat-target`.
    #[setting(default = false)]
    pub debloat: bool,
    /// Target time for consuming the records in debloated buffers.
    #[setting(default = Span::secs(1))]
    pub debloat_target: Span,
}

impl BufferSettings {
    /// Returns the mean number of buffers of a channel, if its sender has `outputs` such channels
    /// and its receiver `inputs`.
    pub fn count(&self, outputs: usize, inputs: usize) -> f64 {
        let at_end = |channels: usize| {
            f64::from(self.per_channel) + f64::from(self.floating) / channels.max(1) as f64
        };
        at_end(outputs).max(1.0) + at_end(inputs)
    }

    /// Returns the bytes of a tuple for `receiver`; at least 1.
    pub fn tuple_bytes(&self, receiver: &Component) -> u64 {
        receiver.tuple_size.unwrap_or(self.record_size).0.max(1)
    }
}
