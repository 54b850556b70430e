//! The findings of a review, and its verdict.
//!
//! Each finding has a topic, which labels its line, and a severity. The highest severity determines
//! the verdict.

use std::collections::BTreeSet;
use std::ops::Range;

use serde::Serialize;
use stormglass_format::scenario::ScenarioScript;
use stormglass_runner::verdict::Verdict;

use crate::page::{Style, Terminal};
use crate::report::{CiFinding, Page, PagePart, Urgency};

/// Maximum number of findings of one topic in a short report.
const SHOWN_FINDINGS: usize = 4;
/// Prefixes of the finding ids that only `review` produces.
const OWN_IDS: &str = "fails unshown schema removed options fields restore rows hazards statements \
    functions source-files release runner secrets left-out old-version";

/// The questions that a review answers, in the order of its page.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Topic {
    Rows,
    Tables,
    Restore,
    Hazards,
    State,
    Project,
    Limit,
}

impl Topic {
    pub(super) fn label(self) -> &'static str {
        ["rows", "tables", "restore", "hazards", "state", "project", "limit"][self as usize]
    }
}

/// How serious a finding is, in ascending order. `Harm` fails the review.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Severity {
    Note,
    /// An effect that the author may intend, or has accepted.
    Change,
    Inconclusive,
    Harm,
}

impl Severity {
    fn verdict(self) -> Verdict {
        match self {
            Severity::Note | Severity::Change => Verdict::Passed,
            Severity::Inconclusive => Verdict::Inconclusive,
            Severity::Harm => Verdict::Hazard,
        }
    }
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct ReviewFinding {
    pub(super) topic: Topic,
    pub(super) severity: Severity,
    /// The phrase that the finding adds to the verdict line if it has the highest severity; may be
    /// empty.
    pub(super) headline: &'static str,
    /// The description. It never quotes a record, so it is safe to publish.
    pub(super) text: String,
    /// An example or an error, which can quote records.
    pub(super) evidence: Option<String>,
    /// The name by which `--allow` accepts the finding.
    pub(super) id: Option<String>,
    /// File and line in the new version.
    pub(super) place: Option<(String, usize)>,
}

impl ReviewFinding {
    pub(super) fn note(topic: Topic, text: impl Into<String>) -> Self {
        let (severity, text) = (Severity::Note, text.into());
        ReviewFinding { topic, severity, headline: "", text, evidence: None, id: None, place: None }
    }

    /// Sets the severity, and the phrase for the verdict line.
    pub(super) fn rated(self, severity: Severity, headline: &'static str) -> Self {
        ReviewFinding { severity, headline, ..self }
    }

    pub(super) fn with_id(self, id: impl Into<String>) -> Self {
        ReviewFinding { id: Some(id.into()), ..self }
    }

    pub(super) fn with_evidence(self, evidence: impl Into<String>) -> Self {
        ReviewFinding { evidence: Some(evidence.into()), ..self }
    }

    /// Locates the finding at a byte range of the script, unless only Flink can plan the script.
    pub(super) fn at(self, parsed: &ScenarioScript, location: &Range<usize>) -> Self {
        let place = parsed.unplanned.is_none().then(|| parsed.place(location));
        ReviewFinding { place: place.map(|place| (place.file, place.line)), ..self }
    }

    fn urgency(&self) -> Urgency {
        match self.severity {
            Severity::Note if self.topic == Topic::Limit => Urgency::Warning,
            Severity::Note => Urgency::Note,
            Severity::Change => Urgency::Accepted,
            Severity::Inconclusive => Urgency::Inconclusive,
            Severity::Harm => Urgency::Failure,
        }
    }

