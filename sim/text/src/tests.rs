use super::*;

const TEXT: &str = "a,ä\n\n€ 𝄞\nlast\n";

fn utf16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(to_bytes).collect()
}

#[test]
fn each_way_to_save_a_file_gives_its_text_wherever_it_is_cut() {
    for end in ["\n", "\r\n", "\r", "\r\r\n"] {
        let text = TEXT.replace('\n', end);
        let marked = format!("\u{feff}{text}");
        let little = utf16(&marked, u16::to_le_bytes);
        let big = utf16(&marked, u16::to_be_bytes);
        for bytes in [text.as_bytes(), marked.as_bytes(), &little, &big] {
            assert_eq!(decode(bytes).unwrap(), TEXT);
            assert_eq!(decode(&bytes.repeat(2)).unwrap(), TEXT.repeat(2));
            for size in 3..bytes.len() {
                let mut decoder = LineDecoder::default();
                let mut lines = Vec::new();
                for part in bytes.chunks(size) {
                    decoder.push(part, false, &mut lines).unwrap();
                    assert!(lines.is_empty() || lines.ends_with(b"\n"));
                }
                decoder.push(&[], true, &mut lines).unwrap();
                assert_eq!(as_text(&lines, 1).unwrap().replace("\r\n", "\n"), TEXT);
            }
        }
    }
}

#[test]
fn a_stream_keeps_binary_values_and_the_returns_within_its_lines() {
    let bytes = b"k\r\n\"a\rb\r\nc\"\r\n\xff\x00\xef\xbb\xbf\n";
    let mut lines = Vec::new();
    LineDecoder::default().push(bytes, true, &mut lines).unwrap();
    assert_eq!(lines, bytes);
}

#[test]
fn what_is_not_text_is_refused_with_its_line() {
    let marked = utf16("\u{feff}a\rb\rc", u16::to_le_bytes);
    for (bytes, line) in [
        (&b"a\nb\xe4r\n"[..], 2),
        (b"\xef\xbb\xbfa\r\n\r\nb\xe4r\n", 3),
        (&marked[..marked.len() - 1], 3),
        (b"\xff\xfea\0\n\0\0\xd8b\0", 2),
        (&marked[2..], 1),
        (b"\xff\xfe\0\0a\0\0\0", 1),
    ] {
        assert_eq!(decode(bytes), Err(NotText { line }), "{bytes:?}");
    }
}
