//! Tests that a new file is renamed only when durable, and is done only when its name is durable.

use alloc::string::{String, ToString};

use super::*;

/// A description, a check, and pairs of a disk reply and the expected reaction: operations, `-` for
/// none, or the final status.
type Case = (&'static str, ReplacementCheck, &'static [(&'static str, &'static str)]);

const CASES: [Case; 12] = [
    (
        "each step follows the one before",
        ReplacementCheck::Synced,
        &[("write ok", "-"), ("sync ok", "rename names"), ("rename ok", "-"), ("names ok", "Done")],
    ),
    (
        "what is read back is what was written",
        ReplacementCheck::ReadBack,
        &[
            ("write ok", "-"),
            ("sync ok", "read"),
            ("read same", "rename names"),
            ("rename ok", "-"),
            ("names ok", "Done"),
        ],
    ),
    (
        "what was not written gets no name, though its sync succeeds",
        ReplacementCheck::Synced,
        &[("write fails", "Failed"), ("sync ok", "-")],
    ),
    (
        "a name does not come before the content, whatever comes back first",
        ReplacementCheck::Synced,
        &[("sync ok", "-"), ("write fails", "Failed")],
    ),
    (
        "what was not synced gets no name",
        ReplacementCheck::Synced,
        &[("write ok", "-"), ("sync fails", "Failed"), ("sync ok", "-")],
    ),
    (
        "what was not synced is not read back",
        ReplacementCheck::ReadBack,
        &[("write ok", "-"), ("sync fails", "Failed"), ("sync ok", "-")],
    ),
    (
        "what differs when it is read back gets no name",
        ReplacementCheck::ReadBack,
        &[("write ok", "-"), ("sync ok", "read"), ("read other", "Failed"), ("read same", "-")],
    ),
    (
        "what cannot be read back gets no name",
        ReplacementCheck::ReadBack,
        &[("write ok", "-"), ("sync ok", "read"), ("read fails", "Failed"), ("read same", "-")],
    ),
    (
        "what comes back from a reading is data",
        ReplacementCheck::ReadBack,
        &[("write ok", "-"), ("sync ok", "read"), ("read ok", "Failed")],
    ),
    (
        "without the name it is not done, though the names are synced",
        ReplacementCheck::Synced,
        &[
            ("write ok", "-"),
            ("sync ok", "rename names"),
            ("rename fails", "Failed"),
            ("names ok", "-"),
        ],
    ),
    (
        "a name that is not durable is not enough",
        ReplacementCheck::Synced,
        &[
            ("write ok", "-"),
            ("sync ok", "rename names"),
            ("rename ok", "-"),
            ("names fails", "Failed"),
            ("names ok", "-"),
        ],
    ),
    (
        "what is not its own changes nothing",
        ReplacementCheck::ReadBack,
        &[
            ("foreign fails", "-"),
            ("write ok", "-"),
            ("foreign ok", "-"),
            ("sync ok", "read"),
            ("write fails", "-"),
            ("foreign same", "-"),
            ("read same", "rename names"),
            ("foreign other", "-"),
            ("rename ok", "-"),
            ("sync fails", "-"),
            ("names ok", "Done"),
            ("names fails", "-"),
        ],
    ),
];

fn data() -> Payload {
    Payload::new([1, 2, 3])
}

/// Submitted operations in ticket order. Any other ticket is foreign.
#[derive(Default)]
struct FakeDisk(Vec<&'static str>);

impl FakeDisk {
    fn submit(&mut self, op: DiskOp) -> DiskTicket {
        let (new, file) = (FileName::from("log.new"), FileName::from("log"));
        let name = match op {
            DiskOp::Write { file, data: written } if (&file, &written) == (&new, &data()) => {
                "write"
            }
            DiskOp::Sync { file } if file == new => "sync",
            DiskOp::Read { file } if file == new => "read",
            DiskOp::Rename { from, to } if (&from, &to) == (&new, &file) => "rename",
            DiskOp::SyncDir => "names",
            other => panic!("nobody needs {other:?}"),
        };
        self.0.push(name);
        DiskTicket(self.0.len() as u64)
    }

    fn ticket(&self, name: &str) -> DiskTicket {
        DiskTicket(self.0.iter().position(|step| *step == name).map_or(0, |at| at as u64 + 1))
    }
}

/// Feeds a reply to the replacement and describes its reaction.
fn react(replacement: &mut FileReplacement, reply: &str, disk: &mut FakeDisk) -> String {
    let (op, result) = reply.split_once(' ').expect("an operation and its result");
    let result = match result {
        "ok" => Ok(DiskReply::Done),
        "same" => Ok(DiskReply::Data(data())),
        "other" => Ok(DiskReply::Data(Payload::new([1, 2, 4]))),
        "fails" => Err(DiskError::Io),
        other => panic!("{other} is no result"),
    };
    let (ticket, before) = (disk.ticket(op), disk.0.len());
    match replacement.on_disk(ticket, result.as_ref(), |op| disk.submit(op)) {
        ReplacementProgress::Pending if disk.0.len() == before => "-".to_string(),
        ReplacementProgress::Pending => disk.0[before..].join(" "),
        ReplacementProgress::Done => "Done".to_string(),
        ReplacementProgress::Failed => "Failed".to_string(),
    }
}

#[test]
fn a_file_gets_its_name_when_it_is_durable() {
    for (description, check, steps) in CASES {
        let mut disk = FakeDisk::default();
        let (new, file) = (FileName::from("log.new"), FileName::from("log"));
        let mut replacement =
            FileReplacement::begin(new, file, data(), check, |op| disk.submit(op));
        assert_eq!(disk.0, ["write", "sync"], "{description}");
        for (reply, expected) in steps {
            assert_eq!(
                react(&mut replacement, reply, &mut disk),
                *expected,
                "{description}: {reply}"
            );
        }
    }
}
