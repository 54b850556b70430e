//! Runs the steps that turn the files of a project into one script.

use stormglass_format::problem::Diagnostic;

use super::placeholders::Variables;
use super::{JoinedScript, SqlFile, SqlRole, dbt, linker, outline, selection};

impl JoinedScript {
    /// Joins the files of the project `name`. A script that is the only file keeps its form.
    ///
    /// # Errors
    /// If a placeholder outside an option has no value, or a named file is a template of dbt.
    pub fn new(
        name: &str,
        mut files: Vec<SqlFile>,
        variables: &mut Variables<'_>,
    ) -> Result<JoinedScript, Diagnostic> {
        for file in &mut files {
            if file.role == SqlRole::Named && dbt::is_template(&file.text) {
                return Err(Diagnostic::new(&file.path, "this seems to be a model of dbt")
                    .help("run `dbt compile`, and name the folder that has dbt_project.yml"));
            }
            file.text = variables.fill(&file.text);
        }
        let mut script = JoinedScript::default();
        match &files[..] {
            [only] if only.path == name && only.line == 1 && only.role != SqlRole::SourceFile => {
                script.text.clone_from(&only.text)
            }
            _ => {
                let selected = selection::select(outline::outlines(files), &mut script);
                linker::link(&selected, &mut script);
            }
        }
        script.notes.extend(variables.account(name, &script.text)?);
        Ok(script)
    }
}
