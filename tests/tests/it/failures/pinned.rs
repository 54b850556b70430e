//! Pinned cases of this repository: planted bugs that a run caught, after shrinking. Each case must
//! violate its recorded invariant with the bug planted, and pass without it.
//!
//! `stormglass pin CASE` adds a case.

use std::path::Path;

use stormglass::pinned;
use stormglass_topologies::Registry;

#[test]
#[ignore = "slow: a few seconds"]
fn medium_every_pinned_case_is_kept() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("regressions");
    pinned::assert_kept(folder, &Registry::default());
}
