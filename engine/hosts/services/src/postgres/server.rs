//! Finds the installed PostgreSQL, prepares a cluster, and starts private copies of it.
//!
//! A server listens only on a Unix socket in a folder that no other user can enter. For root it
//! runs as `nobody`, because PostgreSQL refuses to run as root.

use std::cmp::Reverse;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, fs, io, thread};

use rustix::process::{Pid, Signal, geteuid, kill_process};

use super::backend::Backend;
use super::sql::{DISABLED_SETTINGS, rewrite};

/// The superuser. A dump often names `postgres` as an owner, so that name stays free.
pub(super) const ADMIN: &str = "stormglass";
pub(super) const APPLICATION: &str = "app";
const MIN_VERSION: u32 = 13;
const TEMPLATE: &str = "template";
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// The folders whose subfolders are installations: those of Debian, Red Hat and Homebrew.
const PREFIXES: [&str; 4] = ["/usr/lib/postgresql", "/usr", "/opt/homebrew/opt", "/usr/local/opt"];

/// With the last three, a backend says that it waits for a lock, after its check for a deadlock.
const SETTINGS: &str = "listen_addresses= port=5432 fsync=off full_page_writes=off autovacuum=off \
    jit=off timezone=UTC shared_buffers=16MB max_connections=200 max_prepared_transactions=20 \
    max_parallel_workers_per_gather=0 synchronize_seqscans=off wal_level=minimal max_wal_senders=0 \
    dynamic_shared_memory_type=mmap log_min_messages=fatal lc_messages=C \
    deadlock_timeout=1ms log_lock_waits=on client_min_messages=log";

