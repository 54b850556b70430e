use std::path::Path;

use super::{Output, write};

#[test]
fn a_file_is_there_as_a_whole_or_not_at_all() {
    let folder = std::env::temp_dir().join(format!("stormglass-output-{}", std::process::id()));
    std::fs::create_dir_all(&folder).unwrap();
    let path = folder.join("a.txt");
    let names = || std::fs::read_dir(&folder).unwrap().count();
    write(&path, b"old").unwrap();
    let mut output = Output::new(&path);
    output.write(b"new");
    assert_eq!(std::fs::read(&path).unwrap(), b"old", "not yet");
    drop(output);
    assert_eq!((std::fs::read(&path).unwrap().as_slice(), names()), (&b"old"[..], 1));
    write(&path, b"new").unwrap();
    assert_eq!((std::fs::read(&path).unwrap().as_slice(), names()), (&b"new"[..], 1));
    let text = |path: &Path| write(path, b"x").unwrap_err().to_string();
    assert!(text(&folder).ends_with("cannot be written: it is a folder"));
    assert!(text(&folder.join("no/a.txt")).ends_with("its folder does not exist"));
    std::fs::remove_dir_all(&folder).unwrap();
}

#[cfg(target_os = "linux")]
#[test]
fn devices_are_not_replaced() {
    write(Path::new("/dev/null"), b"x").unwrap();
    let full = write(Path::new("/dev/full"), b"x").unwrap_err().to_string();
    assert_eq!(full, "/dev/full: cannot be written: no space left on the disk");
}
