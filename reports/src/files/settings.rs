//! Builds the settings for sample files, facts and user-defined functions that an option or a
//! project file names.

use std::path::Path;

use stormglass_flink_jobs::JarSettings;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{FunctionSpec, Override};
use stormglass_inputs::file::is_csv;
use stormglass_multilang::{ExternalProgram, Programs, PythonFile};
use stormglass_sim::settings::SettingsValue;
use stormglass_sim::time::Span;

/// Returns the setting that `--input` stands for. The scenario finds the `file` at `path`.
pub(crate) fn input_setting(table: &str, file: &Path, path: &str) -> Override {
    let source = if is_csv(&file.to_string_lossy()) { "csv" } else { "jsonl" };
    Override::at(&["topics", table, source, "file"], path)
}

/// Returns the setting that `--input` stands for with a jar's topic.
pub(crate) fn topic_setting(topic: &str, path: &str) -> Override {
    input_setting(&JarSettings::topic_key(topic), Path::new(path), path)
}

/// Returns the setting that adds a fact, which is a user's statement about the input data. `place`
/// says where it was stated, for error messages.
pub(crate) fn fact_setting(fact: &str, place: &str) -> Override {
    Override::new("topology.facts", vec![fact.to_string()].write()).with_origin(place)
}

/// Runs a Python file, and returns the settings of its functions. The scenario finds it at `path`.
pub(crate) fn function_settings(file: &Path, path: &str) -> Result<Vec<Override>, Diagnostic> {
    let name = file.display().to_string();
    let command = vec![PythonFile::INTERPRETER.into(), name.clone()];
    let (env, folder, seed, secrets) = Default::default();
    let python = PythonFile::new(ExternalProgram {
        command,
        env,
        folder,
        seed,
        secrets,
        timeout: Span::mins(1),
        programs: Programs::allowed(),
    });
    let types = python.result_types().map_err(|why| Diagnostic::new(&name, why))?;
    if types.is_empty() {
        return Err(Diagnostic::new(&name, "no function has a known result type")
            .help("write `def f(x) -> str:`, or `@udf(result_type='STRING')`"));
    }
    let setting = |(name, returns): (String, String)| {
        let function = FunctionSpec { file: path.into(), returns }.write();
        Override::at(&["topology", "functions", &name], function)
    };
    Ok(types.into_iter().map(setting).collect())
}
