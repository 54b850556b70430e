//! Links the SQL client sessions of a project into one script, one after the other.
//!
//! If a statement needs an object from another file, that declaration is inserted before it.
//! Sessions share an object that they declare identically. Otherwise the later session drops and
//! redeclares it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use stormglass_format::problem::source_map::LINE_MARK;
use stormglass_sql_syntax::{Definition, ObjectKind, Statement};

use super::outline::{FileStatement, Outline, PartialName, StatementKind};
use super::{JoinedScript, NOT_NEEDED, SqlRole, source_files};

const DEFAULT_SCOPE: [&str; 2] = ["default_catalog", "default_database"];
/// Maximum length of a chain of declarations that need each other.
const MAX_DEPTH: usize = 200;

/// Indices of a file and of one of its statements.
type StatementId = (usize, usize);

struct DeclaredObject {
    /// The statement that declared it.
    by: StatementId,
    /// The text of the object's statements, and the positions of the objects that they need. Two
    /// declarations with the same meaning are interchangeable.
    meaning: String,
    /// Offset in the script.
    position: usize,
    /// The last session that declared or needed it, and the file that was running.
    session: usize,
    running: usize,
}

struct Linker<'a> {
    files: &'a [Outline],
    script: &'a mut JoinedScript,
    /// The objects by their full names.
    objects: BTreeMap<Vec<String>, DeclaredObject>,
    /// The current catalog and database.
    scope: Vec<String>,
    session: usize,
    running: usize,
    has_settings: bool,
    /// The declarations whose needs are being provided.
    pending: Vec<StatementId>,
    used: BTreeSet<StatementId>,
    /// The catalogs that no file declares, and their databases.
    assumed: BTreeSet<Vec<String>>,
}

/// Appends one session for each job file to `script`. A session runs the init files, then the
/// settings of the setup files (those without a job) that apply to it, and then the job.
pub(super) fn link(files: &[Outline], script: &mut JoinedScript) {
    let with_role = |role| (0..files.len()).filter(move |index| files[*index].file.role == role);
    let (mut order, mut seen) = (Vec::new(), BTreeSet::new());
    with_role(SqlRole::Found).for_each(|file| visit(files, file, &mut seen, &mut order));
    order.retain(|index| files[*index].file.role == SqlRole::Found);
    let (jobs, setups): (Vec<usize>, Vec<usize>) =
        order.iter().partition(|index| files[**index].is_job());
    let named = Vec::from_iter(with_role(SqlRole::Named));
    let mut sessions = Vec::from_iter(jobs.iter().map(|job| vec![*job]));
    let mut init = Vec::from_iter(with_role(SqlRole::Init));
    match jobs.is_empty() || named.iter().any(|index| files[*index].is_job()) {
        true => sessions.push(named),
        false => init.extend(named),
    }
    let (objects, pending, used, assumed) = Default::default();
    let scope = DEFAULT_SCOPE.map(String::from).to_vec();
    let (session, running, has_settings) = Default::default();
    let mut linker = Linker {
        files,
        script,
        objects,
        scope,
        session,
        running,
        has_settings,
        pending,
        used,
        assumed,
    };
    let is_below = |file: &usize, folder: &Path| path_of(&files[*file]).starts_with(folder);
    for session in &sessions {
        linker.begin_session();
        init.iter().for_each(|file| linker.run(*file));
        // A source file has no session of the SQL client.
        let is_source_file =
            session.iter().any(|job| source_files::is_parsed(&files[*job].file.path));
        if !is_source_file {
            for setup in setups.iter() {
                // The file prepares the jobs of the nearest folder that has any.
                let mut folders = path_of(&files[*setup]).ancestors();
                let folder = folders
                    .find(|folder| sessions.iter().flatten().any(|job| is_below(job, folder)));
                if folder.is_none_or(|folder| session.iter().any(|job| is_below(job, folder))) {
                    linker.prepare(*setup);
                }
            }
        }
        session.iter().for_each(|file| linker.run(*file));
    }
    let used = BTreeSet::from_iter(linker.used.iter().map(|(file, _)| &files[*file].file.path));
    let setups =
        setups.iter().map(|index| &files[*index]).filter(|outline| !outline.statements.is_empty());
    for path in BTreeSet::from_iter(setups.map(|setup| &setup.file.path)).difference(&used) {
        script.leave_out(path, NOT_NEEDED);
    }
    let running =
        sessions.iter().flatten().map(|index| &files[*index]).filter(|outline| outline.is_job());
    script.jobs = running.map(|job| job.file.path.clone()).collect();
    script.jobs.dedup();
    script.notes.extend(shared_sink(jobs.iter().map(|index| &files[*index])));
}

