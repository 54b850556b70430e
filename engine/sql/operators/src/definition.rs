//! The configuration of a SQL bolt or spout as plain data.
//!
//! A [`SqlBolt`] can only be built from a definition. The operator audit, which checks a bolt's
//! output, builds its specification from the same value, so a new kind of operator does not compile
//! without a specification.
//!
//! A step is a stateless operation, such as a filter, that is chained after an operator or a
//! source.

use std::sync::Arc;

use stormglass_api::value::{ListPool, Value};
use stormglass_sql_functions::types::SqlType;

use crate::bolt::{CurrentWatermark, PassThrough, SqlBolt, StreamOperator};
use crate::conflicts::FirstRowWins;
use crate::deduplicate::{KeepFirstRow, KeepLastRow};
use crate::group::GroupAggregate;
use crate::join::interval::IntervalJoin;
use crate::join::lookup::LookupJoin;
use crate::join::temporal::TemporalJoin;
use crate::join::{RegularJoin, SemiJoin, WindowJoin};
use crate::match_recognize::MatchMeasures;
use crate::mini_batch::{BatchLimits, MiniBatch};
use crate::over::{OverTime, OverValue};
use crate::rank::TopN;
use crate::sort::EventTimeSort;
use crate::state::expiry::{Expiring, KeyTtl};
use crate::stateless::Step;
use crate::stateless::chain::Chain;
use crate::stateless::changelog::ChangeCodes;
use crate::upserts::Upserts;
use crate::window::processing_time::ClockAggregate;
use crate::window::sessions::SessionWindows;
use crate::window::slices::SliceAggregate;
use stormglass_sql_functions::datetime::zone::window_deadline;

macro_rules! operators {
    ($($name:ident)*) => {
        /// One of the operators, with its settings.
        #[derive(Clone, PartialEq, Debug)]
        pub enum SqlOperator {
            $($name(Arc<$name>),)*
        }

        impl SqlOperator {
            fn code(&self) -> Arc<dyn StreamOperator> {
                match self {
                    $(SqlOperator::$name(operator) => operator.clone(),)*
                }
            }
        }

        $(impl From<$name> for OperatorDefinition {
            fn from(operator: $name) -> Self {
                let kind = SqlOperator::$name(Arc::new(operator));
                OperatorDefinition { kind, ttl: None, batch: None, saves_watermark: false }
            }
        })*
    };
}

operators! {
    PassThrough CurrentWatermark MatchMeasures ChangeCodes
    GroupAggregate SliceAggregate ClockAggregate SessionWindows OverTime OverValue
    RegularJoin SemiJoin WindowJoin IntervalJoin TemporalJoin LookupJoin
    TopN KeepFirstRow KeepLastRow EventTimeSort Upserts FirstRowWins
}

#[derive(Clone, PartialEq, Debug)]
pub struct OperatorDefinition {
    pub kind: SqlOperator,
    pub ttl: Option<KeyTtl>,
    pub batch: Option<BatchLimits>,
    /// Whether Flink stores the operator's watermark in checkpoints, as `WindowAggOperator` does.
    pub saves_watermark: bool,
}

#[derive(Clone, Debug)]
pub struct BoltDefinition {
    pub operator: OperatorDefinition,
    /// The operator input that each subscription feeds.
    pub sides: Arc<[usize]>,
    /// Column types of the operator's output, before the steps.
    pub types: Vec<SqlType>,
    pub steps: Vec<Step>,
}

/// The steps that are chained to the spout of a table.
#[derive(Clone, Debug)]
pub struct SpoutDefinition {
    /// Column types of the table.
    pub types: Vec<SqlType>,
    pub steps: Vec<Step>,
}

impl OperatorDefinition {
    pub fn is_two_phase(&self) -> bool {
        matches!(&self.kind, SqlOperator::GroupAggregate(group) if group.is_two_phase)
    }

    /// Returns the deadline of a row's window, if Flink's `WindowAggOperator` buffers the row.
    pub fn buffered_until(&self, row: &[Value]) -> Option<i64> {
        let (end, zone) = match &self.kind {
            _ if !self.saves_watermark => return None,
            SqlOperator::SliceAggregate(slices) => {
                return Some(slices.slicing.deadline(row[slices.slicing.end_column].as_int()?));
            }
            SqlOperator::GroupAggregate(group) => (group.window_end?, group.zone),
            SqlOperator::TopN(top) => (top.window_end?, top.zone),
            _ => return None,
        };
        Some(window_deadline(row[end].as_int()?, zone))
    }
}

impl BoltDefinition {
    /// Returns the bolt, whose tuples have these fields.
    pub fn into_bolt(self, fields: &[String]) -> SqlBolt {
        let mut operator = self.operator.kind.code();
        if let Some(ttl) = self.operator.ttl {
            operator = Arc::new(Expiring::new(operator, ttl));
        }
        if let Some(limits) = self.operator.batch {
            operator = Arc::new(MiniBatch::new(operator, limits));
        }
        SqlBolt {
            operator,
            sides: Arc::clone(&self.sides),
            steps: Chain::new(self.types.len(), self.steps.clone()),
            buffer: Vec::new(),
            scratch: Vec::new(),
            pool: ListPool::default(),
            fields: fields.into(),
            saves_watermark: self.operator.saves_watermark,
            definition: Arc::new(self),
        }
    }
}
