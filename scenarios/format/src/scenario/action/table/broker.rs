//! Faults of the broker, which stores the input.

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
        Trim = "trim" on Process as LostInput {
            /// The broker.
            who;
            /// Number of records that remain in each partition: a number or a range.
            keep "keep": Each<u32>,
        } says " to {keep} records",
    }};
}
pub(crate) use broker;
