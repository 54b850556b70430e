//! The text of a record.

use alloc::string::String;
use alloc::sync::Arc;
use core::fmt;
use core::ops::{Deref, Range};

use smol_str::SmolStr;

use crate::value::Value;

/// A string that is cheap to clone. The records of a file share their memory in blocks.
#[derive(Clone)]
pub struct RecordText(Text);

#[derive(Clone)]
enum Text {
    Own(SmolStr),
    Part(Arc<String>, Range<u32>),
}

impl RecordText {
    /// Shares some bytes of a block. Returns `None` if they are no whole characters of it.
    #[inline]
    pub fn part_of(block: &Arc<String>, bytes: Range<usize>) -> Option<RecordText> {
        block.get(bytes.clone())?;
        let bytes = u32::try_from(bytes.start).ok()?..u32::try_from(bytes.end).ok()?;
        Some(RecordText(Text::Part(Arc::clone(block), bytes)))
    }

    #[inline]
    pub fn as_str(&self) -> &str {
        match &self.0 {
            Text::Own(text) => text,
            Text::Part(block, bytes) => &block[bytes.start as usize..bytes.end as usize],
        }
    }
}

impl<T: Into<SmolStr>> From<T> for RecordText {
    #[inline]
    fn from(text: T) -> Self {
        RecordText(Text::Own(text.into()))
    }
}

impl From<&RecordText> for Value {
    #[inline(always)]
    fn from(text: &RecordText) -> Self {
        #[inline(never)]
        fn from_long(text: &RecordText) -> Value {
            match &text.0 {
                Text::Own(text) => text.into(),
                Text::Part(..) => text.as_str().into(),
            }
        }
        match &text.0 {
            Text::Own(text) if !text.is_heap_allocated() => Value::Str(text.clone()),
            _ => from_long(text),
        }
    }
}

impl Deref for RecordText {
    type Target = str;

    #[inline]
    fn deref(&self) -> &str {
        self.as_str()
    }
}

impl AsRef<str> for RecordText {
    fn as_ref(&self) -> &str {
        self
    }
}

impl<T: AsRef<str> + ?Sized> PartialEq<T> for RecordText {
    fn eq(&self, other: &T) -> bool {
        self.as_str() == other.as_ref()
    }
}
impl Eq for RecordText {}

impl fmt::Display for RecordText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self.as_str(), f)
    }
}
impl fmt::Debug for RecordText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}
