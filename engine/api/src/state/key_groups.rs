//! Key groups: the units in which keys are assigned to tasks.

use crate::grouping::java;

/// The mapping from key hashes to key groups.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct KeyGroups {
    /// Number of key groups: the topology's maximum parallelism.
    pub count: u16,
    /// Whether the group is the hash modulo `count`; with as many groups as tasks, that is Storm's
    /// rule. Otherwise the hash is murmur-mixed first, as in Flink, which scatters adjacent keys.
    pub plain: bool,
}

impl KeyGroups {
    /// Creates `count` groups that use the hash without mixing.
    pub const fn plain(count: u16) -> Self {
        KeyGroups { count, plain: true }
    }

    /// Returns the group of a key, given the [hash](java::deep_hash_code) of its fields. Unless
    /// `plain` is set, a single-field key gets the same group as in Flink 1.20's
    /// `KeyGroupRangeAssignment`.
    #[inline]
    pub fn group_of(self, hash: i32) -> u16 {
        // `deepHashCode` of a single field is 31 plus the field's hash, which Flink uses directly.
        let hash = if self.plain { hash } else { java::murmur_hash(hash.wrapping_sub(31)) };
        java::floor_mod(hash, self.count)
    }
}

#[cfg(test)]
mod tests {
    use super::KeyGroups;
    use crate::grouping::java;
    use crate::value::Value;

    /// Recorded in a job of Flink 2.x with 128 key groups.
    #[test]
    fn keys_of_one_field_are_in_flinks_groups() {
        let flink = KeyGroups { count: 128, plain: false };
        let group = |key: i64| flink.group_of(java::deep_hash_code([Value::Int(key)].iter()));
        let all: [u16; 10] = core::array::from_fn(|key| group(key as i64));
        assert_eq!(all, [94, 86, 127, 113, 7, 126, 18, 113, 15, 51]);
    }
}
