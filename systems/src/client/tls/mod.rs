//! TLS for the clients of store files, with rustls. Without the feature `tls`, `disabled.rs` takes
//! the place of this module.
//!
//! | module | purpose |
//! |---|---|
//! | `verifier` | checking a server's certificate |
//! | `http`, `sql` | the connections of HTTP and SQL clients |
//! | `authority` | a throwaway certificate authority |

mod authority;
mod http;
#[cfg(target_os = "linux")]
mod sql;
mod verifier;

use rashomon_harness::internal::operation::error_code::ErrorCode;
use std::error::Error;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{AlertDescription, CertificateError, ClientConfig};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

pub(crate) use authority::Authority;
pub(crate) use http::HttpsClient;
use verifier::Verifier;

/// Timeout of the handshake in [`Connector::check`]. It is long, so that a busy machine does not
/// cause a spurious failure.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);
/// Time for which [`Connector::check`] then waits for the server to object or to close.
const ALERT_TIMEOUT: Duration = Duration::from_millis(500);

/// The certificates that a client trusts and presents.
pub(crate) struct Credentials {
    config: Arc<ClientConfig>,
    /// The trusted certificates. Empty if servers are not verified.
    roots: Vec<CertificateDer<'static>>,
    /// The client's certificate and key, in PEM format.
    identity: Option<[Vec<u8>; 2]>,
}

/// Omits the private key.
impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Credentials").finish_non_exhaustive()
    }
}

impl Credentials {
    /// Parses `ca` and the certificate and key in `identity`, which are in PEM format. Without `ca`,
    /// the system's certificates are trusted.
    ///
    /// # Errors
    /// Returns the key of `[tls]` that is at fault, and a message.
    pub(crate) fn new(
        ca: Option<&[u8]>,
        identity: Option<[Vec<u8>; 2]>,
        is_insecure: bool,
    ) -> Result<Self, (&'static str, String)> {
        let roots = match ca {
            Some(pem) => certificates(pem).map_err(|why| ("ca", why))?,
            None if is_insecure => Vec::new(),
            None => rustls_native_certs::load_native_certs().certs,
        };
        let provider = Arc::new(provider());
        let verifier = Verifier::new(roots, is_insecure, &provider).ok_or_else(|| match ca {
            Some(_) => ("ca", "holds no valid certificate".to_owned()),
            None => ("ca", "is needed, because this machine trusts no certificates".to_owned()),
        })?;
        let roots = verifier.roots.clone();
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("the provider supports the default versions")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let config = match &identity {
            None => builder.with_no_client_auth(),
            Some([certificate, key]) => {
                let chain = certificates(certificate).map_err(|why| ("certificate", why))?;
                // The parser's error is dropped, because it may quote the key.
                let key = PrivateKeyDer::from_pem_slice(key).map_err(|_| {
                    ("key", "holds no unencrypted private key in PEM format".to_owned())
                })?;
                builder.with_client_auth_cert(chain, key).map_err(|error| match error {
                    rustls::Error::InvalidCertificate(_) => {
                        ("certificate", format!("must be an X.509 version 3 certificate: {error}"))
                    }
                    _ => ("key", format!("cannot be used with `certificate`: {error}")),
                })?
            }
        };
        Ok(Credentials { config: Arc::new(config), roots, identity })
    }
}

#[allow(deprecated, reason = "the provider with post-quantum algorithms takes far longer to build")]
fn provider() -> rustls::crypto::CryptoProvider {
    rustls::crypto::ring::default_provider()
}

fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    found.ok().filter(|it| !it.is_empty()).ok_or("holds no certificate in PEM format".into())
}

/// Opens TLS connections to the server that has one name.
#[derive(Clone, Debug)]
pub(crate) struct Connector {
    credentials: Arc<Credentials>,
    /// The host name or IP address for which the server's certificate must be valid.
    name: String,
}

impl Connector {
    pub(crate) fn new(credentials: Arc<Credentials>, name: String) -> Self {
        Connector { credentials, name }
    }

