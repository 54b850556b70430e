//! Tests the derive macros from outside the engine and on generic types.

use stormglass_api::codec::{Decode, Encode};
use stormglass_cluster::observation::fact::{Fact, Facts, IsFact};
use stormglass_sim::settings::{SettingsValue, TreeEntry, TreeNode, settings};
use stormglass_sim::units::{Names, Text};

#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode, Names, IsFact)]
#[names(what = "a vote", plural = "votes")]
#[form = "vote"]
enum Vote {
    InFavour,
    #[name = "no"]
    #[text = "against"]
    Against,
}

#[derive(PartialEq, Debug, Encode, Decode)]
enum Request<T, const N: usize>
where
    T: Copy,
{
    Ping,
    Propose(T, String),
    // Fields may have the names of variables in the derived code.
    Reply { to: u16, reader: Option<Vote> },
}

#[derive(Facts)]
#[name = "ballot-"]
enum Ballot<T> {
    /// A member voted. Only the first sentence describes the kind.
    VoteCast {
        r#type: Vote,
        #[name = "round"]
        visit: T,
        #[hex]
        value: u64,
    },
}

#[settings]
#[derive(Clone, PartialEq, Debug)]
struct Quorum<T> {
    #[setting(key = "for")]
    vote: Vote,
    #[setting(default)]
    min_members: Option<T>,
}

#[test]
fn fields_are_encoded_in_order_after_the_tag() {
    let cases: [(Request<u16, 0>, &[u8]); 3] = [
        (Request::Ping, &[0]),
        (Request::Propose(258, "a".into()), &[1, 2, 1, 1, 0, 0, 0, b'a']),
        (Request::Reply { to: 7, reader: Some(Vote::Against) }, &[2, 7, 0, 1, 1]),
    ];
    for (request, bytes) in cases {
        assert_eq!(request.encode(), bytes);
        assert_eq!(Request::decode(bytes), Some(request));
    }
    assert_eq!(Request::<u16, 0>::decode(&[3]), None);
}

#[test]
fn facts_have_names_forms_and_values() {
    let ballot = Ballot::VoteCast { r#type: Vote::Against, visit: 3_u64, value: 9 };
    let kind = ballot.kind();
    assert_eq!((kind.name, kind.says), ("ballot-vote-cast", "A member voted"));
    assert_eq!((kind.facts[0].form, kind.facts[0].words), ("vote", &["in-favour", "no"][..]));
    let mut facts = Vec::new();
    ballot.facts(&mut |name, fact| facts.push((name, fact)));
    let vote = Fact::Word("no", "against");
    assert_eq!(facts, [("type", vote), ("round", Fact::Number(3)), ("value", Fact::Hex(9))]);
}

#[test]
fn settings_and_names_are_read_and_written() {
    let members = TreeEntry::new("min-members", 3);
    let error = Quorum::<u16>::read(&TreeNode::table(vec![members.clone()])).unwrap_err();
    assert_eq!(error.message, "the key `for` is missing");
    let quorum =
        Quorum::<u16>::read(&TreeNode::table(vec![members, TreeEntry::new("for", "no")])).unwrap();
    assert_eq!(quorum.write().to_string(), r#"{ for = "no", min-members = 3 }"#);
    assert_eq!(Vote::parse("in-favor").unwrap_err().help, "did you mean `in-favour`?");
}
