//! The shipped scenarios of `stormglass-scenarios`, as examples for this crate's tests. Only their
//! texts are used, because that crate links another build of `Scenario`.

pub(crate) use stormglass_scenarios::catalog::find;

use crate::problem::Diagnostic;
use crate::scenario::Scenario;

pub(crate) fn load(
    name: &str,
    settings: &[impl Into<crate::scenario::Override> + Clone],
) -> Result<Scenario, Diagnostic> {
    Scenario::parse_with(find(name).expect(name), &format!("{name}.toml"), settings)
}
