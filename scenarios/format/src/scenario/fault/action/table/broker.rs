//! Faults of the broker or database that stores the input.
//!
//! This is one part of the action table. The parent module, `table`, explains the syntax of an
//! entry, and how each macro passes its entries on.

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
            duration "for": ActionDuration,
        } says " by {records} records for {duration}",
        /// The broker deletes all but the newest records of each partition.
        /// Not drawn: no job has to tolerate it.
        Trim = "trim" on Process as LostInput {
            /// The broker.
            who;
            /// Number of records that remain in each partition: a number or a range.
            keep "keep": Each<u32>,
        } says " to {keep} records",
        /// Debezium crashes without saved offsets, and takes another snapshot. No delete event is
        /// sent for a row that is deleted in between.
        RepeatSnapshot = "repeat-snapshot" on Process as LostChanges {
            /// The database.
            who;
            /// Time until the connector starts again.
            down "down": ActionDuration,
        } says ", down {down}",
        /// Debezium saves its offsets after the delete event of the next primary key change, and
        /// crashes. The matching create event is never sent.
        CutKeyChange = "cut-key-change" on Process as LostChanges {
            /// The database.
            who;
        } says "",
        /// Debezium is restored from a backup of its offsets and its output. The replication slot
        /// skips the changes that were confirmed since.
        RestoreOffsets = "restore-offsets" on Process as LostChanges {
            /// The database.
            who;
            /// Time from the backup, which is taken at once, until the restore.
            age "age": ActionDuration,
        } says " after {age}",
    }};
}
pub(crate) use broker;
