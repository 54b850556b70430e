//! Actions: the effects of faults on processes, machines and links.
//!
//! Each action is one entry of [`table`]. The enum [`Action`], the keys in scenarios and plans, the
//! schema, [`ActionKind`], the effect for the budget, the description and the reference are
//! generated from that entry. A new action also needs an arm in two exhaustive matches: the faults
//! of `sim` that it injects, and the ranges that random generators use.
//!
//! An action has two forms. `Stated` is the form in scenarios, whose quantities are ranges. `Drawn`
//! is the form in plans, in which a seed has chosen each value. A `Pick` converts the quantities
//! from one form to another.

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde_json::{Map, json};
use stormglass_cluster::probes::Site;
use stormglass_sim::fault::{Break, PowerLoss, Tampering, Thaw};
use stormglass_sim::serde_as_tree;
use stormglass_sim::settings::{self, SettingsError, SettingsValue, TreeEntry, TreeForm, TreeNode};
use stormglass_sim::time::Span;
use stormglass_sim::units::{Bandwidth, Between, Drift, Names, Share, SignedSpan, Size, Text};

use self::field::{ActionDuration, ActionField, Each, LinkEnd, Maybe, Plain, Symmetric};
pub(super) use self::words::DescribeValue;
use self::words::FOREVER_NAME;
use crate::scenario::Target;
use crate::units::{Drawn, Form, Pick, PickMin, Quantum, Stated};

mod field;
pub(crate) mod table;
mod words;

pub use words::{Among, FOREVER, PowerDomain, Shape, Shutdown, Ways, allocating_role};

/// Part of the cluster that an action affects.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a scope", plural = "scopes")]
pub enum Scope {
    /// A process.
    Process,
    /// The machine of a process, as a whole.
    Machine,
    /// The machines of a rack or zone.
    Domain,
    /// The machines of a role, one after the other.
    Role,
    /// Links of a process's machine.
    Links,
    /// One link, in one direction or both.
    Link,
    /// The links between members of a group.
    Group,
    /// One message.
    Message,
    /// The speed of a disk, but not its data.
    Disk,
    /// Files on a disk.
    Files,
    /// The clocks of a process's machine.
    Clock,
}

/// Effect of a fault, as far as a guarantee depends on it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "an effect", plural = "effects")]
pub enum Harm {
    /// Links, disks, processors or processes are slow or paused. Nothing is lost.
    Delay,
    /// A process exits and restarts. Its disk is intact.
    ProcessCrash,
    /// A machine restarts and loses unsynced data.
    PowerLoss,
    /// The wall clock shows a wrong time.
    WallClock,
    /// Both clocks of a machine run too fast or too slow.
    ClockDrift,
    /// Disk operations fail or read wrong data for a while. Stored data is intact.
    DiskErrors,
    /// Stored data is corrupt. Checksums detect it.
    Corruption,
    /// Written data is lost although a sync succeeded.
    LostWrites,
    /// The broker deletes input records, even if they are still needed.
    LostInput,
    /// A connector loses changes of a database.
    LostChanges,
    /// A disk loses all its data.
    LostDisk,
    /// The job receives more work.
    Load,
}

impl Harm {
    /// Whether durable data can be lost.
    pub const fn destroys(self) -> bool {
        matches!(self, Harm::Corruption | Harm::LostWrites | Harm::LostDisk)
    }

    /// Returns a short description for users.
    pub const fn description(self) -> &'static str {
        match self {
            Harm::Delay => "work takes longer, nothing is lost",
            Harm::ProcessCrash => "a process exits and restarts, its disk is intact",
            Harm::PowerLoss => "a machine restarts and loses unsynced data",
            Harm::WallClock => "the wall clock shows a wrong time",
            Harm::ClockDrift => "both clocks of a machine run too fast or too slow",
            Harm::DiskErrors => "disk operations fail or read wrong data, stored data is intact",
            Harm::Corruption => "stored data is corrupt, checksums detect it",
            Harm::LostWrites => "written data is lost although a sync succeeded",
            Harm::LostInput => "the broker deletes input records, even if they are still needed",
            Harm::LostChanges => "a connector loses changes of a database",
            Harm::LostDisk => "a disk loses all its data",
            Harm::Load => "the job receives more work",
        }
    }
}