/// Returns a note on the first table that two jobs write: they may be versions of one job.
fn shared_sink<'a>(jobs: impl Iterator<Item = &'a Outline>) -> Option<String> {
    let mut writers = BTreeMap::new();
    for Outline { file, statements } in jobs {
        for table in statements.iter().flat_map(|statement| &statement.targets) {
            if let Some(other) =
                writers.insert(table, &file.path).filter(|other| **other != file.path)
            {
                let both = format!("{other} and {}", file.path);
                return Some(format!(
                    "{both} write `{table}`; --exclude one unless both are deployed"
                ));
            }
        }
    }
    None
}

fn path_of(outline: &Outline) -> &Path {
    Path::new(&outline.file.path)
}

/// Appends a file to `order`, after those that declare what it needs.
fn visit(files: &[Outline], file: usize, seen: &mut BTreeSet<usize>, order: &mut Vec<usize>) {
    if !seen.insert(file) {
        return;
    }
    let needs =
        files[file].statements.iter().flat_map(|statement| &statement.needs).map(PartialName::own);
    for name in BTreeSet::from_iter(needs).into_iter().filter(|name| !files[file].declares(name)) {
        for other in (0..files.len()).filter(|other| files[*other].declares(name)) {
            visit(files, other, seen, order);
        }
    }
    order.push(file);
}

fn quoted(parts: &[String]) -> String {
    Vec::from_iter(parts.iter().map(|part| format!("`{}`", part.replace('`', "``")))).join(".")
}

fn without_indent(text: &str) -> String {
    Vec::from_iter(text.lines().map(str::trim)).join("\n")
}

