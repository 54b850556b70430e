//! Builds an application job from command-line arguments, and validates them.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use serde::de::IgnoredAny;
use serde_json::Value;
use stormglass_applications::input::{self, envelope};
use stormglass_applications::job::{
    ApplicationJob, DEFAULT_BROKERS, Executable, InputTopic, Postgres, Services, Stub,
};
use stormglass_applications::outcome::{ApplicationOutcome, DATABASE, EFFECTS, System};
use stormglass_applications::platform::Platform;
use stormglass_applications::rows::Shape;
use stormglass_applications::testbed::Testbed;
use stormglass_format::secrets::{
    DUMMY_PASSWORDS, Secrets, hide_arguments, hide_value, hide_variable,
};
use stormglass_harness::campaign::fingerprint::code_files;
use stormglass_harness::command::job_id::split_folder;
use stormglass_harness::exit::CommandError;
use stormglass_harness::output;
use stormglass_inputs::file::LineFormat;
use stormglass_inputs::records::{SampleFormat, read_sample};
use stormglass_runner::rule::is_query;
use stormglass_sim::settings::suggest;

use super::storm;
use crate::cli::application::ApplicationArgs;
use crate::cli::script::ScriptArgs;
use crate::files::Files;
use crate::files::jar::is_jar;
use crate::files::jars::jars_in;
use crate::kinds::classify::Kind;
use crate::stderr::note;

const DEFAULT_INSTANCES: u8 = 2;
const DEFAULT_PARTITIONS: u32 = 3;
const MAX_PARTITIONS: u32 = 100;

/// Builds the job and reads its input files. `path` names a jar or a Flux file, and is empty with
/// `--program`. The `recorded` inputs of a case take the place of the files.
pub(crate) fn job(
    kind: Kind,
    path: &str,
    script: &ScriptArgs,
    args: &ApplicationArgs,
    recorded: &[InputTopic],
) -> Result<ApplicationJob, CommandError> {
    let (name, mut executable) = match &args.program {
        Some(line) => command(line, path, &args.ports)?,
        None if !Path::new(path).is_file() => {
            return Err(format!("{path}: no such file\nhelp: build the job first").into());
        }
        None => jar(path, script, args),
    };
    let mut platform = Platform::Kafka;
    if let (Kind::StormJar, Executable::Jar { class_path, .. }) = (kind, &mut executable) {
        platform = storm::platform(class_path, args)?;
    }
    refuse_secrets(args, &script.jar.arguments)?;
    let topics = || script.inputs.iter().map(|(topic, _)| topic.as_str());
    let named = args
        .key_fields
        .iter()
        .map(|entry| &entry.0)
        .chain(args.avro_schemas.iter().map(|entry| &entry.0));
    if let Some(topic) = named.into_iter().find(|topic| topics().all(|input| input != *topic)) {
        return Err(format!("`{topic}` is not an input\nhelp: add --input {topic}=FILE").into());
    }
    let is_inside = |file: &String| {
        Path::new(file)
            .components()
            .all(|part| matches!(part, Component::Normal(_) | Component::CurDir))
    };
    if let Some(file) = args.effects.as_ref().filter(|file| !is_inside(file)) {
        let help = "each run needs a file of its own: name a relative path, or pass {effects}";
        return Err(format!("--effects {file} is outside the folder of a run\nhelp: {help}").into());
    }
    if args.effects.is_some() && args.program.as_ref().is_some_and(|line| line.starts_with("cd ")) {
        let help = "start Stormglass in the folder of the command, or write to $STORMGLASS_EFFECTS";
        return Err(
            format!("--effects needs a command that stays in its folder\nhelp: {help}").into()
        );
    }
    if let Some(sink) = args.tables.iter().find(|sink| args.streams.contains(sink)) {
        return Err(format!("`{sink}` cannot be a table and a stream\nhelp: choose one").into());
    }
    if let Some(path) = args.loaded_files.iter().find(|path| !path.exists()) {
        let help = "name a file or folder that the command loads";
        return Err(format!("--loads {}: no such file\nhelp: {help}", path.display()).into());
    }
    let mut inputs = Vec::new();
    for (topic, file) in &script.inputs {
        let schema = args.avro_schemas.iter().find(|(named, _)| named == topic);
        // A topic can have several files.
        let position = inputs.iter().filter(|input: &&InputTopic| input.topic == *topic).count();
        let mut of_topic = recorded.iter().filter(|input| input.topic == *topic);
        let key_field = args.key_fields.iter().find(|(named, _)| named == topic);
        let mut input = InputTopic {
            topic: topic.clone(),
            file: file.display().to_string(),
            lines: Vec::new(),
            key_field: key_field.map(|(_, field)| field.clone()),
            avro_schema: schema.map(|(_, file)| output::read(file)).transpose()?,
        };
        match of_topic.nth(position) {
            Some(recorded) => input.lines.clone_from(&recorded.lines),
            None => read_records(&mut input)?,
        }
        inputs.push(input);
    }
    let highest = input::read(&inputs)?.iter().filter_map(|record| record.partition).max();
    let partitions = highest.unwrap_or(0).clamp(DEFAULT_PARTITIONS - 1, MAX_PARTITIONS - 1) + 1;
    let mut secrets = Secrets::default();
    let mut variables = BTreeMap::new();
    for (name, value) in &args.variables {
        variables.insert(name.clone(), hide_variable(name, value, &mut secrets));
    }
    let tables = args.tables.iter().map(|sink| (sink.clone(), Shape::Table));
    let mut job = ApplicationJob {
        name,
        executable,
        variables,
        secrets,
        inputs,
        instances: args.instances.unwrap_or(DEFAULT_INSTANCES).into(),
        next: args.next.clone(),
        brokers: args.brokers.map_or(DEFAULT_BROKERS, usize::from),
        has_aborted_input: args.aborted_input,
        partitions: args.partitions.unwrap_or(partitions),
        guarantee: serde_json::from_value(args.guarantee.clone().into())?,
        allowed: script.allowed.clone(),
        always: script.always.clone(),
        expected: expected_queries(script)?,
        shapes: tables
            .chain(args.streams.iter().map(|sink| (sink.clone(), Shape::Stream)))
            .collect(),
        ignored: args.ignored.clone(),
        effects_file: args.effects.clone(),
        printed: args.printed.clone(),
        quiet_millis: args.quiet_time.map(|time| time.as_millis() as u64),
        platform,
        loaded_files: args.loaded_files.iter().map(|path| path.display().to_string()).collect(),
        services: services(script, args)?,
    };
    // Each instance of an application without input would write all rows.
    if args.instances.is_none() && (job.has_fixed_port() || job.only_produces()) {
        job.instances = 1;
    }
    Ok(job)
}

