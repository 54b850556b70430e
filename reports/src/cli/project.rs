//! Arguments that complete a project. Each is a short form of a setting under `project`.

use clap::Args;
use stormglass_format::scenario::Override;
use stormglass_harness::help::heading;

/// Arguments that add files and variables to a SQL project, or exclude files from it.
#[derive(Clone, Debug, Default, Args)]
pub struct ProjectArgs {
    /// The SQL files after the first, for commands that accept several.
    #[arg(skip)]
    pub scripts: Vec<String>,
    /// Run this SQL first, as `sql-client.sh -i` does; may be repeated
    #[arg(long, value_name = "FILE", help_heading = heading::JOB, hide_short_help = true)]
    pub init: Vec<String>,
    /// Take the declarations that the job lacks from a SQL file or folder; may be repeated
    #[arg(long, value_name = "PATH", help_heading = heading::JOB, hide_short_help = true)]
    pub catalog: Vec<String>,
    /// Set the placeholder ${NAME}, overriding the environment; may be repeated
    #[arg(long = "var", value_name = "NAME=VALUE", value_parser = variable)]
    #[arg(help_heading = heading::JOB, hide_short_help = true)]
    pub vars: Vec<(String, String)>,
    /// Leave a file or folder out of the project; may be repeated
    #[arg(long, value_name = "PATH", value_delimiter = ',')]
    #[arg(help_heading = heading::JOB, hide_short_help = true)]
    pub exclude: Vec<String>,
}

fn variable(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("write the name and its value: TOPIC=orders")?;
    Ok((name.into(), value.into()))
}

impl ProjectArgs {
    pub(crate) fn settings(&self) -> Vec<Override> {
        let lists = [
            ("scripts", &self.scripts),
            ("init", &self.init),
            ("catalog", &self.catalog),
            ("exclude", &self.exclude),
        ];
        let mut settings = Vec::new();
        for (list, paths) in lists {
            settings
                .extend(paths.iter().map(|path| Override::at(&["project", list], path.as_str())));
        }
        for (name, value) in &self.vars {
            settings.push(Override::at(&["project", "vars", name], value.as_str()));
        }
        settings
    }
}
