//! Faults of disks and their files.
//!
//! This is one part of the action table. The parent module, `table`, explains the syntax of an
//! entry, and how each macro passes its entries on.

macro_rules! disks {
    ($macro:ident $($before:tt)*) => {table::disks::disk_operations! {
    $macro [
        $($before)*
        /// Every operation of a machine's disk takes longer.
        SlowDisk = "slow-disk" on Disk as Delay {
            /// A process on the machine.
            who;
            /// Factor by which operations take longer: a number or a range such as "100..300".
            factor "factor": Each<u32>,
            /// Duration.
            duration "for": ActionDuration,
        } says " {factor}x slower for {duration}",
        /// A machine's disk has less bandwidth.
        ThrottleDisk = "throttle-disk" on Disk as Delay {
            /// A process on the machine.
            who;
            /// Bandwidth.
            speed "speed": Each<Bandwidth>,
            /// Duration.
            duration "for": ActionDuration,
        } says " to {speed} for {duration}",
        /// A machine's disk stops responding for a while.
        StallDisk = "stall-disk" on Disk as Delay {
            /// A process on the machine.
            who;
            /// Duration.
            duration "for": ActionDuration,
        } says " for {duration}",
        /// One bit of a stored file flips, on the disk and in the page cache.
        Rot = "rot" on Files as Corruption {
            /// A process on the machine. For a store, checkpoint files are corrupted.
            who;
            /// Index of the file, from 0 for the oldest, modulo the number of files. If absent,
            /// random.
            file "file": Each<u32> = Between::ANY,
            /// Index of the bit, modulo the size of the file. If absent, random.
            bit "bit": Each<u32> = Between::ANY,
        } says "",
        /// A machine's disk loses all files.
        Wipe = "wipe" on Files as LostDisk {
            /// A process on the machine.
            who;
        } says "",
        /// A machine's disk fails completely and is replaced by an empty one.
        LoseDisk = "lose-disk" on Files as LostDisk {
            /// A process on the machine.
            who;
            /// Duration.
            duration "for": ActionDuration,
        } says " for {duration}",
        ]
        /// Reads fail with an I/O error.
        FailReads = "fail-reads" as DiskErrors,
        /// Writes fail with an I/O error and change nothing.
        FailWrites = "fail-writes" as DiskErrors,
        /// Syncs fail; a later sync makes their data durable.
        FailSyncs = "fail-syncs" as DiskErrors,
        /// Syncs fail, and their data is never written.
        ForgetfulSyncs = "forgetful-syncs" as LostWrites,
        /// Syncs report success but do nothing.
        LyingSyncs = "lying-syncs" as LostWrites,
        /// Writes fail because the disk is full.
        FullDisk = "full-disk" as DiskErrors,
        /// Reads return one wrong bit; a second read is correct.
        CorruptReads = "corrupt-reads" as DiskErrors,
        /// Reads find a bit that is permanently flipped.
        RottenReads = "rotten-reads" as Corruption,
        /// Reads return data from another place of the disk.
        MisdirectedReads = "misdirected-reads" as DiskErrors,
        /// Writes are acknowledged but never done.
        PhantomWrites = "phantom-writes" as LostWrites,
        /// Writes are acknowledged but go to another place of the disk.
        MisdirectedWrites = "misdirected-writes" as LostWrites,
    }};
}
pub(crate) use disks;

/// Expands the faults of a disk's next operations, which all have the same keys.
macro_rules! disk_operations {
    (
        $macro:ident [$($before:tt)*]
        $($(#[doc = $doc:literal])+ $variant:ident = $name:literal as $harm:ident,)+
    ) => {table::clocks::clocks! { $macro
        $($before)*
        $(
            $(#[doc = $doc])+
            $variant = $name on Files as $harm {
                /// A process on the machine with the disk.
                who;
                /// Number of operations that are affected.
                count "count": Each<u32> = Between::just(1),
                /// Time window in which operations are affected. If absent, there is no time limit.
                within "within": Maybe<Each<Span>>,
            } says ", {count} times",
        )+
    }};
}
pub(crate) use disk_operations;
