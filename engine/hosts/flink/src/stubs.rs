//! The HTTP stubs of a Flink job. A call of a task cannot wait for the simulator, so the JVM gets
//! all answers in advance. Its requests become rows by the rules of an application's stubs.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::{Deserialize, Serialize};
use stormglass_services::http::{Answer, HttpStubs, Stub};
use stormglass_services::service::{Service, StoredRow};

use crate::graph::JobSpec;
use crate::protocol::WrittenFile;

/// A stub in the form that the class `HttpStub` takes. Answers are texts in HTTP/1.1.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct HostedStub {
    address: String,
    /// Each pattern with its answer. The first that matches applies.
    answers: Vec<(String, String)>,
    /// The answer to a call that fails.
    unavailable: String,
}

impl HostedStub {
    /// Creates a stub for `HOST:PORT`, with the answers in a JSON file.
    ///
    /// # Errors
    /// As [`Stub::read`].
    pub fn read(address: &str, file: Option<&Path>) -> Result<HostedStub, String> {
        // A pooled connection would outlive its session.
        let encode = |mut answer: Answer| {
            answer.headers.insert("connection".into(), "close".into());
            answer.encode(true)
        };
        // As in `Stub`, the longest pattern applies, and of equally long ones the last.
        let mut answers = Vec::from_iter(Stub::read(address, file)?.answers.into_iter().rev());
        if answers.is_empty() {
            answers.push(("*".into(), Answer::default()));
        }
        answers.sort_by_key(|(pattern, _)| Reverse(pattern.len()));
        Ok(HostedStub {
            address: address.into(),
            answers: answers.into_iter().map(|(pattern, text)| (pattern, encode(text))).collect(),
            unavailable: encode(Answer::unavailable()),
        })
    }
}

/// A request that a stub has answered with success.
#[derive(Debug, Deserialize)]
pub struct StubRequest {
    /// `None` for another operator.
    sink: Option<usize>,
    /// An index into [`JobSpec::stubs`].
    stub: usize,
    bytes: String,
}

/// Returns a table for each stub and each sink that has sent requests to it.
pub(crate) fn tables(spec: &JobSpec, requests: Vec<StubRequest>) -> Vec<WrittenFile> {
    let plain = |stub: &HostedStub| Stub { address: stub.address.clone(), answers: [].into() };
    let key = &spec.idempotency_key;
    let new = || HttpStubs::new(spec.stubs.iter().map(plain).collect(), key.clone());
    let (mut of_sinks, mut failure) = (BTreeMap::new(), None);
    for StubRequest { sink, stub, bytes } in requests {
        let bytes = BASE64_STANDARD.decode(bytes).unwrap_or_default();
        if let Err(problem) = of_sinks.entry(sink).or_insert_with(new).replay(stub, bytes) {
            failure = Some(format!("a request that {problem}"));
        }
    }
    let mut tables = Vec::new();
    for (sink, mut stubs) in of_sinks {
        let of_stubs = stubs.sinks().into_iter().flatten().flatten();
        tables.extend(of_stubs.map(|(name, rows)| (sink, name, rows)));
    }
    if tables.iter().flat_map(|(.., rows)| rows).all(|row| row.key.is_null()) {
        failure = failure.or(key.as_ref().map(|key| format!("no idempotency key `{key}`")));
    }
    let table = |(sink, path, rows): (_, _, Vec<StoredRow>)| WrittenFile {
        path,
        sink,
        lines: failure.is_none().then(|| effective(&rows)),
        failure: failure.clone(),
        is_committed: true,
        is_table: true,
    };
    tables.into_iter().map(table).collect()
}

/// Returns the requests whose effect lasts: a `PUT` or a `DELETE` replaces the earlier ones of its
/// path.
fn effective(rows: &[StoredRow]) -> Vec<String> {
    fn replaced_path(row: &StoredRow) -> Option<&str> {
        let replaces = row.value["method"] == "PUT" || row.value["method"] == "DELETE";
        row.value["path"].as_str().filter(|_| replaces)
    }
    let last = rows.iter().filter_map(|row| Some((replaced_path(row)?, row.effect)));
    let last = BTreeMap::from_iter(last);
    let lasts = |row: &&StoredRow| replaced_path(row).is_none_or(|path| last[path] == row.effect);
    rows.iter().filter(lasts).map(|row| row.value.to_string()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(key: Option<&str>, lines: &[&str]) -> WrittenFile {
        let stubs = vec![HostedStub::read("api:80", None).unwrap()];
        let spec = JobSpec { stubs, idempotency_key: key.map(String::from), ..JobSpec::default() };
        let request = |line: &&str| {
            let (head, body) = line.rsplit_once(' ').unwrap();
            let text = format!("{head} HTTP/1.1\r\ncontent-length: {}\r\n\r\n{body}", body.len());
            StubRequest { sink: Some(0), stub: 0, bytes: BASE64_STANDARD.encode(text) }
        };
        tables(&spec, lines.iter().map(request).collect()).remove(0)
    }

    #[test]
    fn a_replay_repeats_posts_but_no_puts() {
        let rows = |lines| table(None, lines).lines.unwrap();
        assert_eq!(rows(&["PUT /a 1", "PUT /a 2", "PUT /a 1", "PUT /a 2"]), rows(&["PUT /a 2"]));
        assert_eq!(rows(&["POST /a 1", "POST /a 1"]).len(), 2);
    }

    #[test]
    fn an_idempotency_key_must_occur() {
        let twice = [r#"POST /a {"id":1}"#; 2];
        assert_eq!(table(Some("id"), &twice).lines.unwrap().len(), 1);
        assert_eq!(table(Some("idd"), &twice).failure.unwrap(), "no idempotency key `idd`");
    }
}