/// Waits for the end of this process, even by `SIGKILL`, and then stops the servers and removes
/// their folder. Backends leave the process group of their server, so only that can end them.
const CLEANER: &str = r#"trap '' HUP INT TERM
read -r line
for lock in "$0"/*/postmaster.pid; do
  read -r server <"$lock" && kill -s QUIT "$server" || continue
  for second in 1 2 3 4 5 6 7 8; do [ -e "$lock" ] && sleep 1; done
done
rm -rf "$0" || { sleep 2; rm -rf "$0"; }"#;

/// Runs after the user's SQL. It lets the application act as each role, without being a superuser.
const FINISH: &str = "DO $$ DECLARE role name; BEGIN
  FOR role IN SELECT rolname FROM pg_roles WHERE rolname !~ '^(pg_|stormglass$)' LOOP
    EXECUTE format('ALTER ROLE %I NOSUPERUSER', role);
    IF role <> 'app' THEN EXECUTE format('GRANT %I TO app', role); END IF;
  END LOOP; END $$";

/// Returns the folders that have the programs: that of `STORMGLASS_POSTGRES`, or else those on the
/// path, and then the installations from the newest on.
fn program_folders() -> Vec<PathBuf> {
    let mut folders = Vec::from_iter(env::var_os("STORMGLASS_POSTGRES").map(PathBuf::from));
    if folders.is_empty() {
        let entries = PREFIXES.iter().flat_map(fs::read_dir).flatten().flatten();
        folders.extend(entries.map(|entry| entry.path().join("bin")));
        folders.sort_by_cached_key(|folder| Reverse(first_number(&folder.to_string_lossy())));
        folders.splice(0..0, env::var_os("PATH").iter().flat_map(env::split_paths));
    }
    folders.retain(|folder| {
        ["initdb", "postgres", "psql"].iter().all(|name| folder.join(name).is_file())
    });
    folders.into_iter().flat_map(std::path::absolute).collect()
}

pub(super) fn is_installed() -> bool {
    match env::var_os("STORMGLASS_POSTGRES") {
        Some(folder) => folder != "embedded",
        None => !program_folders().is_empty(),
    }
}

fn first_number(text: &str) -> Option<u32> {
    text.split(|letter: char| !letter.is_ascii_digit()).find_map(|word| word.parse().ok())
}

/// A cluster with the user's schema, and the folder of its copies.
#[derive(Debug)]
pub(super) struct Cluster {
    programs: PathBuf,
    folder: PathBuf,
    /// The user and group ids of the servers, if they are not those of this process.
    owner: Option<(u32, u32)>,
    /// The database that has the schema.
    pub(super) database: String,
    cleaner: Child,
}

/// Turns each `\connect` into a comment, unless the SQL creates a database to connect to.
fn without_lone_connect(sql: &str) -> String {
    let creates_database = sql.to_lowercase().contains("create database");
    let connects = |line: &str| line.starts_with("\\connect ") || line.starts_with("\\c ");
    let lines = sql.split_inclusive('\n');
    lines.map(|line| if connects(line) && !creates_database { "--\n" } else { line }).collect()
}

impl Cluster {
    pub(super) fn create(file: &str, schema: &str) -> Result<Cluster, String> {
        let no_folder = |error| format!("the folder of the database cannot be made: {error}");
        let mut cluster = Cluster::in_new_folder().map_err(no_folder)?;
        cluster.programs = cluster.find_programs()?;
        let mut initdb = cluster.command(&cluster.programs.join("initdb"));
        initdb.args(["-N", "-A", "trust", "-U", ADMIN, "-E", "UTF8", "--locale=C"]);
        run(initdb.args(["--wal-segsize=1", TEMPLATE]))?;
        let (server, mut admin) = cluster.start(TEMPLATE, "template1")?;
        admin.query(include_str!("setup.sql"))?;
        admin.query("CREATE DATABASE app OWNER app")?;
        admin.query("DROP DATABASE postgres")?;
        drop(admin);
        let loaded = cluster.load(schema).and_then(|()| server.database_with_tables());
        cluster.database = loaded.map_err(|error| format!("{file}: {error}"))?;
        let mut admin = server.connect(ADMIN, &cluster.database)?;
        admin.query(FINISH)?;
        // Each run copies all files, so the other databases go.
        admin.query("UPDATE pg_database SET datistemplate = false")?;
        let others =
            "SELECT quote_ident(datname) FROM pg_database WHERE datname <> current_database()";
        for name in admin.query(others)?.concat() {
            admin.query(&format!("DROP DATABASE {name}"))?;
        }
        server.stop();
        Ok(cluster)
    }

    /// Returns the first folder whose programs are recent, and can be run by the owner.
    fn find_programs(&self) -> Result<PathBuf, String> {
        let is_usable = |folder: &&PathBuf| {
            let output = self.command(&folder.join("initdb")).arg("--version").output();
            output.is_ok_and(|output| {
                first_number(&String::from_utf8_lossy(&output.stdout)) >= Some(MIN_VERSION)
            })
        };
        let folders = program_folders();
        match (folders.iter().find(is_usable), folders.first()) {
            (Some(folder), _) => Ok(folder.clone()),
            (_, Some(folder)) => Err(format!(
                "the PostgreSQL in {} is older than {MIN_VERSION}, or cannot be run; for root, the \
                 user `nobody` must be able to read it",
                folder.display()
            )),
            _ if let Ok(folder) = env::var("STORMGLASS_POSTGRES") => {
                Err(format!("STORMGLASS_POSTGRES is {folder}, which lacks `initdb` or `psql`"))
            }
            _ => Err(
                "PostgreSQL is not installed: install `postgresql` with apt, conda or Homebrew, \
                 or set STORMGLASS_POSTGRES to the folder of `initdb`"
                    .into(),
            ),
        }
    }

    fn in_new_folder() -> io::Result<Cluster> {
        let id = |option| {
            let output = Command::new("id").args([option, "nobody"]).output()?;
            String::from_utf8_lossy(&output.stdout).trim().parse().map_err(io::Error::other)
        };
        let owner = if geteuid().is_root() { Some((id("-u")?, id("-g")?)) } else { None };
        let folder = tempfile::Builder::new()
            .prefix("stormglass-postgres-")
            .permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700))
            .tempdir()?;
        if let Some((user, group)) = owner {
            std::os::unix::fs::chown(&folder, Some(user), Some(group))?;
        }
        let mut cleaner = Command::new("/bin/sh");
        cleaner.args(["-c", CLEANER]).arg(folder.path()).process_group(0);
        // It signals the process ids in files that the owner of the servers can write.
        if let Some((user, group)) = owner {
            cleaner.uid(user).gid(group).current_dir("/");
        }
        let cleaner =
            cleaner.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        let (programs, database) = Default::default();
        Ok(Cluster { programs, folder: folder.keep(), owner, database, cleaner })
    }

    /// Returns a command that runs in the folder, as its owner, and that Ctrl-C does not reach.
    fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        command
            .env_clear()
            .envs(env::vars_os().filter(|(name, _)| name == "PATH" || name == "LD_LIBRARY_PATH"));
        command.env("LC_ALL", "C").current_dir(&self.folder).process_group(0).stdin(Stdio::null());
        if let Some((user, group)) = self.owner {
            command.uid(user).gid(group);
        }
        command
    }

    /// Runs the user's SQL with `psql`, which also reads the data and the commands of a dump.
    fn load(&self, schema: &str) -> Result<(), String> {
        if schema.starts_with("PGDMP") {
            return Err(
                "it is an archive of `pg_dump`; convert it with `pg_restore -f FILE`".into()
            );
        }
        let mut psql = self.command(&self.programs.join("psql"));
        psql.args(["-X", "-q", "-U", "app", "-d", "app", "-h"]).arg(self.folder.join(TEMPLATE));
        psql.args(["-c", "SET client_min_messages = error; SELECT setseed(0)", "-f", "-"]);
        let input = (|| {
            let mut file = tempfile::tempfile()?;
            io::Write::write_all(&mut file, rewrite(&without_lone_connect(schema)).as_bytes())?;
            io::Seek::rewind(&mut file).map(|()| file)
        })();
        let errors = run(psql.stdin(input.map_err(|error| error.to_string())?))?;
        // The application owns everything, so it needs none of the roles that a dump names.
        let is_harmless =
            |line: &&str| line.contains("role \"") || line.contains("\"app\" already");
        let is_error = |line: &&str| line.contains("ERROR: ") || line.contains("error: ");
        match errors.lines().filter(is_error).find(|line| !is_harmless(line)) {
            Some(line) => Err(line.replace("psql:<stdin>:", "line ").replace(" ERROR: ", "")),
            None => Ok(()),
        }
    }

    /// Starts a server on a copy of the cluster, and connects to it as the superuser. Only a copy
    /// of the files repeats the ids of new tables and transactions.
    pub(super) fn start_copy(&self, name: &str) -> Result<(Server, Backend), String> {
        run(self.command("cp".as_ref()).args(["-Rp", TEMPLATE, name]))?;
        self.start(name, &self.database)
    }

    fn start(&self, name: &str, database: &str) -> Result<(Server, Backend), String> {
        let (folder, mut postgres) =
            (self.folder.join(name), self.command(&self.programs.join("postgres")));
        postgres.args(["-D", name, "-k"]).arg(&folder);
        let dummies = DISABLED_SETTINGS.map(|setting| format!("stormglass.{setting}=0"));
        for setting in SETTINGS.split_whitespace().chain(dummies.iter().map(String::as_str)) {
            postgres.args(["-c", setting]);
        }
        let not_started = |error: io::Error| format!("PostgreSQL cannot be started: {error}");
        let log = tempfile::tempfile().map_err(not_started)?;
        postgres.stdout(Stdio::null()).stderr(log.try_clone().map_err(not_started)?);
        let process = postgres.spawn().map_err(not_started)?;
        let (mut server, began) = (Server { process, folder, is_kept: false }, Instant::now());
        while began.elapsed() < START_TIMEOUT && matches!(server.process.try_wait(), Ok(None)) {
            if let Ok(admin) = server.connect(ADMIN, database) {
                return Ok((server, admin));
            }
            thread::sleep(Duration::from_millis(5));
        }
        _ = io::Seek::rewind(&mut &log);
        Err(not_started(io::Error::other(io::read_to_string(log).unwrap_or_default())))
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // Waiting closes its input first.
        _ = self.cleaner.wait();
    }
}

/// Runs a program, and returns its standard error.
fn run(command: &mut Command) -> Result<String, String> {
    let name = command.get_program().display().to_string();
    let output = command.output().map_err(|error| format!("{name} cannot be run: {error}"))?;
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    if output.status.success() { Ok(errors) } else { Err(format!("{name} has failed: {errors}")) }
}

/// A running server. Dropping it stops it, and removes its files.
#[derive(Debug)]
pub(super) struct Server {
    process: Child,
    folder: PathBuf,
    is_kept: bool,
}

impl Server {
    pub(super) fn socket(&self) -> io::Result<UnixStream> {
        UnixStream::connect(self.folder.join(".s.PGSQL.5432"))
    }

    /// Connects for the simulator. No function of the application is on its search path.
    pub(super) fn connect(&self, user: &str, database: &str) -> Result<Backend, String> {
        let parameters = [("user", user), ("database", database), ("client_min_messages", "error")];
        let mut backend = Backend::open(self.socket(), parameters.into_iter())?;
        backend.query("SET search_path = pg_catalog")?;
        Ok(backend)
    }

    /// Returns the database in which the user's SQL has created tables, or else the default one.
    fn database_with_tables(&self) -> Result<String, String> {
        const TABLES: &str = "SELECT FROM pg_stat_user_tables WHERE schemaname <> 'stormglass'";
        let (mut admin, mut filled) = (self.connect(ADMIN, APPLICATION)?, Vec::new());
        for name in admin.query("SELECT datname FROM pg_database WHERE NOT datistemplate")?.concat()
        {
            if !self.connect(ADMIN, &name)?.query(TABLES)?.is_empty() {
                filled.push(name);
            }
        }
        match &filled[..] {
            [] => Ok(APPLICATION.into()),
            [name] => Ok(name.clone()),
            _ => Err(format!("it fills the databases {}, but a run has one", filled.join(" and "))),
        }
    }

    /// Shuts the server down in order, and keeps its files.
    fn stop(mut self) {
        self.is_kept = true;
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Ok(None) = self.process.try_wait() {
            let signal = if self.is_kept { Signal::INT } else { Signal::QUIT };
            _ = kill_process(Pid::from_child(&self.process), signal);
            _ = self.process.wait();
        }
        if !self.is_kept {
            _ = fs::remove_dir_all(&self.folder);
        }
    }
}
