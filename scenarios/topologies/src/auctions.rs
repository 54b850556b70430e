//! Auction events modelled on the NEXMark benchmark, for SQL queries.
//!
//! A record begins with the name of its table. Of every 50 records, one is a person, three are
//! auctions and the rest are bids. Events in a partition are 100 ms apart in event time, but some
//! are up to 3 s out of order.

use stormglass_api::ids::Root;
use stormglass_sim::draw::{RandomStream, Rng};
use stormglass_sim::hash::fingerprint;

const STATES: [&str; 6] = ["AZ", "CA", "ID", "OR", "WA", "WY"];
const CHANNELS: [&str; 6] = ["Google", "Facebook", "Baidu", "Apple", "channel-7", "channel-12"];
/// IDs are unique across up to this number of partitions.
const PARTITIONS: u64 = 64;

/// Formats milliseconds since 2026-01-01 as a timestamp in January 2026.
fn format_time(ms: u64) -> String {
    let (day, ms) = (ms / 86_400_000 + 1, ms % 86_400_000);
    let (hour, minute, second) = (ms / 3_600_000, ms / 60_000 % 60, ms / 1_000 % 60);
    format!("2026-01-{day:02} {hour:02}:{minute:02}:{second:02}.{:03}", ms % 1_000)
}

/// Generates the record at a partition and offset. Never returns `None`: the input is unbounded.
pub fn event(seed: u64, at: Root) -> Option<String> {
    let (partition, n) = (u64::from(at.partition().0) % PARTITIONS, at.offset());
    let mut stream = RandomStream::new(seed, &[fingerprint(b"auctions"), at.0]);
    // Returns a random number in `0..below`.
    let mut draw = |below: u64| stream.next_u64() % below;
    let late = if draw(4) == 0 { draw(3_000) } else { 0 };
    let ms = 3_600_000 + n * 100 - late;
    // Each round of 50 records has the person at position 0, and the auctions at 1 to 3.
    let (round, slot) = (n / 50, n % 50);
    let person = |round: u64| round * PARTITIONS + partition;
    let auction = |number: u64| 1_000 + number * PARTITIONS + partition;
    Some(match slot {
        0 => {
            let (id, state) = (person(round), draw(6) as usize);
            format!("person,{id},name-{},{},{}", draw(1_000), STATES[state], format_time(ms))
        }
        1..=3 => {
            let (id, seller) = (auction(3 * round + slot - 1), person(draw(round + 1)));
            let (opened, ends) = (format_time(ms), format_time(ms + 5_000 + draw(25_000)));
            let (reserve, category) = (100 + draw(900), 10 + draw(5));
            format!("auction,{id},{reserve},{opened},{ends},{seller},{category}")
        }
        _ => {
            // Half of the bids are for one of the newest auctions.
            let newest = 3 * round + 2;
            let auction_number =
                if draw(2) == 0 { newest - newest % 5 } else { newest - draw(newest.min(20) + 1) };
            let (bidder, price) = (person(draw(round + 1)), 100 + draw(10_000) * (1 + draw(10)));
            let channel = CHANNELS[draw(6) as usize];
            let id = auction(auction_number);
            format!("bid,{id},{bidder},{price},{channel},{}", format_time(ms))
        }
    })
}
