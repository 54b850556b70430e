//! What Java's regular expressions do.

use super::Regex;

#[test]
fn patterns_are_those_of_java() {
    let extract = |text: &str, pattern: &str, group: usize| {
        Regex::read(pattern).unwrap().extract(text, group).unwrap()
    };
    let found = |text: &str| Some(text.to_string());
    let url = "https://auction.example/c/8/item.htm?query=1&channel_id=149";
    assert_eq!(extract(url, "(&|^)channel_id=([^&]*)", 2), found("149"));
    assert_eq!(extract("foothebar", "foo(.*?)(bar)", 2), found("bar"));
    assert_eq!(extract("aXbXc", "(.*)X", 1), found("aXb"));
    assert_eq!(extract("aXbXc", "(.*?)X", 1), found("a"));
    assert_eq!(extract("abcabcd", "^(?:abc)+d$", 0), found("abcabcd"));
    assert_eq!(extract("abab", "(ab){3}", 0), None);
    assert_eq!(extract("x-12", r"[\w-]{2}\d", 0), found("x-1"));
    assert_eq!(extract("b", "(a)|b", 1), None);
    let replace = |text: &str, pattern: &str, with: &str| {
        Regex::read(pattern).unwrap().replace(text, with).unwrap()
    };
    assert_eq!(replace("2026-01-31", r"(\d+)-(\d+)", "$2/$1"), "$2/$1-31");
    assert_eq!(replace("abc", "x*", "-"), "-a-b-c-");
    assert!(Regex::read("a(b").is_err() && Regex::read("(?=a)").is_err());
    let slow = Regex::read("(a|aa)+$").unwrap();
    assert!(slow.matches(&("a".repeat(100) + "b")).is_err());
}
