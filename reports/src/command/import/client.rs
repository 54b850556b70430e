//! Client of Flink's REST API. It sends only `GET` requests, and follows no redirect.

use std::path::Path;
use std::sync::Arc;
use std::thread::sleep;
use std::time::Duration;

use serde_json::Value;
use stormglass_format::problem::Diagnostic;
use ureq::http::{HeaderName, HeaderValue, Uri};
use ureq::tls::{PemItem, RootCerts, TlsConfig, parse_pem};

use super::answers::{
    Answers, CONFIG_PATH, Recording, is_named, items, number, running_since, text,
};
use super::job::{RATE_WINDOW_MILLIS, SOURCE_METRICS, VERTEX_METRICS, completed_checkpoints};
use crate::command::progress::StatusLine;
use crate::files;

/// Time that the job manager gets to fetch metrics. A request only starts that.
const FETCH_TIME: Duration = Duration::from_secs(4);
/// Maximum size of a reply.
const MAX_BYTES: u64 = 100 << 20;

pub(super) struct RestClient {
    agent: ureq::Agent,
    address: String,
    /// The address without a user and a password.
    pub(super) shown_address: String,
    headers: Vec<(HeaderName, HeaderValue)>,
}

impl RestClient {
    pub(super) fn new(
        address: &str,
        headers: &[String],
        ca_cert: Option<&Path>,
        timeout: Duration,
    ) -> Result<RestClient, Diagnostic> {
        let after_host = address.splitn(4, ['/', '#', '?']).nth(3);
        if after_host.is_some_and(|rest| rest.contains('@')) {
            return Err(Diagnostic::new("", "the password in the address has `/`, `#` or `?`")
                .help("write them as %2F, %23 and %3F, or use --header"));
        }
        // An address from the browser ends with the page of the web interface.
        let address = address.split('#').next().unwrap_or_default().trim_end_matches('/');
        let uri = address
            .parse::<Uri>()
            .ok()
            .filter(|of| matches!(of.scheme_str(), Some("http" | "https")) && of.query().is_none());
        let Some(authority) = uri.as_ref().and_then(Uri::authority).map(|of| of.as_str()) else {
            return Err(Diagnostic::new("", "the job manager is neither a file nor an address")
                .help("write e.g. http://localhost:8081, without a query"));
        };
        let shown_address =
            address.replacen(authority, authority.rsplit('@').next().unwrap_or_default(), 1);
        #[allow(deprecated, reason = "the other provider takes minutes to build")]
        let mut tls = TlsConfig::builder()
            .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::ring::default_provider()));
        if let Some(path) = ca_cert {
            let certificates: Vec<_> = parse_pem(files::read(path)?.as_bytes())
                .filter_map(
                    |item| if let Ok(PemItem::Certificate(of)) = item { Some(of) } else { None },
                )
                .collect();
            if certificates.is_empty() {
                return Err(Diagnostic::new(
                    &path.display().to_string(),
                    "there is no certificate in this file",
                )
                .help("name a PEM file"));
            }
            tls = tls.root_certs(RootCerts::new_with_certs(&certificates));
        }
        let lines = headers.iter().map(|header| {
            header.strip_prefix('@').map_or(Ok(header.clone()), |file| files::read(Path::new(file)))
        });
        let lines = lines.collect::<Result<Vec<_>, _>>()?.join("\n");
        let headers = lines.lines().filter(|line| !line.trim().is_empty()).map(|line| {
            let (name, value) = line.split_once(':')?;
            Some((name.trim().parse().ok()?, value.trim().parse().ok()?))
        });
        let headers = headers.collect::<Option<_>>().ok_or_else(|| {
            Diagnostic::new("--header", "this is no header")
                .help("write 'Authorization: Bearer TOKEN'")
        })?;
        let config = ureq::Agent::config_builder()
            .timeout_global(Some(timeout))
            .max_redirects(0)
            .http_status_as_error(false)
            .tls_config(tls.build());
        Ok(RestClient {
            agent: config.build().into(),
            address: address.into(),
            shown_address,
            headers,
        })
    }

    /// Returns the reply for a path; null if the job manager does not know it. `metrics` is the
    /// list of the query `get`.
    fn get(&self, path: &str, metrics: &[&str]) -> Result<Value, Diagnostic> {
        const ADDRESS: &str = "is this the address of the job manager's web interface?";
        let problem = |message: String, help: &str| {
            Diagnostic::new(&format!("{}{path}", self.shown_address), message).help(help)
        };
        let failed = |error: ureq::Error| match error {
            ureq::Error::Timeout(_) => {
                problem("there is no answer in time".into(), "raise --timeout, or try again later")
            }
            error if error.to_string().contains("certificate") => problem(
                format!("the connection failed: {error}"),
                "name the cluster's authority with --ca-cert",
            ),
            error => problem(format!("the request failed: {error}"), ADDRESS),
        };
        let query = (!metrics.is_empty()).then(|| ("get", metrics.join(",")));
        let request = self.agent.get(format!("{}{path}", self.address)).query_pairs(query);
        let mut reply = self
            .headers
            .iter()
            .fold(request, |of, (name, value)| of.header(name, value))
            .call()
            .map_err(failed)?;
        let refused = |help| Err(problem(format!("the answer is HTTP {}", reply.status()), help));
        match reply.status().as_u16() {
            200 => {}
            404 => return Ok(Value::Null),
            401 | 403 => {
                return refused("give a valid token: --header 'Authorization: Bearer TOKEN'");
            }
            300..=399 => {
                return refused(
                    "name the address to which it leads, or give a token with --header",
                );
            }
            _ => return refused("the job manager may be starting or electing a leader: try again"),
        }
        let body = reply.body_mut().with_config().limit(MAX_BYTES).read_to_vec().map_err(failed)?;
        serde_json::from_slice(&body).map_err(|_| problem("the answer is not JSON".into(), ADDRESS))
    }

    /// Asks for a path, and adds the reply to `answers`.
    fn add(
        &self,
        answers: &mut Answers,
        path: &str,
        metrics: &[&str],
    ) -> Result<Value, Diagnostic> {
        let reply = self.get(path, metrics)?;
        answers.rest.insert(
            format!("{path}{}", if metrics.is_empty() { "" } else { "?get" }),
            reply.clone(),
        );
        Ok(reply)
    }

    /// Returns the id of the only running job, or of the one with this name or id.
    fn choose(&self, wanted: Option<&str>) -> Result<String, Diagnostic> {
        let (overview, problem) = (self.get("/jobs/overview", &[])?, |message: String| {
            Diagnostic::new(&self.shown_address, message)
        });
        let Some(jobs) = overview["jobs"].as_array() else {
            return Err(problem(
                "this is not the REST API of Flink: it has no list of jobs".into(),
            )
            .help("name the address of the job manager's web interface"));
        };
        let matching = jobs.iter().filter(|of| {
            of["state"] == "RUNNING" && wanted.is_none_or(|wanted| is_named(of, wanted))
        });
        let all = jobs
            .iter()
            .take(20)
            .map(|of| {
                format!("\n{} {} {}", text(&of["jid"]), text(&of["state"]), text(&of["name"]))
            })
            .collect::<String>();
        let named = wanted.map_or(String::new(), |wanted| format!(" named `{wanted}`"));
        match matching.collect::<Vec<_>>()[..] {
            [job] => Ok(text(&job["jid"]).into()),
            [] if jobs.is_empty() => Err(problem("the cluster has no job".into())
                .help("submit one, and let it run for a minute")),
            [] => Err(problem(format!("no job{named} is running"))
                .help(format!("the cluster has these jobs:{all}"))),
            ref several => Err(problem(format!("{} jobs{named} are running", several.len()))
                .help(format!("choose one with --job, by name or id:{all}"))),
        }
    }

    /// Reads the graph and the subtasks.
    fn graph(&self, job: &str) -> Result<Answers, Diagnostic> {
        let mut answers = Answers::default();
        for vertex in items(&self.add(&mut answers, job, &[])?["vertices"]) {
            self.add(&mut answers, &format!("{job}/vertices/{}", text(&vertex["id"])), &[])?;
        }
        Ok(answers)
    }

    /// Makes the job manager fetch fresh metrics, and reads them with the graph.
    fn reading(&self, job: &str, wait: Duration) -> Result<Answers, Diagnostic> {
        self.get(&format!("{job}/metrics"), &[])?;
        sleep(wait);
        let mut answers = self.graph(job)?;
        self.add(&mut answers, &format!("{job}/metrics"), &["runningTime"])?;
        for vertex in items(&answers.get(job)["vertices"].clone()) {
            let path = format!("{job}/vertices/{}/subtasks/metrics", text(&vertex["id"]));
            let known = self.get(&path, &[])?;
            let is_wanted = |id: &&str| {
                id.starts_with("Source__")
                    && id.split_once('.').is_some_and(|(_, name)| SOURCE_METRICS.contains(&name))
            };
            let of_source = items(&known).iter().map(|of| text(&of["id"])).filter(is_wanted);
            self.add(&mut answers, &path, &of_source.chain(VERTEX_METRICS).collect::<Vec<_>>())?;
        }
        Ok(answers)
    }

    /// Reads all that an import needs. Waits until the tasks have run for a minute.
    pub(super) fn record(
        &self,
        wanted: Option<&str>,
        window: Duration,
        status: &StatusLine,
    ) -> Result<Recording, Diagnostic> {
        status.show("import: asking the job manager");
        let mut recording = Recording { job_id: self.choose(wanted)?, ..Recording::default() };
        let (job, wait) = (recording.job_path(), FETCH_TIME.min(window / 3));
        let graph = self.graph(&job)?;
        let now = number(&graph.get(&job)["now"]).unwrap_or(0.0);
        let subtasks = items(&graph.get(&job)["vertices"])
            .iter()
            .flat_map(|vertex| graph.subtasks(&job, vertex));
        let age = subtasks
            .map(|of| now - running_since(of).or(number(&of["start-time"])).unwrap_or(now))
            .fold(f64::MAX, f64::min);
        status.show("import: waiting until the tasks have run for a minute");
        sleep(Duration::from_millis((RATE_WINDOW_MILLIS - age.max(0.0)) as u64));
        status.show(&format!("import: reading the metrics twice, {} s apart", window.as_secs()));
        recording.earlier.insert("first reading".into(), self.reading(&job, wait)?);
        sleep(window - wait);
        let mut latest = self.reading(&job, wait)?;
        let of_job = ["config", "checkpoints/config", "exceptions", "checkpoints"]
            .map(|name| format!("{job}/{name}"));
        for path in ["/config", CONFIG_PATH, "/taskmanagers"]
            .into_iter()
            .chain(of_job.iter().map(String::as_str))
        {
            self.add(&mut latest, path, &[])?;
        }
        // For an id that is not in the history, Flink may answer with another job's checkpoint.
        let id = completed_checkpoints(&latest, &job).next().and_then(|of| of["id"].as_u64());
        for vertex in items(&graph.get(&job)["vertices"]) {
            let Some(id) = id else { break };
            self.add(
                &mut latest,
                &format!("{job}/checkpoints/details/{id}/subtasks/{}", text(&vertex["id"])),
                &[],
            )?;
        }
        Ok(Recording { latest, ..recording })
    }
}
