//! Dials host names. The operating system resolves them, at each dial.
//!
//! libp2p's DNS transport reads the list of name servers once, when it is created. That fails on a laptop without a network, and
//! the list is outdated in the next network.

use std::io;
use std::net::{IpAddr, ToSocketAddrs};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::{BoxFuture, MapErr};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt, TryFutureExt};
use libp2p::core::transport::{DialOpts, ListenerId, TransportError, TransportEvent};
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, Transport, dns};
use thiserror::Error;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// How many IP addresses of one name a dial tries.
const TRIED: usize = 16;
/// How long a dial waits for one IP address before it also tries the next. Some networks drop IPv6 without an error.
const HEAD_START: Duration = Duration::from_secs(2);

#[derive(Debug, Error)]
pub(super) enum Failure<E> {
    #[error("{0}")]
    Transport(#[source] E),
    #[error("cannot find the host {name}: {why}")]
    Name { name: String, why: String },
    #[error("this node cannot dial {0}")]
    Unsupported(Multiaddr),
}

/// Adds host names to a transport that dials IP addresses.
pub(super) struct Names<T>(Arc<Mutex<T>>);

impl<T> Names<T> {
    pub(super) fn new(inner: T) -> Self {
        Self(Arc::new(Mutex::new(inner)))
    }

    fn shared(&self) -> Self {
        Self(Arc::clone(&self.0))
    }

    fn inner(&self) -> MutexGuard<'_, T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T: Transport<Error: Send, Dial: Send> + Send + Unpin + 'static> Names<T> {
    async fn dial_any(self, address: Multiaddr, options: DialOpts) -> Result<T::Output, Failure<T::Error>> {
        let (name, fits): (_, fn(&IpAddr) -> bool) = match address.iter().next() {
            Some(Protocol::Dns(name)) => (name, |_| true),
            Some(Protocol::Dns4(name)) => (name, IpAddr::is_ipv4),
            Some(Protocol::Dns6(name)) => (name, IpAddr::is_ipv6),
            // On Android, libp2p needs the app's Java context to find the name servers. It panics without one.
            Some(Protocol::Dnsaddr(name)) if cfg!(not(target_os = "android")) => {
                return self.dial_listed(&name, address.clone(), options).await;
            }
            _ => return self.dial_ip(address.clone(), options).await,
        };
        let unknown = |why: String| Failure::Name { name: name.to_string(), why };
        let ips = look_up(name.to_string()).await.map_err(|error| unknown(error.to_string()))?;
        let mut failure = unknown("it has no address of this IP version".into());
        let (mut ips, mut dials) = (ips.into_iter().filter(fits).take(TRIED), FuturesUnordered::new());
        loop {
            dials.extend(ips.next().map(|ip| {
                self.dial_ip(std::iter::once(ip.into()).chain(address.iter().skip(1)).collect(), options)
            }));
            match timeout(HEAD_START, dials.next()).await {
                Ok(Some(Ok(connection))) => return Ok(connection),
                Ok(Some(Err(error))) => failure = error,
                Ok(None) => return Err(failure),
                Err(_) => {}
            }
        }
    }

    async fn dial_ip(&self, address: Multiaddr, options: DialOpts) -> Result<T::Output, Failure<T::Error>> {
        let dial = self.inner().dial(address, options).map_err(|error| match error {
            TransportError::MultiaddrNotSupported(address) => Failure::Unsupported(address),
            TransportError::Other(error) => Failure::Transport(error),
        })?;
        dial.await.map_err(Failure::Transport)
    }

    /// Dials a `/dnsaddr`. Its addresses are in DNS text records. The operating system does not read those, so libp2p does.
    async fn dial_listed(
        &self,
        name: &str,
        address: Multiaddr,
        options: DialOpts,
    ) -> Result<T::Output, Failure<T::Error>> {
        let unknown = |why: &dyn std::fmt::Display| Failure::Name { name: name.into(), why: why.to_string() };
        let mut listing = dns::tokio::Transport::system(self.shared()).map_err(|error| unknown(&error))?;
        let dial = listing.dial(address, options).map_err(|error| unknown(&error))?;
        dial.await.map_err(|error| {
            let last = if let dns::Error::Dial(mut all) = error { all.pop() } else { Some(error) };
            match last {
                Some(dns::Error::Transport(failure)) => failure,
                Some(other) => unknown(&other),
                None => unknown(&"it lists no address"),
            }
        })
    }
}

/// A lookup cannot be cancelled, and a runtime waits for its blocking tasks when it ends. So each lookup has its own thread.
async fn look_up(name: String) -> io::Result<Vec<IpAddr>> {
    let (answer, answered) = oneshot::channel();
    std::thread::Builder::new().name("rejoin-lookup".into()).spawn(move || {
        let found = (name.as_str(), 0).to_socket_addrs();
        let _ = answer.send(found.map(|all| all.map(|address| address.ip()).collect()));
    })?;
    answered.await.map_err(io::Error::other)?
}

impl<T: Transport<Error: Send, Dial: Send> + Send + Unpin + 'static> Transport for Names<T> {
    type Output = T::Output;
    type Error = Failure<T::Error>;
    type ListenerUpgrade = MapErr<T::ListenerUpgrade, fn(T::Error) -> Self::Error>;
    type Dial = BoxFuture<'static, Result<T::Output, Self::Error>>;

    fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<Self::Error>> {
        self.inner().listen_on(id, address).map_err(|error| error.map(Failure::Transport))
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.inner().remove_listener(id)
    }

    fn dial(
        &mut self,
        address: Multiaddr,
        options: DialOpts,
    ) -> Result<Self::Dial, TransportError<Self::Error>> {
        Ok(self.shared().dial_any(address, options).boxed())
    }

    fn poll(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, Self::Error>> {
        let failure: fn(T::Error) -> Self::Error = Failure::Transport;
        let event = Pin::new(&mut *self.inner()).poll(cx);
        event.map(|event| event.map_upgrade(|upgrade| upgrade.map_err(failure)).map_err(failure))
    }
}
