//! The name, type and time-attribute role of a column.

use crate::types::SqlType;

/// The meaning of a column as a time attribute or window bound.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Role {
    #[default]
    Plain,
    /// Event time, covered by watermarks.
    Rowtime,
    /// Processing time. Used only to order rows; the value is always null.
    Proctime,
    /// The value of `CURRENT_WATERMARK`.
    Watermark,
    WindowStart,
    WindowEnd,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Column {
    pub name: String,
    pub ty: SqlType,
    pub role: Role,
}

impl Column {
    pub fn new(name: impl Into<String>, ty: SqlType) -> Column {
        Column { name: name.into(), ty, role: Role::Plain }
    }
    pub fn with_role(self, role: Role) -> Column {
        Column { role, ..self }
    }
}

/// Whether the columns include both the start and the end of a window.
pub fn has_window(columns: &[Column]) -> bool {
    let has = |role| columns.iter().any(|column| column.role == role);
    has(Role::WindowStart) && has(Role::WindowEnd)
}
