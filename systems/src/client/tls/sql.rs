//! Adapts a [`Connector`](super::Connector) to the SQL drivers.

#[cfg(feature = "postgres")]
mod postgres {
    use std::io;

    use rashomon_harness::system::BoxFuture;
    use tokio_postgres::Socket;
    use tokio_postgres::tls::{ChannelBinding, MakeTlsConnect, TlsConnect, TlsStream};

    use super::super::{Connector, Stream};

    impl MakeTlsConnect<Socket> for Connector {
        type Stream = Stream<Socket>;
        type TlsConnect = Self;
        type Error = io::Error;

        fn make_tls_connect(&mut self, _host: &str) -> io::Result<Self> {
            Ok(self.clone())
        }
    }

    impl TlsConnect<Socket> for Connector {
        type Stream = Stream<Socket>;
        type Error = io::Error;
        type Future = BoxFuture<'static, io::Result<Stream<Socket>>>;

        fn connect(self, socket: Socket) -> Self::Future {
            Box::pin(async move { self.handshake(socket).await })
        }
    }

    impl TlsStream for Stream<Socket> {
        fn channel_binding(&self) -> ChannelBinding {
            ChannelBinding::none()
        }
    }
}

#[cfg(feature = "galera")]
impl super::Connector {
    /// Returns the equivalent options of the MySQL driver, which builds its own TLS configuration.
    pub(crate) fn mysql_options(&self) -> mysql_async::SslOpts {
        // The driver uses the process's provider. An error means that it already has one.
        let _ = super::provider().install_default();
        let super::Credentials { roots, identity, .. } = &*self.credentials;
        let identity = identity.clone().map(|[certificate, key]| {
            mysql_async::ClientIdentity::new(certificate.into(), key.into())
        });
        mysql_async::SslOpts::default()
            .with_root_certs(roots.iter().map(|root| root.to_vec().into()).collect())
            // The driver needs some roots even if it verifies nothing.
            .with_disable_built_in_roots(!roots.is_empty())
            .with_danger_accept_invalid_certs(roots.is_empty())
            .with_danger_tls_hostname_override(Some(self.name.clone()))
            .with_client_identity(identity)
    }
}
