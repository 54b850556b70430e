//! Wire settings, and the reasons for rejecting a frame.

use stormglass_derive::Words;

use crate::model::codec::Encode;

stormglass_sim::names! {
    /// A protocol of Thrift.
    WireProtocol, "a protocol of Thrift", "protocols of Thrift":
    /// Small numbers have one byte.
    Compact = "compact",
    /// Numbers have fixed widths.
    Binary = "binary",
}

stormglass_sim::names! {
    /// How frames are compressed.
    Compression, "a compression", "compressions":
    /// Not at all.
    None = "none",
    /// Fast.
    Lz4 = "lz4",
    /// Smaller and slower.
    Zstd = "zstd",
}

stormglass_sim::settings! {
    /// Messages between workers.
    #[derive(Copy, Eq)]
    pub struct WireSettings {
        /// The protocol of Apache Thrift in which workers write messages to each other: "compact"
        /// or "binary". If absent, the size of messages is estimated, and writing them takes no CPU
        /// time.
        pub thrift: Option<WireProtocol> = None,
        /// How they are compressed: "none", "lz4" or "zstd". Needs `thrift`.
        pub compression: Compression = Compression::None,
        /// Whether they are encrypted, with XChaCha20-Poly1305. Needs `thrift`.
        pub encryption: bool = false,
    }
}

/// Why a worker refuses a frame.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Encode, Words)]
pub enum WireFault {
    /// The frame has another version.
    #[text = "of another version"]
    Version,
    /// The end of the frame is missing.
    #[text = "truncated"]
    Truncated,
    /// The checksum or the authentication tag is wrong.
    #[text = "corrupt"]
    Corrupt,
    /// The frame was received before.
    #[text = "replayed"]
    Replayed,
}