/// Returns the query of each `--expect`.
fn expected_queries(script: &ScriptArgs) -> Result<BTreeMap<String, String>, CommandError> {
    let mut queries = BTreeMap::new();
    for (sink, text) in &script.expected {
        let text = text.display().to_string();
        if !is_query(&text) {
            let problem = format!("--expect {sink}={text}: an application takes a query, no file");
            return Err(format!("{problem}\nhelp: write '{sink}=SELECT … FROM TOPIC'").into());
        }
        if queries.insert(sink.clone(), text).is_some() {
            return Err(format!("--expect: `{sink}` has two queries\nhelp: keep one").into());
        }
    }
    Ok(queries)
}

/// Fills an input with the records of its file.
fn read_records(input: &mut InputTopic) -> Result<(), CommandError> {
    let files = Files::Folder(PathBuf::new());
    let key = input.key_field.as_deref();
    let (format, batches) =
        read_sample(&input.file, key, input.avro_schema.is_some(), &|name| files.load(name))?;
    if format == SampleFormat::Csv && key.is_none() && input.avro_schema.is_none() {
        note!("note: the first line of {} is its header, and no record", input.file);
    }
    input.set_records(format, batches);
    if envelope::is_allowed(&input.file, format)
        && let Some(line) = envelope::find_first(&input.file, &input.lines)?
    {
        note!(
            "note: {}:{line} is a whole record, with its value in `value`; with the ending \
             .rows.jsonl, each line is a value",
            input.file
        );
    }
    let is_malformed =
        |line: &String| !line.is_empty() && serde_json::from_str::<IgnoredAny>(line).is_err();
    if format == SampleFormat::Lines(LineFormat::JsonLines)
        && let Some(index) = input.lines.iter().position(is_malformed)
    {
        note!("note: {}:{} is not JSON; such a line is a value as it is", input.file, index + 1);
    }
    Ok(())
}

