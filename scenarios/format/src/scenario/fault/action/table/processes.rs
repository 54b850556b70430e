//! Faults of processes and machines.
//!
//! This is one part of the action table. The parent module, `table`, explains the syntax of an
//! entry, and how each macro passes its entries on.

macro_rules! processes {
    ($macro:ident $($before:tt)*) => {table::network::network! { $macro
        $($before)*
        /// A process crashes. Its machine and the page cache survive.
        Crash = "crash" on Process as ProcessCrash {
            /// The process: "worker", "worker-2", "worker-of:count", "leader", "follower", "it",
            /// ...
            who;
            /// The process restarts after this time. For a worker, omit it or repeat
            /// `cluster.restart-delay`, after which its supervisor restarts it.
            down "down": Maybe<ActionDuration>,
        } says "{down}",
        /// A process crashes, and again soon after each restart.
        CrashLoop = "crash-loop" on Process as ProcessCrash {
            /// The process.
            who;
            /// Number of crashes.
            times "times": Each<u32>,
            /// Time from a restart to the next crash.
            after "after": Each<Span>,
            /// The process restarts after this time. Not allowed for a worker, which its supervisor
            /// restarts.
            down "down": Maybe<ActionDuration>,
        } says ", {times} times, {after} after each restart{down}",
        /// A process is suspended and resumes later.
        Pause = "pause" on Process as Delay {
            /// The process.
            who;
            /// Duration.
            duration "for": ActionDuration,
        } says " for {duration}",
        /// Work takes longer on the cores of a machine.
        SlowCpu = "slow-cpu" on Machine as Delay {
            /// A process on the machine.
            who;
            /// Factor by which work takes longer: a number or a range such as "2..20".
            factor "factor": Each<u32>,
            /// Duration.
            duration "for": ActionDuration,
        } says " {factor}x slower for {duration}",
        /// A machine crashes with all its processes and loses what was not synced.
        CrashMachine = "crash-machine" on Machine as PowerLoss {
            /// A process on the machine.
            who;
            /// The machine restarts after this time.
            down "down": ActionDuration,
            /// What remains of unsynced writes: "scattered" sectors, "torn" writes, "garbage",
            /// "nothing" or "everything". If absent, scattered sectors.
            leaves "leaves": Maybe<Plain<PowerLoss>>,
        } says ", down {down}{leaves}",
        /// A machine crashes and restarts with an empty disk.
        WipeAndRejoin = "wipe-and-rejoin" on Machine as LostDisk {
            /// A process on the machine.
            who;
            /// The machine restarts after this time.
            down "down": ActionDuration,
        } says ", down {down}",
        /// All machines of a rack or zone lose power at once, and lose their unsynced data.
        PowerLoss = "power-loss" on Domain as PowerLoss {
            /// A process in the rack or zone.
            who;
            /// Extent of the power loss: "rack" or "zone".
            of "of": Plain<PowerDomain> = PowerDomain::Rack,
            /// The first machine restarts after this time.
            down "down": ActionDuration,
            /// Time between the restarts of two machines.
            stagger "stagger": Each<Span> = Between::just(Span::millis(100)),
        } says "{of}, down {down}",
        /// All machines of a role stop and restart, one after the other.
        RollingRestart = "rolling-restart" on Role as PowerLoss {
            /// The first process; the others of its role follow in the order of their numbers.
            who;
            /// Downtime of each machine.
            down "down": ActionDuration,
            /// Time from one stop to the next; must be longer than `down`.
            every "every": Each<Span>,
            /// With "kill", each machine loses power, which is detected by a timeout. With
            /// "orderly", its disk keeps all writes, and its workers commit their changelogs and
            /// leave the cluster.
            stop "stop": Plain<Shutdown> = Shutdown::Kill,
        } says "{stop}, down {down}, one every {every}",
    }};
}
pub(crate) use processes;
