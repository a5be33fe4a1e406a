//! Loads a scenario file for the simulator. A scenario can require the simulation to reach certain
//! rare situations, which are called coverage marks. A scenario can also enable a deliberately
//! planted bug. The scenario parser accepts any name for a coverage mark or a planted bug, so this
//! module checks that the names exist.

use std::path::Path;

use planted_bugs::Bug;
use scenario::Scenario;

use crate::marks::Mark;
use crate::measures::Measure;

/// Loads a scenario file. The file is rejected if it names an unknown coverage mark (in
/// `expect.marks`) or an unknown planted bug (in `plant`).
///
/// Errors: a one-line message that names the file and describes the problem.
pub(super) fn load(path: &Path) -> Result<Scenario, String> {
    let scenario = Scenario::load(path).map_err(|error| error.to_string())?;
    let file = path.display();
    if let Some(name) = scenario.expect.marks.iter().find(|name| Mark::named(name).is_none()) {
        return Err(format!("{file}: there is no mark `{name}`; `cargo sim marks` lists them"));
    }
    if let Some(name) = scenario.expect.at_most.keys().find(|name| Measure::named(name).is_none()) {
        return Err(format!(
            "{file}: there is no measure `{name}`; `cargo sim measures` lists them"
        ));
    }
    if let Some(name) = scenario.plant.as_deref().filter(|name| bug(name).is_none()) {
        return Err(format!("{file}: there is no bug `{name}`; `cargo sim sabotage` lists them"));
    }
    Ok(scenario)
}

/// Looks up one of the deliberately planted bugs by name.
pub(super) fn bug(name: &str) -> Option<Bug> {
    Bug::ALL.iter().copied().find(|bug| bug.name() == name)
}
