//! Faults of links, NICs, connections and messages.
//!
//! This is one part of the action table. The parent module, `table`, explains the syntax of an
//! entry, and how each macro passes its entries on.

macro_rules! network {
    ($macro:ident $($before:tt)*) => {table::disks::disks! { $macro
        $($before)*
        /// A machine is disconnected from all others.
        Isolate = "isolate" on Links as Delay {
            /// A process on the machine.
            who;
            /// Duration.
            duration "for": ActionDuration,
            /// Direction of the affected traffic: "out", "in" or "both".
            ways "ways": Plain<Ways> = Ways::Both,
        } says "{ways} for {duration}",
        /// The link between two machines is cut.
        Cut = "cut" on Link as Delay {
            /// The sending end.
            from;
            /// The receiving end.
            to "to": LinkEnd,
            /// Duration.
            duration "for": ActionDuration,
            /// Whether the other direction is cut, too.
            symmetric "symmetric": Symmetric = true,
        } says " link to {to}{symmetric} for {duration}",
        /// The network is partitioned.
        Partition = "partition" on Group as Delay {
            /// The process that is isolated, in the minority, in the first half, or the bridge. If
            /// absent, any.
            who else among.anyone();
            /// Shape of the partition. "isolate": one machine from all others; "minority";
            /// "halves"; "one-way": the second half receives nothing from the first; "bridge": two
            /// halves that are both connected to one machine; "majorities-ring": each machine is
            /// connected to a different majority.
            shape "shape": Plain<Shape>,
            /// Machines that are partitioned: "coordinators", "workers", "stores" or "all".
            among "among": Plain<Among> = Among::All,
            /// Duration.
            duration "for": ActionDuration,
            /// Number that selects how the other machines are distributed. If absent, any.
            deal "deal": Each<u32> = Between::ANY,
        } says "{shape}{among} for {duration}",
        /// The link from one machine to another has more latency; the other direction is not
        /// affected.
        SlowLink = "slow-link" on Link as Delay {
            /// The sending end.
            from;
            /// The receiving end.
            to "to": LinkEnd,
            /// Additional latency.
            extra "extra": Each<Span>,
            /// Duration.
            duration "for": ActionDuration,
        } says " to {to} by {extra} for {duration}",
        /// Traffic is held back for a while, then delivered in order.
        Clog = "clog" on Links as Delay {
            /// A process on the machine.
            who;
            /// Only the link to the machine of this process. If absent, all links.
            to "to": Maybe<LinkEnd>,
            /// Direction of the affected traffic: "out", "in" or "both".
            ways "ways": Plain<Ways> = Ways::Both,
            /// Duration.
            duration "for": ActionDuration,
        } says "{to}{ways} for {duration}",
        /// Links have less bandwidth; packets queue.
        ThrottleLink = "throttle-link" on Links as Delay {
            /// A process on the machine.
            who;
            /// Only the link to the machine of this process. If absent, all links.
            to "to": Maybe<LinkEnd>,
            /// Direction of the affected traffic: "out", "in" or "both".
            ways "ways": Plain<Ways> = Ways::Both,
            /// Bandwidth of each link.
            speed "speed": Each<Bandwidth>,
            /// Duration.
            duration "for": ActionDuration,
        } says "{to}{ways}, at most {speed} for {duration}",
        /// A machine's NIC has less bandwidth in each direction.
        ThrottleNic = "throttle-nic" on Links as Delay {
            /// A process on the machine.
            who;
            /// Bandwidth.
            speed "speed": Each<Bandwidth>,
            /// Duration.
            duration "for": ActionDuration,
        } says " to {speed} for {duration}",
        /// Packets are lost. Connections resend them; lost datagrams are not resent.
        LosePackets = "lose-packets" on Links as Delay {
            /// A process on the machine.
            who;
            /// Only the link to the machine of this process. If absent, all links.
            to "to": Maybe<LinkEnd>,
            /// Direction of the affected traffic: "out", "in" or "both".
            ways "ways": Plain<Ways> = Ways::Both,
            /// Share of packets that are affected.
            share "share": Each<Share>,
            /// Number of consecutive packets that are lost together.
            run "run": Each<u32> = Between::just(1),
            /// Duration.
            duration "for": ActionDuration,
        } says "{to}{ways}, {share} for {duration}",
        /// Datagrams arrive twice.
        DuplicatePackets = "duplicate-packets" on Links as Delay {
            /// A process on the machine.
            who;
            /// Only the link to the machine of this process. If absent, all links.
            to "to": Maybe<LinkEnd>,
            /// Direction of the affected traffic: "out", "in" or "both".
            ways "ways": Plain<Ways> = Ways::Both,
            /// Share of packets that are affected.
            share "share": Each<Share>,
            /// Maximum delay of the copy.
            late "late": Each<Span> = Between::just(Span::ZERO),
            /// Duration.
            duration "for": ActionDuration,
        } says "{to}{ways}, {share} for {duration}",
        /// Datagrams are delayed, so that others overtake them.
        ReorderPackets = "reorder-packets" on Links as Delay {
            /// A process on the machine.
            who;
            /// Only the link to the machine of this process. If absent, all links.
            to "to": Maybe<LinkEnd>,
            /// Direction of the affected traffic: "out", "in" or "both".
            ways "ways": Plain<Ways> = Ways::Both,
            /// Share of packets that are affected.
            share "share": Each<Share>,
            /// Maximum delay.
            late "late": Each<Span>,
            /// Duration.
            duration "for": ActionDuration,
        } says "{to}{ways}, {share} delayed up to {late}, for {duration}",
        /// One bit of each affected packet flips. Checksums detect it, and the packet counts as
        /// lost.
        CorruptPackets = "corrupt-packets" on Links as Delay {
            /// A process on the machine.
            who;
            /// Only the link to the machine of this process. If absent, all links.
            to "to": Maybe<LinkEnd>,
            /// Direction of the affected traffic: "out", "in" or "both".
            ways "ways": Plain<Ways> = Ways::Both,
            /// Share of packets that are affected.
            share "share": Each<Share>,
            /// Duration.
            duration "for": ActionDuration,
        } says "{to}{ways}, {share} for {duration}",
        /// Some packets take much longer than others.
        HeavyTail = "heavy-tail" on Links as Delay {
            /// A process on the machine.
            who;
            /// Only the link to the machine of this process. If absent, all links.
            to "to": Maybe<LinkEnd>,
            /// Direction of the affected traffic: "out", "in" or "both".
            ways "ways": Plain<Ways> = Ways::Both,
            /// Share of packets that are affected.
            share "share": Each<Share>,
            /// Minimum additional latency. Half of the affected packets get at least twice this
            /// latency, a quarter at least four times, and so on.
            extra "extra": Each<Span>,
            /// Maximum additional latency.
            most "most": Each<Span>,
            /// Duration.
            duration "for": ActionDuration,
        } says "{to}{ways}, {share} of packets delayed {extra} to {most}, for {duration}",
        /// Connections break although both processes are alive.
        BreakConnections = "break-connections" on Links as Delay {
            /// A process. With "half-open", the one that forgets its connections.
            who;
            /// Only connections with this process. If absent, all connections.
            to "to": Maybe<LinkEnd>,
            /// Kind of break. "reset": both ends are notified; "half-open": only `who` is notified;
            /// "silent": neither end is notified.
            how "how": Plain<Break>,
        } says "{to}{how}",
        /// One message is lost. A connection resends it.
        DropMessage = "drop-message" on Message as Delay {
            /// The sender.
            from;
            /// The receiver.
            to "to": LinkEnd,
            /// Position of the affected message, counted from the injection: 1 is the next message.
            nth "nth": Each<u32> = Between::just(1),
        } says " #{nth} to {to}",
        /// One message is delayed.
        DelayMessage = "delay-message" on Message as Delay {
            /// The sender.
            from;
            /// The receiver.
            to "to": LinkEnd,
            /// Position of the affected message, counted from the injection: 1 is the next message.
            nth "nth": Each<u32> = Between::just(1),
            /// Additional latency.
            by "by": Each<Span>,
        } says " #{nth} to {to} by {by}",
        /// One datagram arrives twice.
        DuplicateMessage = "duplicate-message" on Message as Delay {
            /// The sender.
            from;
            /// The receiver.
            to "to": LinkEnd,
            /// Position of the affected message, counted from the injection: 1 is the next message.
            nth "nth": Each<u32> = Between::just(1),
        } says " #{nth} to {to}",
        /// One datagram arrives a second time, much later, even if its sender has died.
        ReplayMessage = "replay-message" on Message as Delay {
            /// The sender.
            from;
            /// The receiver.
            to "to": LinkEnd,
            /// Position of the affected message, counted from the injection: 1 is the next message.
            nth "nth": Each<u32> = Between::just(1),
            /// Delay of the second arrival.
            after "after": Each<Span>,
        } says " #{nth} to {to} after {after}",
        /// One bit of a message flips. A checksum detects it.
        CorruptMessage = "corrupt-message" on Message as Delay {
            /// The sender.
            from;
            /// The receiver.
            to "to": LinkEnd,
            /// Position of the affected message, counted from the injection: 1 is the next message.
            nth "nth": Each<u32> = Between::just(1),
            /// Index of the bit, modulo the size of the message. If absent, random.
            bit "bit": Each<u32> = Between::ANY,
        } says " #{nth} to {to}",
        /// One message arrives, but its reply is lost.
        LoseReply = "lose-reply" on Message as Delay {
            /// The sender.
            from;
            /// The receiver.
            to "to": LinkEnd,
            /// Position of the affected message, counted from the injection: 1 is the next message.
            nth "nth": Each<u32> = Between::just(1),
        } says " #{nth} to {to}",
        /// A message between two workers is modified in transit, undetected by the network. Needs
        /// `wire.thrift`.
        Tamper = "tamper" on Message as Delay {
            /// The sending worker.
            from;
            /// The receiving worker.
            to "to": LinkEnd,
            /// Kind of change. "flip": one bit flips; "truncate": the end of the message is
            /// missing; "replay": the message arrives twice.
            how "how": Plain<Tampering>,
            /// Position of the affected message, counted from the injection: 1 is the next message.
            nth "nth": Each<u32> = Between::just(1),
            /// Index of the flipped bit, or number of missing bytes, modulo the size of the
            /// message. If absent, random.
            position "position": Each<u32> = Between::ANY,
        } says " #{nth} to {to}:{how}",
    }};
}
pub(crate) use network;