/// Reads the files of the database and of the stubs.
fn services(script: &ScriptArgs, args: &ApplicationArgs) -> Result<Services, CommandError> {
    let mut services = Services {
        idempotency_key: script.jar.idempotency_key.clone(),
        unreachable: args.unreachable.clone(),
        embeds_postgres: !Postgres::is_installed(),
        ..Services::default()
    };
    if let Some(file) = &script.jar.database {
        services.database = Some((file.display().to_string(), output::read(file)?));
    }
    for (address, file) in &script.jar.stubs {
        if services.stubs.iter().any(|stub| stub.address == *address)
            || args.unreachable.contains(address)
        {
            return Err(format!("{address} is declared twice\nhelp: keep one declaration").into());
        }
        services.stubs.push(Stub::read(address, file.as_deref())?);
    }
    Ok(services)
}

/// Returns the code and the configuration files that a job names, and their folders.
pub(super) fn named_files(job: &ApplicationJob) -> Vec<PathBuf> {
    let files: Vec<PathBuf> = match &job.executable {
        Executable::Jar { class_path, arguments, jvm_options, .. } => {
            let others =
                jvm_options.iter().chain(&job.next).flat_map(|text| text.split([' ', ':', '=']));
            let named = code_files(arguments.iter().map(String::as_str).chain(others), "".as_ref());
            class_path.iter().map(PathBuf::from).chain(named).collect()
        }
        Executable::Command { line, .. } => {
            let (folder, line) = split_folder(line);
            let lines = job.next.iter().map(String::as_str).chain([line]);
            code_files(lines.flat_map(|line| line.split([' ', '"', '\''])), folder.as_ref())
        }
    };
    files.into_iter().chain(job.loaded_files.iter().map(PathBuf::from)).collect()
}

fn name_of(path: &str) -> String {
    Path::new(path).file_stem().unwrap_or_default().display().to_string()
}

/// Parses `--program`. The job is named after the last file in the command, or else after its
/// executable.
fn command(line: &str, path: &str, ports: &[u16]) -> Result<(String, Executable), CommandError> {
    if !path.is_empty() {
        let help = "name a job, or a command with --program";
        return Err(format!("`{path}` and --program are two jobs\nhelp: {help}").into());
    }
    let (folder, rest) = split_folder(line);
    let mut words = rest.split_whitespace();
    let file = words.clone().rfind(|word| Path::new(folder).join(word).is_file()).or(words.next());
    let name = name_of(file.ok_or("--program is empty\nhelp: name a command")?);
    Ok((name, Executable::Command { line: line.into(), ports: ports.to_vec() }))
}

/// Returns the name and the executable of a jar. A Flux file runs with Storm's `Flux` class.
fn jar(path: &str, script: &ScriptArgs, args: &ApplicationArgs) -> (String, Executable) {
    let mut class_path = Vec::from_iter(is_jar(path).then(|| path.to_string()));
    let (mut class, mut arguments) = (script.jar.class.clone(), script.jar.arguments.clone());
    if class_path.is_empty() {
        class = Some(storm::FLUX.into());
        arguments.extend(["--no-splash".into(), "--no-detail".into(), path.into()]);
    }
    for path in &script.jar.class_path {
        // A folder stands for its classes and for its jars.
        class_path.extend([path.display().to_string()].into_iter().chain(jars_in(path)));
    }
    let executable = Executable::Jar {
        class_path,
        class,
        arguments,
        settings: BTreeMap::from_iter(args.kafka_config.iter().cloned()),
        properties: BTreeMap::from_iter(args.properties.iter().cloned()),
        open_folders: script.jar.allow_access.clone(),
        jvm_options: args.jvm_options.clone(),
    };
    (name_of(path), executable)
}

