//! A cheaply cloneable string for the text of a record.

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
    /// Creates a text that shares a byte range of `block`. The range must start and end on
    /// character boundaries.
    ///
    /// # Panics
    /// If the range ends beyond the first 4 GB of the block.
    #[inline(always)]
    pub fn part_of(block: &Arc<String>, bytes: Range<usize>) -> RecordText {
        let end = u32::try_from(bytes.end).expect("a block has less than 4 GB");
        RecordText(Text::Part(Arc::clone(block), bytes.start as u32..end))
    }

    /// Returns the UTF-8 bytes. Faster than [`RecordText::as_str`], which checks character
    /// boundaries.
    #[inline(always)]
    pub fn as_bytes(&self) -> &[u8] {
        match &self.0 {
            Text::Own(text) => text.as_bytes(),
            Text::Part(block, bytes) => &block.as_bytes()[bytes.start as usize..bytes.end as usize],
        }
    }

    /// Returns the text as a string slice.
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
