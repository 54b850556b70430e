//! HTTPS for the client of Flink's REST API.

use std::path::Path;
use std::sync::Arc;

use stormglass_format::problem::Diagnostic;
use ureq::tls::{PemItem, RootCerts, TlsConfig, parse_pem};

use crate::files;

/// Returns settings that trust the authorities in the PEM file `ca_cert`, or else Mozilla's.
///
/// # Errors
/// If the file cannot be read, or has no certificate.
pub(super) fn config(ca_cert: Option<&Path>) -> Result<TlsConfig, Diagnostic> {
    #[allow(deprecated, reason = "the other provider takes minutes to build")]
    let mut tls = TlsConfig::builder()
        .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::ring::default_provider()));
    if let Some(path) = ca_cert {
        tls = tls.root_certs(read_certificates(path)?);
    }
    Ok(tls.build())
}

fn read_certificates(path: &Path) -> Result<RootCerts, Diagnostic> {
    let mut certificates = Vec::new();
    for item in parse_pem(files::read(path)?.as_bytes()) {
        if let Ok(PemItem::Certificate(certificate)) = item {
            certificates.push(certificate);
        }
    }
    if certificates.is_empty() {
        let message = "there is no certificate in this file";
        return Err(Diagnostic::new(&path.display().to_string(), message).help("name a PEM file"));
    }
    Ok(RootCerts::new_with_certs(&certificates))
}

pub(super) fn is_certificate_refused(error: &ureq::Error) -> bool {
    let tls = match error {
        ureq::Error::Rustls(error) => Some(error),
        ureq::Error::Io(error) => error.get_ref().and_then(|cause| cause.downcast_ref()),
        _ => None,
    };
    matches!(tls, Some(rustls::Error::InvalidCertificate(_)))
}
