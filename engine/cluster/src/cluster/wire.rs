//! Settings of the wire format between workers, and the reasons for rejecting a frame.

use stormglass_api::codec::Encode;
use stormglass_derive::IsFact;
use stormglass_sim::settings::settings;
use stormglass_sim::units::Names;

/// An Apache Thrift protocol.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a Thrift protocol", plural = "Thrift protocols")]
pub enum WireProtocol {
    /// Thrift's compact protocol: small numbers take one byte.
    Compact,
    /// Thrift's binary protocol: numbers have fixed widths.
    Binary,
}

/// Compression of frames.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a compression", plural = "compressions")]
pub enum Compression {
    /// No compression.
    None,
    /// LZ4, which is fast.
    Lz4,
    /// Zstandard, which compresses better than LZ4 but is slower.
    Zstd,
}

/// Messages between workers.
#[settings]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WireSettings {
    /// The Apache Thrift protocol for messages between workers: "compact" or "binary". If absent,
    /// message sizes are estimated, and serialization takes no CPU time.
    #[setting(default)]
    pub thrift: Option<WireProtocol>,
    /// Compression of messages: "none", "lz4" or "zstd". Needs `thrift`.
    #[setting(default = Compression::None)]
    pub compression: Compression,
    /// Whether messages are encrypted with XChaCha20-Poly1305. Needs `thrift`.
    #[setting(default = false)]
    pub encryption: bool,
}

/// Reason why a worker refuses a frame.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Encode, Names, IsFact)]
#[form = "wire-fault"]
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
