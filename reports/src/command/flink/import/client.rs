//! Client of Flink's REST API. It sends only `GET` requests, and follows no redirect.

use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use stormglass_flink::import::{JobManager, RecordingStep};
use stormglass_format::problem::Diagnostic;
use stormglass_sim::time::Span;
use ureq::http::uri::Authority;
use ureq::http::{HeaderName, HeaderValue, Uri};

use super::ImportArgs;
use crate::command::progress::StatusLine;
use crate::files;

#[cfg(feature = "tls")]
mod tls;

/// Maximum size of a response body.
const MAX_BYTES: u64 = 100 << 20;

pub(super) struct RestClient<'a> {
    status: &'a StatusLine,
    agent: ureq::Agent,
    address: String,
    /// The address without a user and a password.
    pub(super) shown_address: String,
    headers: Vec<(HeaderName, HeaderValue)>,
}

impl<'a> RestClient<'a> {
    pub(super) fn new(args: &ImportArgs, status: &'a StatusLine) -> Result<Self, Diagnostic> {
        let ImportArgs { from: address, headers, ca_cert, timeout, .. } = args;
        // The first two separators are those of `://`, and the third ends the host.
        let after_host = address.splitn(4, ['/', '#', '?']).nth(3);
        if after_host.is_some_and(|rest| rest.contains('@')) {
            return Err(Diagnostic::new("", "the password in the address has `/`, `#` or `?`")
                .help("write them as %2F, %23 and %3F, or use --header"));
        }
        // An address from the browser ends with the page of the web interface.
        let address = address.split('#').next().unwrap_or_default().trim_end_matches('/');
        let uri = address.parse::<Uri>().ok().filter(|uri| {
            matches!(uri.scheme_str(), Some("http" | "https")) && uri.query().is_none()
        });
        let Some(authority) = uri.as_ref().and_then(Uri::authority).map(Authority::as_str) else {
            return Err(Diagnostic::new("", "the job manager is neither a file nor an address")
                .help("write e.g. http://localhost:8081, without a query"));
        };
        let shown_address =
            address.replacen(authority, authority.rsplit('@').next().unwrap_or_default(), 1);
        let config = ureq::Agent::config_builder()
            .timeout_global(Some(*timeout))
            .max_redirects(0)
            .http_status_as_error(false);
        #[cfg(feature = "tls")]
        let config = config.tls_config(tls::config(ca_cert.as_deref())?);
        let is_https = uri.as_ref().and_then(Uri::scheme_str) == Some("https");
        if cfg!(not(feature = "tls")) && (is_https || ca_cert.is_some()) {
            let message = "HTTPS and --ca-cert need the feature `tls`, which this build lacks";
            return Err(Diagnostic::new(&shown_address, message)
                .help("use a release binary, or build it with `--features tls`"));
        }
        let (agent, headers) = (config.build().into(), read_headers(headers)?);
        Ok(RestClient { status, agent, address: address.into(), shown_address, headers })
    }
}

/// Parses the values of `--header`. `@FILE` reads one header per line from a file.
fn read_headers(arguments: &[String]) -> Result<Vec<(HeaderName, HeaderValue)>, Diagnostic> {
    let lines = arguments.iter().map(|header| {
        header.strip_prefix('@').map_or(Ok(header.clone()), |file| files::read(Path::new(file)))
    });
    let lines = lines.collect::<Result<Vec<_>, _>>()?.join("\n");
    let headers = lines.lines().filter(|line| !line.trim().is_empty()).map(|line| {
        let (name, value) = line.split_once(':')?;
        Some((name.trim().parse().ok()?, value.trim().parse().ok()?))
    });
    headers.collect::<Option<_>>().ok_or_else(|| {
        Diagnostic::new("--header", "this is not a valid header")
            .help("write 'Authorization: Bearer TOKEN'")
    })
}

impl JobManager for RestClient<'_> {
    fn get(&self, path: &str, metrics: &[&str]) -> Result<Value, Diagnostic> {
        const ADDRESS: &str = "is this the address of the job manager's web interface?";
        let problem = |message: String, help: &str| {
            Diagnostic::new(&format!("{}{path}", self.shown_address), message).help(help)
        };
        let failed = |error: ureq::Error| match error {
            ureq::Error::Timeout(_) => {
                problem("the request timed out".into(), "raise --timeout, or try again later")
            }
            #[cfg(feature = "tls")]
            error if tls::is_certificate_refused(&error) => problem(
                format!("the connection failed: {error}"),
                "name the cluster's certificate authority with --ca-cert",
            ),
            error => problem(format!("the request failed: {error}"), ADDRESS),
        };
        let query = (!metrics.is_empty()).then(|| ("get", metrics.join(",")));
        let mut request = self.agent.get(format!("{}{path}", self.address)).query_pairs(query);
        for (name, value) in &self.headers {
            request = request.header(name, value);
        }
        let mut reply = request.call().map_err(failed)?;
        if reply.status() != 200 {
            let help = match reply.status().as_u16() {
                404 => return Ok(Value::Null),
                401 | 403 => "give a valid token: --header 'Authorization: Bearer TOKEN'",
                300..=399 => "name the address that it redirects to, or give a token with --header",
                _ => "the job manager may be starting or electing a leader: try again",
            };
            return Err(problem(format!("the answer is HTTP {}", reply.status()), help));
        }
        let body = reply.body_mut().with_config().limit(MAX_BYTES).read_to_vec().map_err(failed)?;
        serde_json::from_slice(&body).map_err(|_| problem("the answer is not JSON".into(), ADDRESS))
    }

    fn wait(&self, time: Span) {
        std::thread::sleep(Duration::from_nanos(time.as_nanos()));
    }

    fn on_step(&self, step: RecordingStep) {
        self.status.show(&match step {
            RecordingStep::Asking => "import: asking the job manager".into(),
            RecordingStep::Waiting => {
                "import: waiting until the tasks have run for a minute".into()
            }
            RecordingStep::Reading(window) => {
                format!("import: reading the metrics twice, {} s apart", window.as_millis() / 1_000)
            }
        });
    }
}
