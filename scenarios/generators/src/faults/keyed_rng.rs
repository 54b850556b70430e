//! Keyed random numbers: an independent stream for each fault, operation and generator.

use stormglass_format::units::{Drawn, Pick, Quantum, Stated};
use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::units::Between;

/// Random generator whose values depend only on the seed, the key and the purpose of each value.
#[derive(Clone)]
pub(super) struct KeyedRng {
    pub(super) seed: u64,
    pub(super) key: Vec<u64>,
}

impl KeyedRng {
    pub(super) fn stream(&self, purpose: &str) -> RandomStream {
        let purpose = [fingerprint(purpose.as_bytes())];
        RandomStream::new(self.seed, &[&self.key[..], &purpose].concat())
    }
    pub(super) fn sample<T: Quantum>(&self, purpose: &str, range: &Between<T>) -> T {
        T::of_word(self.stream(purpose).between(range.min.word(), range.max.word()))
    }
    /// Returns a child generator for an index or the fingerprint of a name.
    pub(super) fn child(&self, id: u64) -> KeyedRng {
        let mut child = self.clone();
        child.key.push(id);
        child
    }
    pub(super) fn named(&self, name: &str) -> KeyedRng {
        self.child(fingerprint(name.as_bytes()))
    }
    /// Chooses an item uniformly, or returns `None` if `items` is empty.
    pub(super) fn choose<'t, T>(&self, purpose: &str, items: &'t [T]) -> Option<&'t T> {
        let count = items.len() as u64;
        (count > 0).then(|| &items[self.stream(purpose).below(count) as usize])
    }
    /// Returns true with a probability of `ppm` parts per million.
    pub(super) fn random_bool(&self, purpose: &str, ppm: u32) -> bool {
        self.stream(purpose).below(1_000_000) < u64::from(ppm)
    }
    /// Selects each item with a probability of `ppm` parts per million, based only on its name. At
    /// least one item is selected. Each comes with its child generator.
    pub(super) fn choose_subset<T>(&self, items: Vec<(String, T)>, ppm: u32) -> Vec<(KeyedRng, T)> {
        let roll = |(name, item): (String, T)| {
            let rng = self.named(&name);
            (rng.stream("lot").below(1_000_000), rng, item)
        };
        let rolls: Vec<(u64, KeyedRng, T)> = items.into_iter().map(roll).collect();
        let lowest = rolls.iter().map(|(lot, ..)| *lot).min().unwrap_or_default();
        // An item is selected if its random number is below the bound, which always admits the
        // lowest one.
        let bound = u64::from(ppm).max(lowest + 1);
        let selected = rolls.into_iter().filter(|(lot, ..)| *lot < bound);
        selected.map(|(_, keyed, item)| (keyed, item)).collect()
    }
}

impl Pick<Stated, Drawn> for &KeyedRng {
    fn pick<T: Quantum>(&mut self, key: &'static str, from: &Between<T>) -> T {
        self.sample(key, from)
    }
}
