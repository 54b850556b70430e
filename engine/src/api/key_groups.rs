//! Key groups: shares of the keys, which tasks own.

use crate::grouping::java;

/// How keys are spread over key groups.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct KeyGroups {
    /// Number of groups.
    pub count: u16,
    /// The group is the remainder of the hash: with as many groups as tasks that is Storm's rule.
    /// Otherwise the hash is mixed before, as Flink does, so that neighbouring keys are not
    /// neighbours any more.
    pub plain: bool,
}

impl KeyGroups {
    /// This number of groups, with the remainder of the hash as the group.
    pub const fn plain(count: u16) -> Self {
        KeyGroups { count, plain: true }
    }

    /// The group of a key, by the [hash](java::deep_hash_code) of its fields. A key of one field is
    /// in the group in which Flink has it.
    pub const fn of(self, hash: i32) -> u16 {
        // `deepHashCode` begins with 1, which is 31 behind the first field.
        let hash = if self.plain { hash } else { java::murmur_hash(hash.wrapping_sub(31)) };
        java::floor_mod(hash, self.count)
    }
}

#[cfg(test)]
mod tests {
    use super::KeyGroups;
    use crate::api::value::Value;
    use crate::grouping::java;

    /// Recorded in a job of Flink 2.x with 128 key groups.
    #[test]
    fn keys_of_one_field_are_in_flinks_groups() {
        let flink = KeyGroups { count: 128, plain: false };
        let group = |key: i64| flink.of(java::deep_hash_code([Value::Int(key)].iter()));
        let all: [u16; 10] = core::array::from_fn(|key| group(key as i64));
        assert_eq!(all, [94, 86, 127, 113, 7, 126, 18, 113, 15, 51]);
    }
}
