//! Faults of the broker or database that stores the input.

macro_rules! broker {
    ($macro:ident $($before:tt)*) => {$macro! {
        $($before)*
        /// The broker's fetch replies begin with records before the requested offset.
        Rewind = "rewind" on Process as Load {
            /// The broker.
            who;
            /// Number of records before the requested offset: a number or a range.
            records "records": Each<u32>,
            /// Duration. Ends early if the broker restarts.
            lasting "for": Lasting,
        } says " by {records} records for {lasting}",
        /// The broker deletes all but the newest records of each partition.
        /// Not drawn: it exceeds the fault budget.
        Trim = "trim" on Process as LostInput {
            /// The broker.
            who;
            /// Number of records that remain in each partition: a number or a range.
            keep "keep": Each<u32>,
        } says " to {keep} records",
        /// Debezium crashes without saved offsets, and takes another snapshot. A row that is
        /// deleted in between gets no delete.
        /// Not drawn: it exceeds the fault budget.
        RepeatSnapshot = "repeat-snapshot" on Process as LostChanges {
            /// The database.
            who;
            /// Time until the connector starts again.
            down "down": Lasting,
        } says ", down {down}",
        /// Debezium saves its offsets after the delete of the next key change, and crashes. The
        /// create never comes.
        /// Not drawn: it exceeds the fault budget.
        CutKeyChange = "cut-key-change" on Process as LostChanges {
            /// The database.
            who;
        } says "",
        /// Debezium is restored from a backup of its offsets and its output. The slot skips the
        /// changes that were confirmed since.
        /// Not drawn: it exceeds the fault budget.
        RestoreOffsets = "restore-offsets" on Process as LostChanges {
            /// The database.
            who;
            /// Time from the backup, which is taken at once, until the restore.
            age "age": Lasting,
        } says " after {age}",
    }};
}
pub(crate) use broker;