    async fn handshake<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        stream: S,
    ) -> io::Result<Stream<S>> {
        let name = ServerName::try_from(self.name.clone()).map_err(|_| {
            io::Error::other(format!("{:?} is not a host name: correct `server_name`", self.name))
        })?;
        TlsConnector::from(self.credentials.config.clone()).connect(name, stream).await.map(Stream)
    }

    /// Checks that the server at `address`, if it accepts a connection, completes a handshake.
    pub(crate) async fn check(&self, address: SocketAddr) -> Result<(), String> {
        let Ok(Ok(stream)) = timeout(CHECK_TIMEOUT, TcpStream::connect(address)).await else {
            return Ok(());
        };
        let mut stream = match timeout(CHECK_TIMEOUT, self.handshake(stream)).await {
            Ok(Ok(stream)) => stream,
            Ok(Err(error)) => {
                return Err(
                    explain(&error).unwrap_or(format!("the TLS handshake ends with: {error}"))
                );
            }
            Err(_) => return Err("the node does not answer the TLS handshake".into()),
        };
        // In TLS 1.3, a server rejects the client's certificate only after the handshake.
        let _ = stream.shutdown().await;
        match timeout(ALERT_TIMEOUT, stream.read(&mut [0])).await {
            Ok(Err(error)) => explain(&error).map_or(Ok(()), Err),
            _ => Ok(()),
        }
    }
}

/// Returns the reason and the remedy, if `error` was caused by a certificate or by the TLS protocol.
pub(crate) fn explain(error: &(dyn Error + 'static)) -> Option<String> {
    // The source of an I/O error is not the error that it wraps, but that error's source.
    let mut causes =
        std::iter::successors(Some(error), |it| match it.downcast_ref::<io::Error>() {
            Some(io) => io.get_ref().map(|inner| inner as &(dyn Error + 'static)),
            None => (*it).source(),
        });
    let error = causes.find_map(|it| it.downcast_ref::<rustls::Error>())?;
    let advice = match error {
        rustls::Error::InvalidCertificate(error) => match error {
            CertificateError::UnknownIssuer | CertificateError::BadSignature => {
                "the node's certificate has an unknown issuer: set `ca` in `[tls]` to its CA"
            }
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                "the node's certificate is for another name: set `server_name` in `[tls]`"
            }
            _ if verifier::is_authority(error) => {
                "the node presents a CA's certificate: give it one with `CA:FALSE`"
            }
            // The MySQL driver parses it even with `insecure`.
            _ if verifier::is_version_one(error) => {
                "the node's certificate is of X.509 version 1: issue it with a `subjectAltName`"
            }
            _ => "the node's certificate is invalid: replace it, or set `insecure` in `[tls]`",
        },
        rustls::Error::AlertReceived(
            AlertDescription::CertificateRequired
            | AlertDescription::BadCertificate
            | AlertDescription::CertificateExpired
            | AlertDescription::CertificateUnknown
            | AlertDescription::DecryptError
            | AlertDescription::UnknownCA
            | AlertDescription::UnsupportedCertificate,
        ) => "the node requires a valid client certificate: check `certificate` in `[tls]`",
        rustls::Error::InvalidMessage(_) => "the node does not speak TLS on this port",
        _ => return Some(ErrorCode::Tls.because(error)),
    };
    Some(ErrorCode::Tls.because(format_args!("{advice} ({error})")))
}

/// A TLS connection. Many servers close one without `close_notify`, which is therefore an ordinary
/// end of the stream here. The protocol above must detect truncation, as it must without TLS.
#[derive(Debug)]
pub(crate) struct Stream<S>(TlsStream<S>);

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Stream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match Pin::new(&mut self.0).poll_read(context, buffer) {
            Poll::Ready(Err(error)) if error.kind() == ErrorKind::UnexpectedEof => Ok(()).into(),
            poll => poll,
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Stream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}