/// An action with its keys, for references and schemas.
#[derive(Clone, Copy, Debug)]
pub struct ActionEntry {
    /// The action that the entry describes.
    pub kind: ActionKind,
    /// Documentation of the action, from the table of actions.
    pub doc: &'static str,
    /// Part of the cluster that the action affects.
    pub scope: Scope,
    /// Keys of the action, starting with the target.
    pub keys: &'static [ActionKey],
}

/// A key of an action, such as `who` or `for`.
#[derive(Clone, Copy, Debug)]
pub struct ActionKey {
    /// Name of the key in scenarios and plans.
    pub name: &'static str,
    /// Documentation of the key, from the table of actions.
    pub doc: &'static str,
    /// All values, if they are a closed set of names.
    pub names: &'static [&'static str],
    /// Whether the key may be omitted.
    pub optional: bool,
}

/// Expands to whether an optional macro argument is present.
macro_rules! is_some {
    () => {
        false
    };
    ($given:expr) => {
        true
    };
}

/// Expands to a default, or to `None` if there is none.
macro_rules! usual {
    () => {
        None
    };
    ($whose:expr) => {
        Some($whose)
    };
}

/// Whether a plan omits a value because it is the default.
macro_rules! is_silent {
    ($kind:ty, $value:expr) => {{
        let _: &<$kind as ActionField>::Of<F> = $value;
        false
    }};
    ($kind:ty, $value:expr, $default:expr) => {
        <$kind as ActionField>::is_silent::<F>($value, &$default)
    };
}

