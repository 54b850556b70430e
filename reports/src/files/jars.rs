//! Inspects a jar to determine whether it is a Flink job, a Storm topology or a Kafka application.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::Read;
use std::path::{Path, PathBuf};

use flate2::read::DeflateDecoder;
use rawzip::{CompressionMethod, ZipArchive, ZipArchiveEntryWayfinder, ZipSliceArchive};

/// The engines in order of precedence: Flink and Storm jobs may also use Kafka's clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Engine {
    Flink,
    Storm,
    Kafka,
}

/// The packages with which a class builds a job. Flink's and Storm's utilities do not count.
const APIS: [(&str, Engine); 9] = [
    ("org/apache/flink/streaming/", Engine::Flink),
    ("org/apache/flink/table/", Engine::Flink),
    ("org/apache/beam/", Engine::Flink),
    ("org/apache/storm/StormSubmitter", Engine::Storm),
    ("org/apache/storm/LocalCluster", Engine::Storm),
    ("org/apache/storm/topology/", Engine::Storm),
    ("org/apache/storm/trident/", Engine::Storm),
    ("org/apache/kafka/", Engine::Kafka),
    ("org/springframework/kafka/", Engine::Kafka),
];
/// File name prefixes of the engines' own jars.
const LIBRARIES: [(&str, Engine); 3] =
    [("flink-", Engine::Flink), ("storm-client", Engine::Storm), ("kafka-clients", Engine::Kafka)];
/// The manifest keys that name the entry class: Flink's (`PackagedProgram` in Flink 1.20), Spring
/// Boot's and Java's.
const ENTRY_KEYS: [&str; 3] = ["program-class:", "Start-Class:", "Main-Class:"];
/// Libraries of many classes, none of which builds a job.
const SKIPPED_PACKAGES: [&str; 6] = [
    "scala/",
    "kotlin/",
    "com/google/",
    "com/fasterxml/",
    "org/apache/logging/",
    "org/springframework/",
];
const MAX_CLASS_BYTES: u64 = 1 << 20;

/// Returns the engine whose API the main `class` of a jar reaches. If it reaches none, all classes
/// and libraries are searched. `None` if there is no evidence, or the jar cannot be read.
pub(crate) fn engine_of(path: &str, class: Option<&str>, class_path: &[PathBuf]) -> Option<Engine> {
    let jar = Jar::open(path.as_ref())?;
    let main = class.map(String::from).or_else(|| jar.main_class());
    if let Some(engine) = main.and_then(|main| jar.reached_engine([main.replace('.', "/")])) {
        return Some(engine);
    }
    let classes = jar.entries.keys().filter_map(|name| name.strip_suffix(".class"));
    let mut libraries = Vec::from_iter(jar.entries.keys().cloned());
    for path in class_path {
        libraries.extend(jars_in(path).into_iter().chain([path.display().to_string()]));
    }
    let library_engines = libraries.iter().filter_map(|path| {
        let file = Path::new(path).file_name()?.to_str().filter(|file| file.ends_with(".jar"))?;
        LIBRARIES.iter().find(|(start, _)| file.starts_with(start)).map(|(_, engine)| *engine)
    });
    let class_engine = jar.reached_engine(classes.map(String::from));
    library_engines.chain(class_engine).min()
}

/// Whether a jar or its class path has an entry with one of these texts in its name.
pub(crate) fn has_entry(jar: &str, class_path: &[PathBuf], texts: &[&str]) -> bool {
    let paths = [Path::new(jar)].into_iter().chain(class_path.iter().map(PathBuf::as_path));
    let mut names = paths.flat_map(|path| match Jar::open(path) {
        Some(jar) => Vec::from_iter(jar.entries.into_keys()),
        None => {
            let entries = path.read_dir().into_iter().flatten().flatten();
            entries.map(|entry| entry.file_name().to_string_lossy().into()).collect()
        }
    });
    names.any(|name| texts.iter().any(|text| name.contains(text)))
}

pub(crate) fn jars_in(folder: &Path) -> Vec<String> {
    let entries = folder.read_dir().into_iter().flatten().flatten();
    let mut jars = Vec::from_iter(entries.map(|entry| entry.path().display().to_string()));
    jars.retain(|name| name.ends_with(".jar"));
    jars.sort();
    jars
}