    fn sentence(&self) -> String {
        match &self.evidence {
            Some(evidence) => format!("{}: {evidence}", self.text),
            None => self.text.clone(),
        }
    }
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct ReviewReport {
    pub(super) old: String,
    pub(super) new: String,
    /// The file to which findings without a location are attributed.
    #[serde(skip)]
    pub(super) main_file: String,
    pub(super) engine: String,
    pub(super) is_changed: bool,
    pub(super) findings: Vec<ReviewFinding>,
}

impl ReviewReport {
    /// Whether a value of `--allow` is the name of a finding that only a review has.
    pub(super) fn is_own_id(id: &str) -> bool {
        OWN_IDS.split_whitespace().any(|kind| id.split(':').next() == Some(kind))
    }

    /// Applies `--allow`, and sorts the findings.
    pub(super) fn accept(&mut self, ids: &[String]) {
        for id in ids {
            let mut is_used = false;
            // An accepted finding is lowered to `Change`, which passes.
            for finding in self.findings.iter_mut().filter(|finding| {
                finding.id.as_ref() == Some(id)
                    && (finding.severity > Severity::Change || Self::is_own_id(id))
            }) {
                finding.severity = finding.severity.min(Severity::Change);
                finding.text += " (accepted)";
                is_used = true;
            }
            let stale =
                ReviewFinding::note(Topic::Limit, format!("--allow {id} matches no finding"));
            if !is_used && Self::is_own_id(id) {
                self.findings.push(stale);
            }
        }
        self.findings.sort_by_key(|finding| (finding.topic, std::cmp::Reverse(finding.severity)));
        self.findings.dedup_by(|later, earlier| later.sentence() == earlier.sentence());
    }

    pub(super) fn decision(&self) -> Verdict {
        Verdict::of(self.findings.iter().map(|finding| finding.severity.verdict()))
    }

    pub(super) fn severity(&self) -> Severity {
        self.findings.iter().map(|finding| finding.severity).max().unwrap_or(Severity::Note)
    }

    pub(super) fn verdict(&self) -> &'static str {
        match self.severity() {
            Severity::Note if self.is_changed => "same results",
            Severity::Note => "no change",
            Severity::Change => "changed",
            Severity::Inconclusive => "inconclusive",
            Severity::Harm => "harmful",
        }
    }

    /// Returns the headlines of the findings that decide the verdict.
    pub(super) fn summary(&self) -> String {
        if !self.is_changed {
            return "the versions are equal, apart from comments, whitespace and credentials"
                .into();
        }
        let mut parts = Vec::new();
        for ReviewFinding { severity, headline, .. } in &self.findings {
            let decides = *severity == self.severity();
            if decides && !headline.is_empty() && !parts.contains(headline) {
                parts.push(*headline);
            }
        }
        format!("{}; on {}", parts.join("; "), self.engine)
    }

    pub(super) fn page(&self, terminal: Terminal) -> Page {
        let mut page = Page::new(self.decision(), self.verdict(), self.summary());
        if self.severity() == Severity::Change {
            page.style = Style::Yellow;
        }
        let limit = if terminal.is_verbose() { usize::MAX } else { SHOWN_FINDINGS };
        let mut ids = BTreeSet::new();
        for findings in self.findings.chunk_by(|previous, next| previous.topic == next.topic) {
            let label = findings[0].topic.label();
            for finding in findings.iter().take(limit) {
                let (mut part, message) = (PagePart::new(finding.urgency()), finding.sentence());
                part.line(label, &message);
                let place = finding.place.clone().or(Some((self.main_file.clone(), 1)));
                part.finding = Some(CiFinding {
                    name: label.into(),
                    rule: Some(label.into()),
                    message,
                    place,
                });
                ids.extend(finding.id.as_deref().filter(|_| part.urgency > Urgency::Accepted));
                page.add(part);
            }
            if let Some(next) = findings.get(limit) {
                let text = format!("and {} more, with --verbose", findings.len() - limit);
                page.line(next.urgency(), label, text);
            }
        }
        if !ids.is_empty() {
            page.line(
                Urgency::Note,
                "accept",
                format!("with --allow {}", Vec::from_iter(ids).join(",")),
            );
        }
        page
    }

    pub(super) fn without_evidence(mut self) -> ReviewReport {
        self.findings.iter_mut().for_each(|finding| finding.evidence = None);
        self
    }
}