impl<'a> Linker<'a> {
    fn statement(&self, (file, at): StatementId) -> &'a FileStatement {
        &self.files[file].statements[at]
    }

    fn ids(&self) -> impl Iterator<Item = StatementId> {
        let files = self.files.iter().enumerate();
        files.flat_map(|(file, outline)| (0..outline.statements.len()).map(move |at| (file, at)))
    }

    fn full_name(&self, name: &PartialName) -> Vec<String> {
        [&self.scope[..name.omitted], &name.parts[..]].concat()
    }

    /// Appends a text, at the place of a statement.
    fn write_for(&mut self, id: StatementId, text: &str) {
        self.script.mark(LINE_MARK, &self.statement(id).place);
        self.script.text += &format!("{text}\n");
        self.used.insert(id);
    }

    fn write(&mut self, id: StatementId) {
        self.write_for(id, &self.statement(id).text);
    }

    fn begin_session(&mut self) {
        self.session += 1;
        if std::mem::take(&mut self.has_settings) {
            self.script.text += "RESET;\n";
        }
        self.enter(DEFAULT_SCOPE.map(String::from).to_vec());
    }

    fn enter(&mut self, scope: Vec<String>) {
        if scope != self.scope {
            self.script.text += &format!("USE {};\n", quoted(&scope));
            self.scope = scope;
        }
    }

    fn run(&mut self, file: usize) {
        self.running = file;
        (0..self.files[file].statements.len()).for_each(|at| self.execute((file, at)));
    }

    /// Runs a file without its tables and views, which are declared when a job needs them.
    fn prepare(&mut self, file: usize) {
        self.running = file;
        for at in 0..self.files[file].statements.len() {
            let statement = self.statement((file, at));
            match statement.kind {
                // The error must be reported: the statement may be meant to write rows.
                _ if statement.parsed.is_none() && !self.used.contains(&(file, at)) => {}
                StatementKind::Create(_, ObjectKind::Catalog | ObjectKind::Database, _)
                | StatementKind::Use(_)
                | StatementKind::Setting => {}
                _ => continue,
            }
            self.execute((file, at));
        }
    }

    /// Appends a statement after the declarations that it needs, and tracks its effect on the
    /// session.
    fn execute(&mut self, id: StatementId) {
        let statement = self.statement(id);
        if statement.created().is_some() {
            return self.declare(id, &[]);
        }
        self.provide_needs(id);
        match &statement.kind {
            StatementKind::Drop(name) => {
                let name = self.full_name(name);
                if self.objects.get(&name).is_some_and(|object| object.session != self.session) {
                    return;
                }
                self.provide(&name[..name.len() - 1], id.0);
                self.objects.retain(|other, _| !other.starts_with(&name));
            }
            StatementKind::Alter(name) => {
                let (name, position) = (self.full_name(name), self.script.text.len());
                if let Some(object) = self.objects.get_mut(&name) {
                    object.meaning += &without_indent(&statement.text);
                    object.position = position;
                }
            }
            StatementKind::Use(name) => {
                self.scope = self.full_name(name);
                if self.scope.len() == 1 {
                    self.scope.push(self.default_database(&self.scope));
                }
            }
            // Skip a setting from a source file whose value is an unfilled placeholder, unless it
            // is a `table.*` option.
            StatementKind::Setting
                if let Some(Statement::Set(set)) = &statement.parsed
                    && source_files::is_parsed(&self.files[id.0].file.path)
                    && set.value.contains("${")
                    && !set.key.starts_with("table.") =>
            {
                let note =
                    format!("not set, for lack of a value (--var): {} = {}", set.key, set.value);
                if !self.script.notes.contains(&note) {
                    self.script.notes.push(note);
                }
                self.used.insert(id);
                return;
            }
            StatementKind::Setting if statement.parsed.is_some() => self.has_settings = true,
            _ if self.used.contains(&id) => return,
            _ => {}
        }
        self.write(id);
    }

    fn default_database(&self, catalog: &[String]) -> String {
        match self.objects.get(catalog).and_then(|object| self.statement(object.by).parsed.as_ref())
        {
            Some(Statement::Create(_, _, Definition::Catalog(options))) => {
                let option = options.iter().find(|option| option.key == "default-database");
                option.map_or("default".into(), |option| option.value.clone())
            }
            _ => DEFAULT_SCOPE[1].into(),
        }
    }

    /// Declares the objects that a statement needs, and returns their positions.
    fn provide_needs(&mut self, id: StatementId) -> String {
        let mut positions = String::new();
        for name in &self.statement(id).needs {
            let name = self.full_name(name);
            self.provide(&name, id.0);
            positions.extend(self.objects.get(&name).map(|object| format!("{} ", object.position)));
        }
        positions
    }

    /// Writes a `CREATE` and its `changes`, unless the object exists with this meaning.
    fn declare(&mut self, id: StatementId, changes: &[StatementId]) {
        let StatementKind::Create(name, kind, modifiers) = &self.statement(id).kind else { return };
        let (name, statement_ids) = (self.full_name(name), [&[id], changes].concat());
        self.pending.push(id);
        self.provide(&name[..name.len() - 1], id.0);
        let mut meaning = self.provide_needs(id);
        self.pending.pop();
        meaning.extend(statement_ids.iter().map(|id| without_indent(&self.statement(*id).text)));
        self.used.extend(&statement_ids);
        let Linker { files, session, running, .. } = *self;
        if let Some(old) = self.objects.get_mut(&name) {
            let is_same_file = old.session == session && old.running == running;
            let is_container = matches!(kind, ObjectKind::Catalog | ObjectKind::Database);
            let is_kept = modifiers.is_conditional && old.session == session;
            // Reuse the object for `IF NOT EXISTS`, or if another file or session declared it
            // alike.
            if is_kept || !is_same_file && (is_container || old.meaning == meaning) {
                (old.session, old.running) = (session, running);
                return;
            }
            // A conflict within a file, or with the initialisation, stays an error.
            if (old.session != session || !is_same_file && files[old.running].is_job())
                && let StatementKind::Create(_, kind, how) =
                    files[old.by.0].statements[old.by.1].kind
                && kind != ObjectKind::Function
            {
                let temporary = if how.is_temporary { "TEMPORARY " } else { "" };
                let noun = if kind == ObjectKind::View { "VIEW" } else { "TABLE" };
                self.write_for(id, &format!("DROP {temporary}{noun} {};", quoted(&name)));
            }
        }
        let position = self.script.text.len();
        self.objects.insert(name, DeclaredObject { by: id, meaning, position, session, running });
        statement_ids.into_iter().for_each(|id| self.write(id));
    }

    /// Whether the name that is `written` in a statement can stand for a full name. Returns the
    /// number of parts that its file leaves open.
    fn fits(&self, id: StatementId, written: &PartialName, name: &[String]) -> Option<usize> {
        let scope = &self.statement(id).scope[..written.omitted];
        let is_catalog = self.files[id.0].file.role == SqlRole::Catalog;
        let fits = |(at, part): (usize, &Option<String>)| match part {
            Some(part) => *part == name[at],
            None if at == 1 && name[1] == self.default_database(&name[..1]) => true,
            None => is_catalog || name[at] == self.scope[at] || name[at] == DEFAULT_SCOPE[at],
        };
        (name.get(written.omitted..)? == written.parts && scope.iter().enumerate().all(fits))
            .then(|| scope.iter().filter(|part| part.is_none()).count())
    }

    /// Finds the declaration that the file `reader` most likely means. A tie gets a note.
    fn choose(&mut self, name: &[String], reader: usize) -> Option<StatementId> {
        // Prefer the most fully qualified name, then the reader's own file, then the nearest
        // folder, then a file that is not a job.
        let rank = |id: StatementId| {
            let open_parts = self.fits(id, self.statement(id).created()?, name)?;
            let file = &self.files[id.0];
            let nearness = [self.running, reader].map(|user| {
                let folders = path_of(file).iter().zip(path_of(&self.files[user]));
                folders.take_while(|(ours, theirs)| ours == theirs).count()
            });
            let rank = (Reverse(open_parts), id.0 == reader, nearness, !file.is_job());
            Some((rank, Reverse(id.0), id))
        };
        let others = self.ids().filter(|id| id.0 != self.running && !self.pending.contains(id));
        let ranked = Vec::from_iter(others.filter_map(rank));
        let (best, _, chosen) = *ranked.iter().max()?;
        let text = |id| without_indent(&self.statement(id).text);
        let rival = (ranked.iter().filter(|_| name.len() == 3))
            .find(|(rank, _, id)| *rank == best && id.0 != chosen.0 && text(*id) != text(chosen));
        if let Some((_, _, rival)) = rival {
            let [taken, other] = [chosen, *rival].map(|id| &self.files[id.0].file.path);
            let note = format!("`{}` is taken from {taken}, and differs in {other}", name[2]);
            if !self.script.notes.contains(&note) {
                self.script.notes.push(note);
            }
        }
        Some(chosen)
    }

    /// Declares an empty catalog for one that only the cluster knows, or a database in it.
    fn assume(&mut self, name: &[String]) {
        let is_unknown = |catalog_name: &str| {
            !DEFAULT_SCOPE.contains(&catalog_name)
                && !self.files.iter().any(|file| file.declares(catalog_name))
        };
        match name {
            _ if self.assumed.contains(name) || self.objects.contains_key(name) => return,
            [catalog] if is_unknown(catalog) && !catalog.ends_with("()") => {
                let options =
                    "'type' = 'generic_in_memory', 'default-database' = 'default_database'";
                self.script.text += &format!("CREATE CATALOG {} WITH ({options});\n", quoted(name));
                let note =
                    format!("no file declares the catalog `{catalog}`: it is assumed to be empty");
                self.script.notes.push(note);
            }
            [_, _] if self.assumed.contains(&name[..1]) => {
                self.script.text += &format!("CREATE DATABASE IF NOT EXISTS {};\n", quoted(name));
            }
            _ => return,
        }
        self.assumed.insert(name.to_vec());
    }

    /// Declares an object that the session lacks, if another file has it.
    fn provide(&mut self, name: &[String], reader: usize) {
        let old = self.objects.get(name).map(|object| (object.session, object.by));
        let is_known = old.is_some_and(|(session, _)| session == self.session);
        if name.is_empty() || is_known || self.pending.len() > MAX_DEPTH {
            return;
        }
        self.provide(&name[..name.len() - 1], reader);
        let Some(id) = self.choose(name, reader) else { return self.assume(name) };
        let statement = self.statement(id);
        if !statement.targets.is_empty() && old.is_some_and(|(_, by)| by == id) {
            return;
        }
        // The `ALTER` statements that belong to the declaration: later ones in its own file, and
        // those in files that are not jobs.
        let is_change = |other: &StatementId| {
            let StatementKind::Alter(table) = &self.statement(*other).kind else { return false };
            let file = &self.files[other.0];
            matches!(file.file.role, SqlRole::Found | SqlRole::Catalog)
                && (if other.0 == id.0 { *other > id } else { !file.is_job() })
                && self.fits(*other, table, name).is_some()
        };
        let changes = Vec::from_iter(self.ids().filter(is_change));
        // Declare the object in the catalog and database that its own file would be using.
        let omitted = statement.created().map_or(0, |written| written.omitted);
        let mut scope = name[..omitted].to_vec();
        scope.extend(statement.scope[omitted..].iter().map_while(Clone::clone));
        self.pending.push(id);
        self.provide(&scope, id.0);
        self.pending.pop();
        let before = self.scope.clone();
        if !before.starts_with(&scope) {
            if scope.len() == 1 {
                scope.push(self.default_database(&scope));
            }
            self.enter(scope);
        }
        self.declare(id, &changes);
        self.enter(before);
    }
}