struct Jar {
    archive: ZipSliceArchive<Vec<u8>>,
    /// By name. The classes of Spring Boot have the names that they would have in a plain jar.
    entries: BTreeMap<String, (ZipArchiveEntryWayfinder, CompressionMethod)>,
}

impl Jar {
    fn open(path: &Path) -> Option<Jar> {
        let archive = ZipArchive::from_slice(std::fs::read(path).ok()?).ok()?;
        let mut entries = BTreeMap::new();
        for entry in archive.entries().map_while(Result::ok) {
            let name = String::from_utf8_lossy(entry.file_path().as_ref()).into_owned();
            let name = name.trim_start_matches("BOOT-INF/classes/").to_string();
            entries.insert(name, (entry.wayfinder(), entry.compression_method()));
        }
        Some(Jar { archive, entries })
    }

    fn read(&self, name: &str) -> Option<Vec<u8>> {
        let (place, method) = self.entries.get(name)?;
        let packed = self.archive.get_entry(*place).ok()?.data();
        if *method == CompressionMethod::STORE {
            return Some(packed.to_vec());
        }
        let mut bytes = Vec::new();
        DeflateDecoder::new(packed).take(MAX_CLASS_BYTES).read_to_end(&mut bytes).ok()?;
        Some(bytes)
    }

    fn main_class(&self) -> Option<String> {
        let manifest = String::from_utf8(self.read("META-INF/MANIFEST.MF")?).ok()?;
        // A line that starts with a space continues the one before.
        let manifest = manifest.replace("\r\n", "\n").replace("\n ", "");
        let value = |key| manifest.lines().find_map(|line| line.strip_prefix(key));
        ENTRY_KEYS.into_iter().find_map(value).map(|class| class.trim().to_string())
    }

    /// Searches the class references from `roots` breadth-first for the API of an engine. Kafka is
    /// the result only if neither Flink nor Storm is reached.
    fn reached_engine(&self, roots: impl IntoIterator<Item = String>) -> Option<Engine> {
        let (mut queue, mut seen, mut fallback) =
            (VecDeque::from_iter(roots), BTreeSet::new(), None);
        while let Some(class) = queue.pop_front() {
            match APIS.iter().find(|(package, _)| class.starts_with(package)) {
                Some((_, Engine::Kafka)) => fallback = Some(Engine::Kafka),
                Some((_, engine)) => return Some(*engine),
                None if SKIPPED_PACKAGES.iter().any(|package| class.starts_with(package)) => {}
                None => {
                    let file = seen.insert(class.clone()).then(|| self.read(&(class + ".class")));
                    queue.extend(
                        file.flatten().and_then(|file| references(&file)).unwrap_or_default(),
                    );
                }
            }
        }
        fallback
    }
}

/// Returns the names of the classes that a class file refers to: the `CONSTANT_Class` entries of
/// its constant pool (The Java Virtual Machine Specification, section 4.4).
fn references(class: &[u8]) -> Option<Vec<String>> {
    let number =
        |offset: usize| Some(usize::from(u16::from_be_bytes(*class.get(offset..)?.first_chunk()?)));
    let (mut texts, mut classes) = (BTreeMap::new(), Vec::new());
    // The entry count is at byte 8. Entries start at byte 10 and are numbered from 1.
    let (count, mut index, mut offset) = (number(8)?, 1, 10);
    while index < count {
        let tag = *class.get(offset)?;
        // Tags: 1 Utf8, 5 Long, 6 Double, 7 Class, 8 String, 15 MethodHandle, 16 MethodType, 19
        // Module, 20 Package. All other entries have 4 bytes.
        let size = match tag {
            1 => 2 + number(offset + 1)?,
            7 | 8 | 16 | 19 | 20 => 2,
            15 => 3,
            5 | 6 => 8,
            _ => 4,
        };
        match tag {
            1 => _ = texts.insert(index, class.get(offset + 3..offset + 1 + size)?),
            7 => classes.push(number(offset + 1)?),
            _ => {}
        }
        // A long or a double takes two entries.
        index += if matches!(tag, 5 | 6) { 2 } else { 1 };
        offset += 1 + size;
    }
    classes.iter().map(|name| Some(String::from_utf8_lossy(texts.get(name)?).into())).collect()
}
