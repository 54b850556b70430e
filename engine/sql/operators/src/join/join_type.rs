//! Join types: inner, outer, semi and anti.

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum JoinType {
    Inner,
    Left,
    Right,
    Full,
    /// Left rows with a match.
    Semi,
    /// Left rows without a match.
    Anti,
}

impl JoinType {
    /// Returns the inner or outer join that keeps the unmatched rows of these sides.
    pub fn keeping(left: bool, right: bool) -> JoinType {
        match (left, right) {
            (false, false) => JoinType::Inner,
            (true, false) => JoinType::Left,
            (false, true) => JoinType::Right,
            (true, true) => JoinType::Full,
        }
    }

    /// Whether left rows without a match are padded with nulls.
    #[inline]
    pub fn keeps_left(self) -> bool {
        matches!(self, JoinType::Left | JoinType::Full)
    }

    /// Whether right rows without a match are padded with nulls.
    #[inline]
    pub fn keeps_right(self) -> bool {
        matches!(self, JoinType::Right | JoinType::Full)
    }

    /// Whether unmatched rows of the input with this index are padded with nulls.
    #[inline]
    pub fn keeps(self, side: usize) -> bool {
        if side == 0 { self.keeps_left() } else { self.keeps_right() }
    }

    #[inline]
    pub fn has_right_columns(self) -> bool {
        !matches!(self, JoinType::Semi | JoinType::Anti)
    }

    pub fn name(self) -> &'static str {
        ["inner", "left", "right", "full", "semi", "anti"][self as usize]
    }
}
