//! Finds the SQL, the jar and the configuration that the paths of a project stand for.
//!
//! A *manifest* is a Kubernetes resource of the Flink operator. A file is *left out* if it is not
//! part of the job, and *unread* if it may affect the job but cannot be understood.

use std::path::Path;

use stormglass_flink::config::FlinkConfig;
use stormglass_flink::project::content::FileContent;
use stormglass_flink::project::dbt::DbtModels;
use stormglass_flink::project::deployment::Deployment;
use stormglass_flink::project::manifest::{
    ManifestJob, ManifestScript, config_map_scripts, session_cluster,
};
use stormglass_flink::project::source_files::is_parsed;
use stormglass_flink::project::{SqlFile, SqlRole};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Override, is_script};
use stormglass_format::yaml::error_at;
use stormglass_sql_plan::FlinkVersion;

use super::checkout::{BUILD_FOLDERS, Checkout, PROJECT_FILE, join, parent};
use super::file::ProjectFile;

const DBT_PROJECT: &str = "dbt_project.yml";
/// Files and folders that mark a folder from which a container image may be built.
const BUILD_ROOTS: [&str; 5] = [".git", "Dockerfile", "pom.xml", "build.gradle", PROJECT_FILE];
/// Extensions of the files in a folder whose type is detected from their content.
const EXAMINED: [&str; 8] = ["sql", "fql", "flinksql", "hql", "ddl", "yaml", "yml", "flux"];

