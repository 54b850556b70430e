//! Paths of the durable store's files on a disk.

use alloc::format;

use stormglass_api::ids::{Attempt, CheckpointId, Generation, TaskId};
use stormglass_sim::node::FileName;

use super::files::FileId;

/// Directory of complete files.
pub const CHECKPOINT_DIR: &str = "checkpoint/";

/// Returns a file's path on disk. Paths sort by checkpoint. Input files belong to no checkpoint and
/// have their own directory.
pub fn path_of(id: FileId) -> FileName {
    let FileId::Input { lease, partition, number } = id else {
        return file_name(CHECKPOINT_DIR, id, &[]);
    };
    FileName::from(match lease {
        0 => format!("input/{}-{number:06}", partition.0),
        _ => format!("input/{}-{lease}-{number:06}", partition.0),
    })
}

/// Formats `FOLDER0000000007/g2-a1-t3-0`, followed by each suffix as separator and number. Written
/// by hand because `format!` is several times slower, and each checkpoint needs many names.
pub fn file_name(folder: &str, id: FileId, suffixes: &[(&str, u32)]) -> FileName {
    let (checkpoint, generation, attempt, task, number) = id.numbers();
    let (mut name, mut end) = ([b'0'; 128], 0);
    let mut add = |separator: &str, mut number: u32, min_digits: usize| {
        for byte in separator.bytes() {
            name[end] = byte;
            end += 1;
        }
        end += min_digits.max(number.max(1).ilog10() as usize + 1);
        let mut at = end;
        while number > 0 {
            at -= 1;
            name[at] = b'0' + (number % 10) as u8;
            number /= 10;
        }
    };
    add(folder, checkpoint, 10);
    let fields = [("/g", generation), ("-a", attempt), ("-t", task.into()), ("-", number)];
    fields.iter().chain(suffixes).for_each(|(mark, number)| add(mark, *number, 1));
    FileName::from(str::from_utf8(&name[..end]).expect("it consists of texts and digits"))
}

/// Parses the path of a complete checkpoint file.
pub fn id_of(path: &str) -> Option<FileId> {
    let mut rest = path.strip_prefix(CHECKPOINT_DIR)?.as_bytes();
    let mut number = |separator: &str| {
        rest = rest.strip_prefix(separator.as_bytes())?;
        let (mut number, mut digits) = (0u64, 0);
        // A `u32` has no more than ten digits.
        while let [digit @ b'0'..=b'9', after @ ..] = rest
            && digits < 10
        {
            (number, digits, rest) = (10 * number + u64::from(digit - b'0'), digits + 1, after);
        }
        u32::try_from(number).ok().filter(|_| digits > 0)
    };
    let id = FileId::Snapshot {
        checkpoint: CheckpointId(number("")?),
        generation: Generation(number("/g")?),
        attempt: Attempt(number("-a")?),
        task: TaskId(u16::try_from(number("-t")?).ok()?),
        number: number("-")?,
    };
    rest.is_empty().then_some(id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_names_its_file() {
        for (checkpoint, number, path) in [
            (7, 0, "0000000007/g2-a0-t65535-0"),
            (u32::MAX, u32::MAX, "4294967295/g2-a0-t65535-4294967295"),
        ] {
            let (checkpoint, task) = (CheckpointId(checkpoint), TaskId(u16::MAX));
            let id = FileId::Snapshot {
                checkpoint,
                generation: Generation(2),
                attempt: Attempt(0),
                task,
                number,
            };
            assert_eq!(path_of(id).strip_prefix(CHECKPOINT_DIR), Some(path));
            assert_eq!(id_of(&path_of(id)), Some(id));
        }
        for wrong in ["7/g2-a0-t1-", "7/g2-a0-t1-4294967296", "7/g2-a0-t1-0~1"] {
            assert_eq!(id_of(&format!("{CHECKPOINT_DIR}{wrong}")), None, "{wrong}");
        }
    }
}