/// Generates [`Action`], [`ActionKind`] and their methods. [`table`] describes the syntax.
macro_rules! define {
    ($(
        $(#[doc = $doc:literal])*
        $variant:ident = $name:literal on $scope:ident as $harm:ident {
            $(#[doc = $who_doc:literal])*
            $who:ident $(else $whose:expr)?;
            $(
                $(#[doc = $field_doc:literal])*
                $field:ident $key:literal: $kind:ty $(= $default:expr)?,
            )*
        } says $says:literal,
    )+) => {
        /// Effect of a fault. Quantities are ranges in a scenario and values in a plan.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Action<F: Form> {
            $(
                $(#[doc = $doc])*
                $variant {
                    $(
                        $(#[doc = $field_doc])*
                        $field: <$kind as ActionField>::Of<F>,
                    )*
                },
            )+
        }

        /// A kind of action.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
        #[names(what = "an action", plural = "actions")]
        pub enum ActionKind {
            $($(#[doc = $doc])* #[name = $name] $variant,)+
        }

        impl ActionKind {
            /// Returns the action's keys and documentation.
            pub const fn entry(self) -> ActionEntry {
                match self {
                    $(ActionKind::$variant => ActionEntry {
                        kind: self,
                        doc: concat!($($doc),*).trim_ascii(),
                        scope: Scope::$scope,
                        keys: const {
                            &[
                                ActionKey {
                                    name: stringify!($who),
                                    doc: concat!($($who_doc),*).trim_ascii(),
                                    names: &[],
                                    optional: is_some!($($whose)?),
                                },
                                $(ActionKey {
                                    name: $key,
                                    doc: concat!($($field_doc),*).trim_ascii(),
                                    names: <$kind as ActionField>::NAMES,
                                    optional: <$kind as ActionField>::OPTIONAL
                                        || is_some!($($default)?),
                                },)*
                            ]
                        },
                    },)+
                }
            }
            /// Returns the effect on the target, as the fault budget classifies it.
            pub const fn harm(self) -> Harm {
                match self {
                    $(ActionKind::$variant => Harm::$harm,)+
                }
            }
        }

        impl ActionSpec {
            /// Returns the schemas of the action's keys, without the target.
            fn key_schemas(kind: ActionKind, generator: &mut SchemaGenerator) -> Vec<Schema> {
                match kind {
                    $(ActionKind::$variant => vec![$({
                        type Value = <$kind as ActionField>::Of<Stated>;
                        let default: Option<Value> = usual!($($default)?);
                        let mut schema = generator.subschema_for::<Value>();
                        schema.insert("default".into(), json!(default));
                        schema
                    }),*],)+
                }
            }
            /// The default target.
            #[expect(unused_variables, reason = "only some targets follow from an action")]
            fn usual_target(&self) -> Option<Target> {
                match self {
                    $(Action::$variant { $($field),* } => usual!($($whose)?),)+
                }
            }
        }

        impl<F: Form> Action<F> {
            /// Reads the entries that are keys of the action. Returns `None` if one is missing.
            /// `pick` converts the defaults.
            fn from_entries(
                kind: ActionKind,
                entries: &[TreeEntry],
                pick: &mut impl Pick<Stated, F>,
            ) -> Result<Option<Self>, SettingsError> {
                let find = |key| entries.iter().find(|entry| entry.key == key);
                Ok(match kind {
                    $(ActionKind::$variant => {
                        $(let $field = match (find($key), usual!($($default)?)) {
                            (Some(entry), _) => Some(read_value(kind, entry)?),
                            (None, Some(value)) => Some(
                                <$kind as ActionField>::map::<Stated, F>($key, &value, None, pick),
                            ),
                            (None, None) => <$kind as ActionField>::absent::<F>(),
                        };)*
                        $(let Some($field) = $field else { return Ok(None) };)*
                        Some(Action::$variant { $($field),* })
                    })+
                })
            }
            /// Returns the action's keys and values, without defaults that plans omit.
            fn to_table(&self) -> TreeNode {
                let entries: Vec<Option<TreeEntry>> = match self {
                    $(Action::$variant { $($field),* } => vec![$({
                        let is_absent =
                            <$kind as ActionField>::absent::<F>().as_ref() == Some($field);
                        let is_written = !is_absent && !is_silent!($kind, $field $(, $default)?);
                        is_written.then(|| write_entry(self.kind(), $key, $field.write()))
                    }),*],)+
                };
                TreeNode::table(entries.into_iter().flatten().collect())
            }
            /// Returns the kind of the action.
            pub const fn kind(&self) -> ActionKind {
                match self {
                    $(Action::$variant { .. } => ActionKind::$variant,)+
                }
            }
            /// Returns the receiving end, if the action affects a link.
            pub fn to(&self) -> Option<&Target> {
                match self {
                    $(Action::$variant { $($field),* } => {
                        let ends: &[Option<&Target>] =
                            &[$(<$kind as ActionField>::end::<F>($field)),*];
                        ends.iter().copied().flatten().next()
                    })+
                }
            }
            /// Returns the action's duration, or `None` if it has none or a supervisor restarts the
            /// process.
            pub fn duration(&self) -> Option<&F::Of<Span>> {
                match self {
                    $(Action::$variant { $($field),* } => {
                        let spans: &[Option<&F::Of<Span>>] =
                            &[$(<$kind as ActionField>::duration::<F>($field)),*];
                        spans.iter().copied().flatten().next()
                    })+
                }
            }
            /// Converts each quantity with `pick`. `to`, if given, replaces the receiving end.
            pub fn map<G: Form>(
                &self,
                to: Option<&Target>,
                pick: &mut impl Pick<F, G>,
            ) -> Action<G> {
                match self {
                    $(Action::$variant { $($field),* } => Action::$variant {
                        $($field: <$kind as ActionField>::map::<F, G>($key, $field, to, pick),)*
                    },)+
                }
            }
        }

        impl Action<Drawn> {
            /// Returns a short description.
            #[expect(unused_variables, reason = "not every detail is told")]
            pub fn words(&self) -> String {
                let says = match self {
                    $(Action::$variant { $($field),* } => {
                        $(let $field = <$kind as ActionField>::words($field);)*
                        format!($says)
                    })+
                };
                let says = says.replace("for forever", FOREVER_NAME);
                self.name().to_string() + &says.replace(", 1 times", ", once")
            }
            /// Returns the details that distinguish kinds of faults in campaigns.
            fn details(&self) -> Vec<String> {
                match self {
                    $(Action::$variant { $($field),* } => {
                        vec![$(<$kind as ActionField>::detail($field)),*]
                    })+
                }
            }
        }
    };
}
table::actions!(define);

/// An action as written in a scenario, with ranges as quantities.
pub type ActionSpec = Action<Stated>;

/// Reads the value of a key, accepting `forever` where the action can be permanent.
fn read_value<T: SettingsValue>(kind: ActionKind, entry: &TreeEntry) -> Result<T, SettingsError> {
    if entry.value.as_text() != Some(FOREVER_NAME) {
        return T::read(&entry.value);
    }
    if kind.takes_forever(&entry.key) {
        return T::read(&FOREVER.write());
    }
    let names = ActionKind::PERMANENT.map(ActionKind::name).join(", ");
    let message = format!("`{}` of `{kind}` cannot be \"{FOREVER_NAME}\"", entry.key);
    Err(entry.value.error(message, format!("only these faults can be permanent: {names}")))
}

fn write_entry(kind: ActionKind, key: &str, value: TreeNode) -> TreeEntry {
    if kind.takes_forever(key) && Span::read(&value) == Ok(FOREVER) {
        return TreeEntry::new(key, FOREVER_NAME);
    }
    TreeEntry::new(key, value)
}

/// A `Pick` that leaves each range as it is.
struct KeepRange;

impl Pick<Stated, Stated> for KeepRange {
    fn pick<T: Quantum>(&mut self, _: &'static str, from: &Between<T>) -> Between<T> {
        *from
    }
}

impl ActionSpec {
    pub(crate) fn read_with_target(entry: &TreeEntry) -> Result<(Self, Target), SettingsError> {
        let kind = ActionKind::parse(&entry.key).map_err(|_| entry.unknown(ActionKind::NAMES))?;
        let (keys, table) = (kind.entry().keys, &entry.value);
        let target = table.find(keys[0].name).map(Target::read).transpose()?;
        let action =
            Action::from_table(kind, keys, table, &mut KeepRange).map_err(|mut error| {
                // The user wrote a bare target in place of the table, so suggest the target's key.
                if Target::read(table).is_ok() {
                    error.suggested_key = format!("{kind}.{}", keys[0].name);
                }
                error
            })?;
        let target = target.or_else(|| action.usual_target()).expect("its key is required");
        Ok((action, target))
    }
}

/// Describes the form used in scenarios, with the target.
impl JsonSchema for ActionSpec {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Action".into()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let variants = ActionKind::ALL.iter().map(|kind| {
            let ActionEntry { doc, keys, .. } = kind.entry();
            let target = generator.subschema_for::<Target>();
            let schemas = std::iter::once(target).chain(Self::key_schemas(*kind, generator));
            let properties = keys.iter().zip(schemas).map(|(key, mut schema)| {
                schema.insert("description".into(), key.doc.into());
                if kind.takes_forever(key.name) {
                    let pattern = format!("^{FOREVER_NAME}$|{}", Between::<Span>::PATTERN);
                    schema.insert("pattern".into(), pattern.into());
                }
                (key.name.to_string(), schema.to_value())
            });
            let required = keys.iter().filter(|key| !key.optional).map(|key| key.name);
            json!({ "properties": { kind.name(): {
                "type": "object", "description": doc,
                "properties": Map::from_iter(properties), "required": Vec::from_iter(required),
            }}})
        });
        json_schema!({ "oneOf": Vec::from_iter(variants) })
    }
}

impl<F: Form> Action<F> {
    /// Reads the action from a table that may have `keys`.
    fn from_table(
        kind: ActionKind,
        keys: &[ActionKey],
        table: &TreeNode,
        pick: &mut impl Pick<Stated, F>,
    ) -> Result<Self, SettingsError> {
        let (entries, names) = (table.as_table()?, Vec::from_iter(keys.iter().map(|key| key.name)));
        if let Some(unknown) = entries.iter().find(|entry| !names.contains(&&*entry.key)) {
            return Err(unknown.unknown(&names));
        }
        let action = Self::from_entries(kind, entries, pick)?;
        match keys.iter().find(|key| !key.optional && table.get(key.name).is_none()) {
            Some(key) => Err(SettingsError::missing_key(table.span.clone(), key.name)),
            None => Ok(action.expect("no key is missing")),
        }
    }
    /// Writes the action with its target, in the form used in scenarios.
    pub(crate) fn write_with_target(&self, target: &Target) -> TreeNode {
        let who = TreeEntry::new(self.kind().entry().keys[0].name, target.write());
        let table = TreeNode::table(Vec::from([who])).concat(self.to_table());
        TreeNode::table(Vec::from([TreeEntry::new(self.name(), table)]))
    }
    /// Writes the action in the form used in plans, which store the target separately.
    pub fn write_without_target(&self) -> TreeNode {
        TreeNode::table(Vec::from([TreeEntry::new(self.name(), self.to_table())]))
    }
}

/// Reads and writes the form used in plans.
impl TreeForm for Action<Drawn> {
    fn read_tree(from: &TreeNode) -> Result<Self, SettingsError> {
        let entry = settings::only(from, ActionKind::NAMES)?;
        let kind = ActionKind::parse(&entry.key).map_err(|_| entry.unknown(ActionKind::NAMES))?;
        Action::from_table(kind, &kind.entry().keys[1..], &entry.value, &mut PickMin)
    }
    fn write_tree(&self) -> TreeNode {
        self.write_without_target()
    }
}
serde_as_tree!(Action<Drawn>);

impl<F: Form> Action<F> {
    /// Returns the name used in scenarios and plans.
    pub const fn name(&self) -> &'static str {
        self.kind().name()
    }
    /// Whether durable data can be lost.
    pub const fn destroys(&self) -> bool {
        self.kind().harm().destroys()
    }
}

impl ActionKind {
    /// The actions whose duration can be [`FOREVER`].
    const PERMANENT: [ActionKind; 9] = [
        Self::Crash,
        Self::CrashMachine,
        Self::PowerLoss,
        Self::Pause,
        Self::Isolate,
        Self::Cut,
        Self::Partition,
        Self::StallDisk,
        Self::LoseDisk,
    ];

    fn takes_forever(self, key: &str) -> bool {
        matches!(key, "for" | "down") && Self::PERMANENT.contains(&self)
    }

    /// Whether the action takes the target down immediately.
    pub const fn kills(self) -> bool {
        matches!(
            self,
            ActionKind::Crash
                | ActionKind::CrashMachine
                | ActionKind::WipeAndRejoin
                | ActionKind::PowerLoss
                | ActionKind::RollingRestart
        )
    }
}

impl Action<Drawn> {
    /// Whether the fault never heals.
    pub fn is_permanent(&self) -> bool {
        ActionKind::PERMANENT.contains(&self.kind()) && self.duration() == Some(&FOREVER)
    }

    /// Returns the label by which campaigns count faults: action and kind of target, without
    /// quantities.
    pub fn kind_label(&self, target: &Target) -> String {
        format!("{} {}{}", self.name(), target.kind(), self.details().concat())
    }
}
