//! The HTTP stubs of a Flink job. A call of a task cannot wait for the simulator, so the JVM gets
//! all answers in advance. Its requests become rows by the rules of an application's stubs.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::{Deserialize, Serialize};
use stormglass_services::http::{Answer, HttpStubs, Stub};
use stormglass_services::service::Service;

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
    sink: usize,
    /// An index into [`JobSpec::stubs`].
    stub: usize,
    bytes: String,
}

/// Returns a table for each stub and each sink that has sent requests to it.
pub(crate) fn tables(spec: &JobSpec, requests: Vec<StubRequest>) -> Vec<WrittenFile> {
    let plain = |stub: &HostedStub| Stub { address: stub.address.clone(), answers: [].into() };
    let new =
        || HttpStubs::new(spec.stubs.iter().map(plain).collect(), spec.idempotency_key.clone());
    let (mut of_sinks, mut failures) = (BTreeMap::new(), BTreeMap::new());
    for StubRequest { sink, stub, bytes } in requests {
        let bytes = BASE64_STANDARD.decode(bytes).unwrap_or_default();
        if let Err(problem) = of_sinks.entry(sink).or_insert_with(new).replay(stub, bytes) {
            failures.insert(sink, format!("a request that {problem}"));
        }
    }
    let mut tables = Vec::new();
    for (sink, mut stubs) in of_sinks {
        let table = |path, lines, failure| WrittenFile {
            path,
            sink: Some(sink),
            lines,
            failure,
            is_committed: true,
            is_table: true,
        };
        for (name, rows) in stubs.sinks().into_iter().flatten().flatten() {
            let lines = rows.iter().map(|row| row.value.to_string()).collect();
            tables.push(table(name, Some(lines), None));
        }
        tables.extend(failures.remove(&sink).map(|why| table("http/".into(), None, Some(why))));
    }
    tables
}
