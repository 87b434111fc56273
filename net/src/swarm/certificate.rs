//! The certificate for WebSocket over TLS, which is all that a page from an https address may dial.

use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use libp2p::core::transport::{DialOpts, ListenerId, TransportError, TransportEvent};
use libp2p::websocket::{self, tls};
use libp2p::{Multiaddr, Transport};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use thiserror::Error;
use tracing::{info, warn};

use super::names::Names;
use super::tcp::Tcp;

/// The least time between two reads of the files.
const READ_EVERY: Duration = Duration::from_millis(500);

/// A chain of certificates and the private key of the first.
#[derive(Clone)]
pub struct Certificate {
    chain: Vec<Vec<u8>>,
    key: Vec<u8>,
    config: tls::Config,
    /// The files of the chain and of the key.
    files: Option<[PathBuf; 2]>,
}

/// Why a certificate cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum CertificateError {
    /// The text holds no certificate.
    #[error("there is no certificate: it has to be PEM, and begin with -----BEGIN CERTIFICATE-----")]
    NoCertificate,
    /// The text holds no private key.
    #[error(
        "there is no private key: it has to be PEM, and begin with -----BEGIN PRIVATE KEY----- or the like"
    )]
    NoKey,
    /// They do not belong together, or cannot be read.
    #[error("certificate and key cannot be used: {0}")]
    Unusable(String),
}

impl std::fmt::Debug for Certificate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Certificate({} in its chain)", self.chain.len())
    }
}

impl Certificate {
    /// Reads PEM text: the chain, with the host's own certificate first, and its key.
    pub fn from_pem(chain: &[u8], key: &[u8]) -> Result<Self, CertificateError> {
        let chain: Vec<Vec<u8>> = CertificateDer::pem_slice_iter(chain)
            .map(|one| one.map(|der| der.to_vec()))
            .collect::<Result<_, _>>()
            .map_err(|_| CertificateError::NoCertificate)?;
        if chain.is_empty() {
            return Err(CertificateError::NoCertificate);
        }
        let key =
            PrivateKeyDer::from_pem_slice(key).map_err(|_| CertificateError::NoKey)?.secret_der().to_vec();
        let unusable = |error: &dyn std::fmt::Display| CertificateError::Unusable(error.to_string());
        // `tls::PrivateKey::new` panics where this fails.
        PrivateKeyDer::try_from(key.clone()).map_err(|error| unusable(&error))?;
        let config = tls::Config::new(
            tls::PrivateKey::new(key.clone()),
            chain.iter().cloned().map(tls::Certificate::new),
        );
        Ok(Self { config: config.map_err(|error| unusable(&error))?, chain, key, files: None })
    }

    /// Reads two PEM files. A node reads them again before it accepts a connection, so a renewal needs no restart.
    /// While the files cannot be used, the node keeps the certificate that it has.
    pub fn from_files(chain: impl AsRef<Path>, key: impl AsRef<Path>) -> Result<Self, CertificateError> {
        let files = [chain.as_ref().to_owned(), key.as_ref().to_owned()];
        let [chain, key] = files.each_ref().map(|path| {
            let cannot =
                |error| CertificateError::Unusable(format!("cannot read {}: {error}", path.display()));
            std::fs::read(path).map_err(cannot)
        });
        Ok(Self { files: Some(files), ..Self::from_pem(&chain?, &key?)? })
    }
}

type Inner = websocket::Config<Names<Tcp>>;

/// libp2p's WebSocket transport, with a certificate that follows its files.
pub(super) struct WebSocket {
    inner: Inner,
    certificate: Option<Certificate>,
    read_at: Instant,
    failure: Option<CertificateError>,
}

impl WebSocket {
    pub(super) fn new(mut inner: Inner, certificate: Option<Certificate>) -> Self {
        if let Some(certificate) = &certificate {
            inner.set_tls_config(certificate.config.clone());
        }
        Self { inner, certificate, read_at: Instant::now(), failure: None }
    }

    fn renew(&mut self) {
        let Some(old @ Certificate { files: Some([chain, key]), .. }) = &self.certificate else { return };
        if self.read_at.elapsed() < READ_EVERY {
            return;
        }
        self.read_at = Instant::now();
        match Certificate::from_files(chain, key) {
            Ok(new) if (&new.chain, &new.key) == (&old.chain, &old.key) => self.failure = None,
            Ok(new) => {
                info!(file = %chain.display(), "the renewed certificate is in use");
                self.inner.set_tls_config(new.config.clone());
                (self.certificate, self.failure) = (Some(new), None);
            }
            Err(error) if self.failure.as_ref() == Some(&error) => {}
            Err(error) => {
                warn!(file = %chain.display(), %error, "the previous certificate stays in use");
                self.failure = Some(error);
            }
        }
    }
}

impl Transport for WebSocket {
    type Output = <Inner as Transport>::Output;
    type Error = <Inner as Transport>::Error;
    type ListenerUpgrade = <Inner as Transport>::ListenerUpgrade;
    type Dial = <Inner as Transport>::Dial;

    fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<Self::Error>> {
        self.inner.listen_on(id, address)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.inner.remove_listener(id)
    }

    fn dial(
        &mut self,
        address: Multiaddr,
        options: DialOpts,
    ) -> Result<Self::Dial, TransportError<Self::Error>> {
        self.inner.dial(address, options)
    }

    fn poll(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, Self::Error>> {
        self.renew();
        Pin::new(&mut self.inner).poll(cx)
    }
}