/// Refuses options that look like secrets, because cases and reports would contain them.
fn refuse_secrets(args: &ApplicationArgs, arguments: &[String]) -> Result<(), CommandError> {
    let secrets = &mut Secrets::default();
    let mut pairs = args.kafka_config.iter().chain(&args.properties);
    let named = pairs.find(|(name, value)| {
        !DUMMY_PASSWORDS.contains(&value.as_str()) && hide_value(name, value, secrets) != *value
    });
    let command = args
        .program
        .iter()
        .chain(&args.next)
        .chain(&args.jvm_options)
        .flat_map(|line| line.split_whitespace());
    let words = Vec::from_iter(command.chain(arguments.iter().map(String::as_str)));
    let place = match named {
        Some((name, _)) => format!("`{name}`"),
        None => {
            let hidden = hide_arguments("arguments", &words, secrets);
            match hidden.iter().zip(&words).find(|(hidden, word)| hidden != *word) {
                Some((hidden, _)) => format!("the argument `{hidden}`"),
                None => return Ok(()),
            }
        }
    };
    let help = "pass it with --env instead; as the whole value of a property, `any` is accepted";
    Err(format!("{place} looks like a secret, which a case would store\nhelp: {help}").into())
}

/// Refuses a declared server that the run without faults does not use.
fn check_services(job: &ApplicationJob, run: &ApplicationOutcome) -> Result<(), CommandError> {
    let Services { database, stubs, idempotency_key, .. } = &job.services;
    let help = |placeholder: &str| match job.is_repeatable() {
        true => "check its configuration and the input, or leave the option out".to_string(),
        false => format!("pass its address, as in `--env NAME={{{placeholder}}}`, or use --port"),
    };
    if database.is_some() && !run.called.contains(DATABASE) {
        let help = help("database");
        return Err(
            format!("the application runs no statement in the --database\nhelp: {help}").into()
        );
    }
    if let Some(Stub { address, .. }) =
        stubs.iter().find(|stub| !run.called.contains(&stub.name(stubs)))
    {
        let help = help(address);
        return Err(format!("the input causes no request to --http {address}\nhelp: {help}").into());
    }
    let requests = run.systems.iter().filter(|(_, system)| **system == System::Http);
    let mut keys = requests.flat_map(|(sink, _)| run.rows(sink)).map(|row| &row.key);
    match idempotency_key {
        Some(name) if keys.all(Value::is_null) => {
            let help = "name a header, or a field of the body such as `order.id`";
            Err(format!("no request has the --idempotency-key `{name}`\nhelp: {help}").into())
        }
        _ => Ok(()),
    }
}

/// Refuses options that name a sink, field or setting that did not occur in the reference run.
pub(super) fn check_names(Testbed { job, reference, .. }: &Testbed) -> Result<(), CommandError> {
    let sinks = &reference.run.sinks;
    storm::check_ignored(job, reference)?;
    storm::check_guarantee(job, reference)?;
    let mut named = job.shapes.keys().map(String::as_str).chain(job.allowed_sinks());
    if let Some(sink) = named.find(|sink| !sinks.contains_key(*sink)) {
        let help = suggest(sink, sinks.keys().map(String::as_str), "sinks");
        return Err(format!("the application writes no rows to `{sink}`\nhelp: {help}").into());
    }
    if job.row_allowances().next().is_some() && reference.rules.is_empty() {
        return Err("--allow has no effect, because no sink is compared\nhelp: remove it".into());
    }
    if (job.effects_file.is_some() || job.printed.is_some()) && !sinks.contains_key(EFFECTS) {
        let help = "check the file of --effects, or the text of --printed; --logs shows the output";
        return Err(format!("the application produced no side effects\nhelp: {help}").into());
    }
    check_services(job, &reference.run)?;
    if let Some(name) = job.ignored.iter().find(|name| reference.is_unknown_part(name)) {
        let help = "name a sink, or a part such as `value.id`; `run --rows -` shows the rows";
        return Err(format!("--ignore {name} matches nothing\nhelp: {help}").into());
    }
    if let Executable::Jar { settings, .. } = &job.executable
        && let Some(name) =
            settings.keys().find(|name| !reference.run.taken_settings.contains(*name))
    {
        let help = "write its name as Kafka's documentation does, without a prefix";
        return Err(
            format!("no client of the application has the setting `{name}`\nhelp: {help}").into()
        );
    }
    Ok(())
}