#[derive(Debug, Default)]
pub(super) struct ProjectSources {
    pub(super) checkout: Checkout,
    pub(super) file: ProjectFile,
    pub(super) sql: Vec<SqlFile>,
    /// The manifest's path, and its job.
    pub(super) manifest: Option<(String, ManifestJob)>,
    /// The path of the manifest of its session cluster, if that is another file.
    pub(super) cluster: Option<String>,
    pub(super) jar: Option<String>,
    pub(super) notes: Vec<String>,
    pub(super) left_out: Vec<(String, &'static str)>,
    /// The files that may affect the script but are not understood, each with a line and the
    /// reason.
    pub(super) unread: Vec<(String, Option<usize>, &'static str)>,
    /// The files of the named folders that deploy a job.
    pub(super) deployments: Vec<(String, Deployment)>,
    /// The source files that have the code of functions.
    pub(super) function_sources: Vec<String>,
    /// For each source file with SQL: all its other code, and the part of that code that affects
    /// the job.
    pub(super) code: Vec<[String; 2]>,
    /// The configurations in the named folders.
    found_configs: Vec<String>,
}

/// Returns the error for a file that is not a job, saying what it seems to be.
pub(crate) fn refusal(path: &str, content: FileContent) -> Diagnostic {
    let (what, help) = match content {
        FileContent::Flux => ("a Storm Flux file", "name it alone, with `run` or `campaign`"),
        FileContent::FlinkConfig => {
            ("a Flink configuration", "name the job, and give this file as --flink-config")
        }
        FileContent::Compose => ("a Docker Compose file", "name the folder with the SQL"),
        FileContent::Json => (
            "JSON, not a scenario",
            "use `replay` for a case, `run --fault-plan` for a plan, --input TABLE=FILE for rows",
        ),
        FileContent::SourceCode => ("source code", "name its jar, or a Python or Java file"),
        FileContent::Binary => ("binary data", "name the job, and give rows as --input TABLE=FILE"),
        FileContent::ProjectFile => ("a project file", "name it alone"),
        _ => (
            "something other than SQL",
            "name a script, a folder, a Flink manifest or a dbt project",
        ),
    };
    Diagnostic::new(path, format!("this seems to be {what}")).help(help)
}

impl ProjectSources {
    /// Collects the sources of the project `name`, starting from its project file if it has one.
    /// Paths are relative to `root`, which is empty for the working directory.
    pub(super) fn find(root: &Path, name: &str, settings: &[Override]) -> Result<Self, Diagnostic> {
        let checkout = Checkout(root.into());
        let inside = join(name, PROJECT_FILE);
        let path = if checkout.real(&inside).is_file() { inside.as_str() } else { name };
        let mut file = ProjectFile::default();
        match checkout.content(path) {
            FileContent::ProjectFile => {
                checkout.confine(parent(path), path)?;
                file = ProjectFile::parse(&checkout.read(path)?, path)?;
                for named in file.paths() {
                    checkout.confine(parent(path), named)?;
                    if root.as_os_str().is_empty() && !checkout.real(named).exists() {
                        checkout
                            .read(named)
                            .map_err(|problem| problem.help(format!("correct {path}")))?;
                    }
                }
                let rows =
                    file.samples.values().flat_map(|sample| checkout.walk(Path::new(sample), &[]));
                rows.flatten().try_for_each(|inner| checkout.confine(parent(path), &inner))?;
            }
            _ => file.scripts.push(name.into()),
        }
        file.apply(settings)?;
        // Report a missing excluded path only in the working directory, because another revision
        // may lack it.
        if let Some(path) = file.exclude.iter().find(|path| !checkout.real(path).exists())
            && root.as_os_str().is_empty()
        {
            let problem = Diagnostic::new(path, "this excluded path does not exist");
            return Err(problem.help("write it as it appears in error messages, or remove it"));
        }
        let lists = [
            (file.init.clone(), SqlRole::Init),
            (file.scripts.clone(), SqlRole::Named),
            (file.catalog.clone(), SqlRole::Catalog),
        ];
        let mut sources = ProjectSources { checkout, file, ..ProjectSources::default() };
        for (paths, role) in lists {
            paths.iter().try_for_each(|path| sources.add(path, role))?;
        }
        if let (None, Some(path)) = (&sources.manifest, &sources.file.config)
            && sources.checkout.content(path) == FileContent::Manifest
        {
            let job = ManifestJob::parse(&sources.checkout.read(path)?, path)?;
            sources.manifest = Some((path.clone(), job));
        }
        sources.add_cluster()?;
        sources.choose_config();
        let mut left_out = std::mem::take(&mut sources.left_out);
        let is_excluded = |sql: &mut SqlFile| is_within(&sql.path, &sources.file.exclude);
        left_out.extend(sources.sql.extract_if(.., is_excluded).map(|sql| (sql.path, "excluded")));
        Ok(ProjectSources { left_out, ..sources })
    }

    /// Uses the configuration file that was found in the folders, if there is exactly one and the
    /// job has no other.
    fn choose_config(&mut self) {
        let mut found = std::mem::take(&mut self.found_configs);
        let chosen = self.file.config.as_slice();
        found.retain(|path| !is_within(path, chosen));
        if self.file.config.is_some() || self.manifest.is_some() {
            let reason = "configuration; see --flink-config";
            self.left_out.extend(found.into_iter().map(|path| (path, reason)));
        } else if let [only] = &found[..] {
            self.notes.push(format!("the configuration is {only}"));
            self.file.config = found.pop();
        } else {
            let reason = "configurations; choose one with --flink-config";
            self.unread.extend(found.into_iter().map(|path| (path, None, reason)));
        }
    }

    /// Adds a file or folder, according to its content.
    fn add(&mut self, path: &str, role: SqlRole) -> Result<(), Diagnostic> {
        if self.checkout.real(path).is_dir() {
            return self.add_folder(path, role);
        }
        match self.checkout.content(path) {
            _ if is_parsed(path) && self.checkout.real(path).is_file() => {
                self.add_source_file(path)
            }
            FileContent::Manifest if role == SqlRole::Named => self.add_manifest(path),
            FileContent::DbtProject if role == SqlRole::Named => self.add_dbt(parent(path), None),
            FileContent::DbtManifest if role == SqlRole::Named => {
                self.add_dbt(parent(path).parent().unwrap_or(Path::new("..")), Some(path))
            }
            FileContent::Sql => self.add_sql(path, role),
            _ if !self.checkout.real(path).is_file() => self.add_sql(path, role),
            other => Err(refusal(path, other)),
        }
    }

    fn has(&self, path: &str) -> bool {
        self.sql.iter().any(|known| join("", &known.path) == join("", path))
    }

    fn add_sql(&mut self, path: &str, role: SqlRole) -> Result<(), Diagnostic> {
        if !self.has(path) {
            let is_excluded = is_within(path, &self.file.exclude);
            let text = if is_excluded { String::new() } else { self.checkout.read(path)? };
            self.sql.push(SqlFile { path: path.into(), line: 1, text, role });
        }
        Ok(())
    }

    /// Adds what a folder contains. In order of precedence, the job is a dbt project, the job of
    /// the only manifest, or all SQL files and embedded SQL.
    fn add_folder(&mut self, folder: &str, role: SqlRole) -> Result<(), Diagnostic> {
        let mut paths = self.checkout.walk(Path::new(folder), &BUILD_FOLDERS)?;
        let is_other_project = |path: &&String| {
            Path::new(path).ends_with(PROJECT_FILE)
                && **path != join("", &self.file.path)
                && !is_within(path, &self.file.exclude)
        };
        if let Some(nested) = paths.iter().find(is_other_project)
            && role == SqlRole::Named
        {
            let problem = Diagnostic::new(nested, "this is a project within the named folder");
            return Err(problem.help("name its own folder, or --exclude that"));
        }
        let mut embedded_sql = Vec::new();
        if role == SqlRole::Named {
            let included = Vec::from_iter(
                paths.iter().filter(|path| !is_within(path, &self.file.exclude)).cloned(),
            );
            embedded_sql = self.read_embedded_sql(folder, &included)?;
            self.read_deployments(folder, &included)?;
        }
        let is_examined = |path: &str| has_ending(path, &EXAMINED);
        paths.retain(|path| {
            is_script(path) || is_examined(path) && !is_within(path, &self.file.exclude)
        });
        let mut candidates = paths.iter().filter(|path| !is_within(path, &self.file.exclude));
        candidates.try_for_each(|path| self.checkout.confine(Path::new(folder), path))?;
        let contents = Vec::from_iter(paths.iter().map(|path| (path, self.checkout.content(path))));
        let files_of = |wanted: FileContent| {
            Vec::from_iter(
                contents.iter().filter(|entry| entry.1 == wanted).map(|entry| entry.0.clone()),
            )
        };
        let (sql, mut manifests) = (files_of(FileContent::Sql), files_of(FileContent::Manifest));
        if role != SqlRole::Named && !sql.is_empty() {
            return sql.iter().try_for_each(|path| self.add_sql(path, role));
        }
        if let [project] = &files_of(FileContent::DbtProject)[..]
            && sql.iter().all(|path| Path::new(path).starts_with(parent(project)))
        {
            return self.add_dbt(parent(project), None);
        }
        manifests.retain(|manifest| {
            self.checkout.read(manifest).is_ok_and(|text| text.contains("kind: Flink"))
        });
        let clusters =
            Vec::from_iter(manifests.iter().flat_map(|manifest| self.clusters_of(manifest)));
        let jobs = Vec::from_iter(
            manifests.iter().filter(|manifest| !clusters.contains(manifest)).cloned(),
        );
        // An application's own configuration can also have Flink keys. A configuration with only
        // addresses says nothing about the cluster.
        let is_cluster_config = |path: &String| {
            let text = self.checkout.read(path).unwrap_or_default();
            let config = FlinkConfig::parse(&text, path, FlinkVersion::Any);
            config.map_or(path.contains("flink"), |config| {
                config.has_mostly_known_keys() && config.has_effect()
            })
        };
        let configs = Vec::from_iter(
            files_of(FileContent::FlinkConfig).into_iter().filter(is_cluster_config),
        );
        for (_, deployment) in
            self.deployments.iter_mut().filter(|entry| configs.contains(&entry.0))
        {
            deployment.settings.clear();
        }
        self.found_configs.extend(configs);
        let mut embedded =
            Vec::from_iter(self.deployments.iter_mut().flat_map(|entry| entry.1.scripts.drain(..)));
        let has_embedded_sql = embedded_sql
            .iter()
            .any(|source_file| source_file.has_sql || !source_file.unread.is_empty());
        let is_empty = sql.is_empty() && embedded.is_empty() && !has_embedded_sql;
        if let [manifest] = &jobs[..] {
            match self.add_manifest(manifest) {
                // The manifest defines the job, so other SQL is left out.
                Ok(()) if self.jar.is_none() || sql.is_empty() => {
                    let mut others = Vec::from_iter(sql.into_iter().filter(|path| !self.has(path)));
                    others.extend(
                        embedded_sql
                            .extract_if(.., |source_file| {
                                source_file.has_sql && source_file.launches.is_empty()
                            })
                            .map(|source_file| source_file.path),
                    );
                    others.retain(|_| self.jar.is_none());
                    embedded_sql.retain(|_| self.jar.is_none());
                    self.add_embedded_sql(embedded_sql, true);
                    self.left_out
                        .extend(others.into_iter().map(|path| (path, "not in the manifest")));
                    return Ok(());
                }
                // The manifest names a jar, but the folder has SQL files, which take precedence.
                Ok(()) => (self.jar, self.manifest) = (None, None),
                Err(problem) if is_empty => return Err(problem),
                // The manifest's jar is presumably built from the source files, so use their SQL,
                // with the manifest as the configuration.
                Err(_) if has_embedded_sql && self.file.config.is_none() => {
                    self.notes.push(format!("the configuration is {manifest}"));
                    self.file.config = Some(manifest.clone());
                    manifests.clear();
                }
                Err(problem) => self.notes.push(format!("{}: {}", problem.source, problem.message)),
            }
        }
        if is_empty && self.unread.is_empty() {
            let help = match [jobs, files_of(FileContent::Flux)].concat() {
                none if none.is_empty() => "name a script, a jar, a manifest or a scenario".into(),
                jobs => format!("name one of its jobs: {}", jobs.join(", ")),
            };
            return Err(Diagnostic::new(folder, "this folder has no SQL file").help(help));
        }
        for path in manifests {
            self.leave_out_manifest(path);
        }
        self.add_embedded_sql(embedded_sql, !sql.is_empty());
        self.sql.append(&mut embedded);
        let is_named =
            |path: &String| self.file.scripts.iter().any(|script| join("", script) == *path);
        let found = Vec::from_iter(sql.iter().filter(|path| !is_named(path)));
        found.into_iter().try_for_each(|path| self.add_sql(path, SqlRole::Found))
    }

    /// Adds the compiled models of the dbt project in `folder`.
    fn add_dbt(&mut self, folder: &Path, manifest: Option<&str>) -> Result<(), Diagnostic> {
        let path = manifest.map_or(join(folder, "target/manifest.json"), String::from);
        let (folder, help) = (join(folder, ""), "run `dbt compile`");
        let text = self.checkout.read(&path).map_err(|problem| problem.help(help))?;
        let read = |path: &str| self.checkout.read(path).ok();
        let models = DbtModels::parse(&text, &path, Path::new(&folder), &read)?;
        let written = Path::new(&folder).join("models");
        if read(&join(&folder, DBT_PROJECT)).is_some() && self.checkout.real(&written).is_dir() {
            let is_new = |path: &String| is_script(path) && !models.known.contains(path);
            let new_models = self.checkout.walk(&written, &[])?.into_iter().filter(is_new);
            self.left_out
                .extend(new_models.map(|path| (path, "disabled, or newer than `dbt compile`")));
        }
        if !models.undeclared.is_empty() && self.file.catalog.is_empty() {
            let tables = models.undeclared.join(", ");
            self.notes.push(format!(
                "dbt lacks the types or connector of {tables}; --catalog FILE can declare them"
            ));
        }
        self.sql.extend(models.files);
        self.left_out.extend(models.left_out);
        Ok(())
    }

    /// Adds the SQL or the jar that a manifest names. Changes nothing if it fails.
    fn add_manifest(&mut self, path: &str) -> Result<(), Diagnostic> {
        if let Some((first, _)) = &self.manifest {
            let problem =
                Diagnostic::new(path, format!("the job has the manifest {first} already"));
            return Err(problem.help("open one at a time"));
        }
        let job = ManifestJob::parse(&self.checkout.read(path)?, path)?;
        let lacks = |what: String| {
            error_at(path, job.line, format!("this is a manifest {what}"))
                .help(format!("name the script or jar, and add --flink-config {path}"))
        };
        let missing = |name: &str| lacks(format!("whose job `{name}` is not in the project"));
        let mut files = Vec::new();
        for script in &job.scripts {
            files.push(match script {
                ManifestScript::Inline(file) => file.clone(),
                ManifestScript::Path(name) if let Some(file) = self.mounted(path, name) => file,
                ManifestScript::Path(name) => {
                    let path =
                        self.local(path, name, &BUILD_FOLDERS)?.ok_or_else(|| missing(name))?;
                    SqlFile {
                        text: self.checkout.read(&path)?,
                        path,
                        line: 1,
                        role: SqlRole::Named,
                    }
                }
            });
        }
        if files.is_empty() {
            let none = || lacks("that names no job: `spec.job` has no `jarURI` and no SQL".into());
            let jar = job.jar.as_ref().ok_or_else(none)?;
            self.jar = Some(self.local(path, jar, &[])?.ok_or_else(|| missing(jar))?);
        }
        self.sql.extend(files);
        self.manifest = Some((path.into(), job));
        Ok(())
    }

    /// Finds the files next to a session job's manifest that define its session cluster.
    fn clusters_of(&self, manifest: &str) -> Vec<String> {
        let read = |path: &str| self.checkout.read(path).unwrap_or_default();
        let job = ManifestJob::parse(&read(manifest), manifest).unwrap_or_default();
        let Some(name) = job.missing_cluster else { return Vec::new() };
        let mut paths = self.yaml_beside(manifest);
        paths.retain(|path| !is_within(path, &self.file.exclude));
        paths.retain(|path| session_cluster(&read(path)).as_ref() == Some(&name));
        paths
    }

    /// Finds the session cluster of the manifest's job, which provides its release and image.
    fn add_cluster(&mut self) -> Result<(), Diagnostic> {
        let Some((path, job)) = &self.manifest else { return Ok(()) };
        let Some(name) = &job.missing_cluster else { return Ok(()) };
        match &self.clusters_of(path)[..] {
            [cluster] => {
                let ManifestJob { release, image, .. } =
                    ManifestJob::parse(&self.checkout.read(cluster)?, cluster)?;
                self.manifest = Some((path.clone(), ManifestJob { release, image, ..job.clone() }));
                self.notes.push(format!("the session cluster is {cluster}"));
                self.cluster = Some(cluster.clone());
            }
            [] if self.file.config.is_some() => {}
            [] => self.notes.push(format!(
                "the session cluster `{name}` has Flink's defaults, unless --flink-config is given"
            )),
            several => {
                let message = format!("the cluster `{name}` can be {}", several.join(" or "));
                return Err(Diagnostic::new(path, message).help("--exclude all but one"));
            }
        }
        Ok(())
    }

    fn yaml_beside(&self, manifest: &str) -> Vec<String> {
        let mut paths = self.checkout.walk(parent(manifest), &BUILD_FOLDERS).unwrap_or_default();
        paths.retain(|path| path.ends_with(".yaml") || path.ends_with(".yml"));
        paths.retain(|path| self.checkout.confine(parent(manifest), path).is_ok());
        paths
    }

    /// Finds a script in a `ConfigMap` of the manifest, or in the only one beside it that has it.
    fn mounted(&self, manifest: &str, name: &str) -> Option<SqlFile> {
        let in_file = |path: &str| {
            let scripts = config_map_scripts(&self.checkout.read(path).unwrap_or_default(), path);
            scripts.into_iter().filter(|(key, _)| Path::new(name).ends_with(key))
        };
        let mut matches = Vec::from_iter(in_file(manifest));
        if matches.is_empty() {
            matches.extend(self.yaml_beside(manifest).iter().flat_map(|path| in_file(path)));
        }
        matches.pop().filter(|_| matches.is_empty()).map(|(_, file)| file)
    }

    /// Finds the local file whose path shares the longest suffix with a path in a container. The
    /// search widens from the manifest's folder up to the repository or the working directory.
    fn local(
        &self,
        manifest: &str,
        name: &str,
        skipped: &[&str],
    ) -> Result<Option<String>, Diagnostic> {
        let common_suffix = |path: &String| {
            let parts = Path::new(path).iter().rev().zip(Path::new(name).iter().rev());
            parts.take_while(|(ours, theirs)| ours == theirs).count()
        };
        for (level, folder) in parent(manifest).ancestors().enumerate() {
            let has = |entry: &str| self.checkout.real(folder.join(entry)).exists();
            if level > 0 && folder != Path::new("") && !BUILD_ROOTS.into_iter().any(has) {
                continue;
            }
            let mut paths = self.checkout.walk(folder, skipped)?;
            paths.retain(|path| !is_within(path, &self.file.exclude));
            let best = paths.iter().map(common_suffix).max().unwrap_or(0).max(1);
            paths.retain(|path| common_suffix(path) == best);
            if paths.len() > 1 {
                let message = format!("`{name}` can be {}", paths.join(" or "));
                return Err(Diagnostic::new(manifest, message).help("--exclude all but one"));
            } else if !paths.is_empty() || has(".git") {
                paths.iter().try_for_each(|path| self.checkout.confine(folder, path))?;
                return Ok(paths.pop());
            }
        }
        Ok(None)
    }
}

pub(super) fn has_ending(path: &str, endings: &[&str]) -> bool {
    path.rsplit_once('.')
        .is_some_and(|(_, ending)| endings.contains(&&*ending.to_ascii_lowercase()))
}

pub(super) fn is_within(path: &str, folders: &[String]) -> bool {
    let real = |path: &str| Path::new(path).canonicalize().ok();
    folders.iter().any(|folder| {
        Path::new(&join("", path)).starts_with(folder)
            || real(path).zip(real(folder)).is_some_and(|(path, folder)| path.starts_with(folder))
    })
}
