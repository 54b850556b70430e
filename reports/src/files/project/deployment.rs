//! Reads the Flink release and settings from a project's deployment files: manifests, Compose
//! files, images and scripts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use stormglass_flink::project::deployment::{DeployedSetting, Deployment};
use stormglass_flink::project::placeholders::Variables;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Override, flink_version, release_number};
use stormglass_sql_plan::FlinkVersion;

use super::sources::ProjectSources;

impl ProjectSources {
    /// Reads those of `paths` whose names are those of deployment files.
    pub(super) fn read_deployments(
        &mut self,
        folder: &str,
        paths: &[String],
    ) -> Result<(), Diagnostic> {
        let name =
            |path: &String| Path::new(path).file_name().unwrap_or_default().display().to_string();
        for path in paths.iter().filter(|path| Deployment::is_file_name(&name(path))) {
            let deployment = Deployment::read(&self.found_text(folder, path)?, path);
            self.deployments.push((path.clone(), deployment));
        }
        Ok(())
    }

    /// Leaves out one of several manifests. If it sets planner options (`table.*`), it is marked as
    /// unread instead, because they may affect one of the jobs.
    pub(super) fn leave_out_manifest(&mut self, path: String) {
        let reason = "manifests; name one to use it";
        let matching = self.deployments.iter_mut().filter(|(other, _)| *other == path);
        let settings = Vec::from_iter(
            matching.flat_map(|(_, deployment)| std::mem::take(&mut deployment.settings)),
        );
        match settings.iter().find(|setting| setting.key.starts_with("table.")) {
            Some(setting) => self.unread.push((path, Some(setting.line), reason)),
            None => self.left_out.push((path, reason)),
        }
    }

    /// Returns the release of the manifest, or else the one that most files name, unless one is
    /// `given`. Flink 1 and 2 have different rules, so a project that names both has no release.
    pub(super) fn choose_release(&mut self, given: Option<&str>) -> Option<String> {
        // For each release, the files and lines that name it.
        let mut places = BTreeMap::<String, Vec<String>>::new();
        let manifest_releases =
            self.manifest.iter().filter_map(|(path, job)| Some((job.release.as_ref()?, path)));
        for (release, path) in manifest_releases {
            places.insert(release.trim_start_matches('v').replace('_', "."), vec![path.clone()]);
        }
        if places.is_empty() {
            for (path, deployment) in &self.deployments {
                for (release, line) in &deployment.releases {
                    places.entry(release.clone()).or_default().push(format!("{path}:{line}"));
                }
            }
        }
        places.retain(|release, _| flink_version(release).is_ok());
        // Only the behaviour of 1.20 and 2.3 is simulated; other releases use that of the same
        // major version.
        let rules = |release: &str| match flink_version(release) {
            Ok(FlinkVersion::V1_20) => "1.20",
            _ => "2.3",
        };
        let remark = |release: &str| match release_number(release) == release_number(rules(release))
        {
            true => String::new(),
            false => format!("; the rules of {} apply", rules(release)),
        };
        if let Some(release) = given {
            let is_noted = flink_version(release).is_ok() && !remark(release).is_empty();
            if is_noted {
                self.notes.push(format!("the release is {release}{}", remark(release)));
            }
            return None;
        }
        let named =
            |(release, places): (&String, &Vec<String>)| format!("{release} ({})", places[0]);
        if BTreeSet::from_iter(places.keys().map(|release| rules(release))).len() > 1 {
            let releases = Vec::from_iter(places.iter().map(named)).join(", ");
            self.notes.push(format!(
                "the files name the releases {releases}; --flink-version \
                                     chooses"
            ));
            return None;
        }
        let most_named = places.iter().max_by_key(|(_, places)| places.len())?;
        self.notes.push(format!("the release is {}{}", named(most_named), remark(most_named.0)));
        Some(most_named.0.clone())
    }

    /// Returns the options that Compose files, images and scripts add to the cluster. If two files
    /// disagree on a planner option, the job is inconclusive. For any other option, the first value
    /// wins.
    pub(super) fn deployed_settings(&mut self, variables: &mut Variables<'_>) -> Vec<Override> {
        let (mut chosen, mut settings) = (BTreeMap::<&str, String>::new(), Vec::new());
        let mut used = Vec::new();
        // A manifest has all settings of its job, and names its SQL.
        if self.manifest.is_none() {
            for (path, deployment) in self.deployments.iter() {
                let mut unread =
                    deployment.unread_line.map(|line| (line, "SQL within other files"));
                for DeployedSetting { key, value, line } in &deployment.settings {
                    let (value, place) = (variables.fill_config(value), format!("{path}:{line}"));
                    let problem = match chosen.get(key.as_str()) {
                        _ if value.contains('$') || value.contains("{{") => "has no known value",
                        Some(first) if *first != value => "already has a different value",
                        Some(_) => continue,
                        None => {
                            let setting =
                                Override::at(&["topology", "flink-options", key], value.as_str());
                            settings.push(setting.with_origin(&place));
                            if !used.contains(&path.as_str()) {
                                used.push(path.as_str());
                            }
                            chosen.insert(key, value);
                            continue;
                        }
                    };
                    self.notes.push(format!("{place}: `{key}` {problem}, and is not set there"));
                    unread = unread.or(key.starts_with("table.").then_some((*line, "settings")));
                }
                self.unread.extend(unread.map(|(line, reason)| (path.clone(), Some(line), reason)));
            }
        }
        if !used.is_empty() && self.jar.is_none() {
            self.notes.push(format!("settings come from {}", used.join(", ")));
        }
        settings
    }
}
