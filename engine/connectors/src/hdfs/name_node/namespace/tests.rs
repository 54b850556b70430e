use stormglass_api::ids::{Attempt, CheckpointId, Generation, TaskId};
use stormglass_cluster::model::files::{FileId, Replicas};

use super::*;

const FOLDER: &str = "input/00003";

fn block(from: u64, to: u64) -> FileBlock {
    let (checkpoint, generation, attempt) = (CheckpointId(0), Generation(0), Attempt(1));
    let id =
        FileId::Snapshot { checkpoint, generation, attempt, task: TaskId(3), number: from as u32 };
    FileBlock { file: FileRef { id, bytes: 1, checksum: 0, replicas: Replicas::one(0) }, from, to }
}

#[test]
fn one_writer_at_a_time_appends() {
    let mut names = Namespace::default();
    let first = names.open(FOLDER, 1, false, |_| true).unwrap();
    assert!(names.append(FOLDER, first, block(0, 10), false));
    assert_eq!(names.open(FOLDER, 2, false, |_| true), None, "the first writer lives");
    let second = names.open(FOLDER, 2, false, |_| false).unwrap();
    assert!(second > first);
    assert!(!names.append(FOLDER, first, block(10, 20), false), "its lease is over");
    assert!(names.append(FOLDER, second, block(10, 15), true));
    assert!(!names.append(FOLDER, second, block(15, 20), false), "the file is closed");
    // A returning writer reopens its own file with a new lease.
    let third = names.open(FOLDER, 1, false, |_| true).unwrap();
    assert!(names.open(FOLDER, 1, false, |_| true).unwrap() > third);
}

#[test]
fn a_reader_finds_each_record_in_its_file() {
    let mut names = Namespace::default();
    for (from, to, closes) in [(0, 4, false), (4, 10, true), (10, 11, false)] {
        let lease = names.open(FOLDER, 1, false, |_| true).unwrap();
        assert!(names.append(FOLDER, lease, block(from, to), closes));
    }
    let paths: Vec<&str> = names.list(FOLDER).map(|(path, _)| path.as_str()).collect();
    assert_eq!(paths, ["input/00003/0000000000", "input/00003/0000000010"]);
    for offset in 0..11 {
        let block = names.block(FOLDER, offset).unwrap();
        assert!(block.from <= offset && offset < block.to);
    }
    assert_eq!((names.end(FOLDER), names.block(FOLDER, 11)), (11, None));
    // Folders whose names share a prefix are distinct.
    assert_eq!((names.end("input/000030"), names.block("input/0000", 0)), (0, None));
}

#[test]
fn a_temporary_file_is_seen_when_it_is_renamed() {
    let mut names = Namespace::default();
    let left = names.open(FOLDER, 1, true, |_| true).unwrap();
    assert!(names.append(FOLDER, left, block(0, 7), false));
    assert_eq!((names.complete_end(FOLDER), names.block(FOLDER, 0)), (0, None));
    assert_eq!(names.open(FOLDER, 2, true, |_| true), None, "the first writer lives");

    // A lost writer's file is written again. Readers may still have its blocks open.
    let lease = names.open(FOLDER, 2, true, |_| false).unwrap();
    assert_eq!((names.end(FOLDER), names.deleted().len()), (0, 1));
    assert!(!names.complete(FOLDER, left), "its lease is over");
    assert!(names.append(FOLDER, lease, block(0, 5), false));
    assert!(names.complete(FOLDER, lease));
    assert!(!names.complete(FOLDER, lease), "it is complete");
    assert_eq!((names.complete_end(FOLDER), names.block(FOLDER, 4).unwrap().to), (5, 5));
    let id = names.deleted()[0].id;
    names.on_freed(id, 0);
    assert!(names.deleted().is_empty());

    names.open(FOLDER, 1, true, |_| true).unwrap();
    let paths: Vec<&str> = names.list(FOLDER).map(|(path, _)| path.as_str()).collect();
    assert_eq!(paths, ["input/00003/0000000000", "input/00003/_0000000005"]);
}

#[test]
fn a_rename_replaces_no_file_and_takes_the_lease_along() {
    let mut names = Namespace::default();
    let first = names.open(FOLDER, 1, false, |_| true).unwrap();
    assert!(names.append(FOLDER, first, block(0, 10), true));
    let lease = names.open(FOLDER, 1, false, |_| true).unwrap();
    let path = |offset: u64| SmolStr::from(format!("{FOLDER}/{offset:010}"));
    assert!(!names.rename(&path(10), &path(0)), "there is such a file");
    assert!(names.rename(&path(10), &path(11)));
    assert!(!names.rename(&path(10), &path(12)), "there is no such file any more");
    assert!(names.append(FOLDER, lease, block(10, 20), false), "its writer continues");
    assert!(names.delete(&path(11)) && !names.delete(&path(11)));
    assert_eq!((names.end(FOLDER), names.deleted().len()), (10, 1));
}
