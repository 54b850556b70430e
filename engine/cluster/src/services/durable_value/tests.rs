//! Tests of the file encoding of a durable value.

use stormglass_sim::sorted::SortedMap;

use super::*;

type Positions = SortedMap<(u16, u16), u64>;

#[test]
fn a_file_is_read_as_it_was_written_or_not_at_all() {
    let positions = Positions::from_iter([((0, 0), 17), ((0, 3), 0), ((2, 0), 1 << 40)]);
    let file = encode(&positions);
    assert_eq!(decode(file.bytes()), Some(positions));
    assert_eq!(decode(encode(&Positions::new()).bytes()), Some(Positions::new()));
    for cut in 0..file.bytes().len() {
        assert_eq!(decode::<Positions>(&file.bytes()[..cut]), None);
    }
    for at in 0..file.bytes().len() {
        let mut rotten = file.bytes().to_vec();
        rotten[at] ^= 1;
        assert_eq!(decode::<Positions>(&rotten), None);
    }
}
