//! Tests of the messages about differences between two campaign manifests.

use super::*;

fn manifest() -> CampaignManifest {
    let word_count = SavedJob {
        kind: "scenario".to_string(),
        name: "word-count".to_string(),
        source: "word-count.toml".to_string(),
        settings: vec!["input.rate=5k/s".to_string()],
        text: "name = \"word-count\"".to_string(),
        files: vec!["words.csv 01".to_string()],
    };
    CampaignManifest::new(vec![word_count], Vec::new(), "0..9".to_string(), "1/1".to_string())
}

#[test]
fn what_differs_is_told() {
    let ours = manifest();
    assert_eq!(ours.resume_conflict(&manifest()), None);
    let differs = |change: fn(&mut CampaignManifest)| {
        let mut other = manifest();
        change(&mut other);
        ours.resume_conflict(&other).unwrap()
    };
    assert_eq!(
        differs(|m| m.seeds = vec!["0..7".to_string()]),
        "its seeds are 0..9 (shard 1/1), not 0..7 (shard 1/1)"
    );
    assert!(differs(|m| m.shard = "2/3".to_string()).contains("(shard 2/3)"));
    assert_eq!(
        differs(|m| m.bugs = vec!["shared-counter".to_string()]),
        "its planted bugs are none, not shared-counter"
    );
    assert_eq!(
        differs(|m| m.scenarios[0].settings.clear()),
        "its settings of word-count are input.rate=5k/s, not none"
    );
    assert!(
        differs(|m| m.scenarios[0].text.push('#')).contains("definition of word-count differs")
    );
    assert_eq!(differs(|m| m.scenarios[0].files[0].push('2')), "its file words.csv differs");
    assert!(differs(|m| m.scenarios.clear()).contains("not none"));
    assert!(differs(|m| m.program.push('1')).contains("it was run by stormglass"));
}
