//! The runtime of one task: a source, a bolt or a sink with its channels and its state.
//!
//! **Invariant:** nothing here imports [`recovery`](crate::recovery) or [`worker`](crate::worker).
//! A recovery mechanism acts on a task, and a worker drives both.
//!
//! * `runtime` ties the parts together; `links` has the worker's connections, which its tasks
//!   share.
//! * Data: `inputs` receives batches, `source`, `bolt` or `sink` processes them, `emitter` is the
//!   context of user code, and `outbox` routes and sends. `manual_acks` holds tuples until a bolt
//!   acks them, `lookups` until a service has answered, and `meter` counts the work of user code.
//! * State: `states` holds it, and reads that of other components. `snapshot_upload` writes it to
//!   the stores, and `restore` reads it back.
//! * Changelogs: `changelog_progress` and `local_changelog` outlive a generation with the task.
//! * `timer_tokens` encodes the purpose of each timer.

pub(crate) mod bolt;
#[doc(hidden)]
pub mod bugs;
pub(crate) mod changelog_progress;
pub(crate) mod emitter;
pub(crate) mod inputs;
pub(crate) mod links;
pub(crate) mod local_changelog;
pub(crate) mod lookups;
pub(crate) mod manual_acks;
pub(crate) mod meter;
pub(crate) mod outbox;
pub(crate) mod restore;
pub(crate) mod runtime;
pub(crate) mod sink;
pub(crate) mod snapshot_upload;
pub(crate) mod source;
pub(crate) mod states;
pub(crate) mod timer_tokens;
