//! Faults of clocks and memory.
//!
//! This is one part of the action table. The parent module, `table`, explains the syntax of an
//! entry, and how each macro passes its entries on.

macro_rules! clocks {
    ($macro:ident $($before:tt)*) => {table::broker::broker! { $macro
        $($before)*
        /// A machine's clocks run faster or slower than true time; they never jump.
        DriftClock = "drift-clock" on Clock as ClockDrift {
            /// A process on the machine.
            who;
            /// Rate error: "10%", "-10%" or a range such as "-10%..10%".
            by "by": Each<Drift>,
            /// Duration.
            duration "for": ActionDuration,
        } says " {by} for {duration}",
        /// A machine's wall clock jumps; its monotonic clock does not.
        StepClock = "step-clock" on Clock as WallClock {
            /// A process on the machine.
            who;
            /// Size of the jump: "10s", "-10s" or a range such as "-10s..10s".
            by "by": Each<SignedSpan>,
        } says " {by}",
        /// A machine's wall clock is set to a fixed difference from true time.
        SetClock = "set-clock" on Clock as WallClock {
            /// A process on the machine.
            who;
            /// Offset from true time, positive if ahead: "10s", "-10s" or a range. "0s" corrects
            /// the clock.
            by "by": Each<SignedSpan>,
        } says " {by}",
        /// A machine's wall clock stops.
        FreezeClock = "freeze-clock" on Clock as WallClock {
            /// A process on the machine.
            who;
            /// Duration.
            duration "for": ActionDuration,
            /// Behaviour after the freeze: the clock "jumps" to the correct time, or "resumes"
            /// where it stopped.
            then "then": Plain<Thaw> = Thaw::Jumps,
        } says " for {duration}{then}",
        /// A machine's wall clock is adjusted gradually.
        SmearClock = "smear-clock" on Clock as WallClock {
            /// A process on the machine.
            who;
            /// Total adjustment: "1s", "-1s" or a range.
            by "by": Each<SignedSpan>,
            /// Duration of the adjustment.
            duration "for": ActionDuration,
        } says " {by} over {duration}",
        /// A machine's wall clock jumps forward and back repeatedly.
        StrobeClock = "strobe-clock" on Clock as WallClock {
            /// A process on the machine.
            who;
            /// Size of each jump.
            by "by": Each<Span>,
            /// Time between two jumps.
            period "period": Each<Span>,
            /// Duration.
            duration "for": ActionDuration,
        } says " by {by} every {period} for {duration}",
        /// A process is killed if it uses more than this amount of memory.
        LimitMemory = "limit-memory" on Process as ProcessCrash {
            /// The process.
            who;
            /// Maximum memory.
            size "size": Each<Size>,
            /// Duration.
            duration "for": ActionDuration,
        } says " to {size} for {duration}",
        /// Memory allocations of a process fail.
        RefuseMemory = "refuse-memory" on Process as ProcessCrash {
            /// The process.
            who;
            /// Purpose of the allocations: "task-state", "snapshot", "input-buffers", ...
            at "at": Plain<Site>,
            /// Number of allocations that fail.
            count "count": Each<u32> = Between::just(1),
        } says "{at}, {count} times",
    }};
}
pub(crate) use clocks;
