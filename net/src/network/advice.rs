//! What a user can do if the node cannot listen on an address, or cannot reach one.

use std::io::{Error, ErrorKind};

use multiaddr::Protocol;

use super::address::{Transport, ip_of};
use crate::Multiaddr;

// A dial can fail for these causes although a node is listening.
pub(crate) const PAUSED: &str = "this node is paused: resume it to reach others";
pub(crate) const NO_ADDRESSES: &str = "this network has no addresses: its host connects the peers";
pub(crate) const ANOTHER_NODE: &str = "another node answers there";
pub(crate) const ITSELF: &str = "that is this node itself";

/// Returns the end of the message for a failed dial.
pub(super) fn for_dialling(cause: &str) -> &'static str {
    if cause == PAUSED || cause == NO_ADDRESSES {
        ""
    } else if cause == ITSELF || cause.starts_with(ANOTHER_NODE) {
        "; check the address"
    } else {
        "; is a node listening there?"
    }
}

/// Returns the advice for a cause. libp2p's wrappers hide the system's error, so its number comes from the text.
pub(super) fn for_listening(address: &Multiaddr, cause: &str) -> &'static str {
    if cfg!(target_family = "wasm") {
        return "connect to a hub instead";
    }
    let number = cause.rsplit_once("(os error ").and_then(|(_, end)| end.strip_suffix(')')?.parse().ok());
    let is_privileged =
        matches!(address.iter().nth(1), Some(Protocol::Tcp(1..1024) | Protocol::Udp(1..1024)));
    match number.map(|number| Error::from_raw_os_error(number).kind()) {
        Some(ErrorKind::AddrInUse) => "choose another port, or stop the program that uses it",
        Some(ErrorKind::AddrNotAvailable) => {
            "this machine does not have that IP address: listen on 0.0.0.0, and announce the public address"
        }
        Some(ErrorKind::PermissionDenied) if is_privileged => "choose a port above 1023",
        // libp2p watches the network interfaces through a netlink socket.
        Some(_) if cfg!(target_os = "linux") && ip_of(address).is_some_and(|ip| ip.is_unspecified()) => {
            "listen on one IP address of this machine; to listen on all of them, a sandbox must allow AF_NETLINK"
        }
        Some(_) => "choose another address or port",
        None if Transport::of(address).is_websocket() => {
            "use an address like /ip4/0.0.0.0/tcp/7001/ws; with TLS, the node also needs a certificate"
        }
        None => "use an address like /ip4/0.0.0.0/tcp/7000 or /ip4/0.0.0.0/udp/7000/quic-v1",
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use rustix::io::Errno;

    use super::*;
    use crate::network::NetworkError;

    /// Regression: every failure advised another port, which helps only in the first case.
    #[test]
    fn the_advice_fits_the_cause() {
        for (address, cause, advice) in [
            ("/ip4/0.0.0.0/tcp/80", Some(Errno::ADDRINUSE), "stop the program"),
            ("/ip4/203.0.113.5/tcp/7000", Some(Errno::ADDRNOTAVAIL), "announce the public address"),
            ("/ip4/0.0.0.0/udp/443/quic-v1", Some(Errno::ACCESS), "above 1023"),
            ("/ip4/0.0.0.0/tcp/0", Some(Errno::ACCESS), "AF_NETLINK"),
            ("/ip4/0.0.0.0/tcp/80", Some(Errno::AFNOSUPPORT), "AF_NETLINK"),
            ("/ip6/::1/tcp/7000", Some(Errno::AFNOSUPPORT), "another address"),
            ("/ip4/0.0.0.0/tcp/7001/tls/ws", None, "certificate"),
            ("/dns4/localhost/tcp/7000", None, "like /ip4/0.0.0.0/tcp/7000"),
        ] {
            let error = cause.map_or("not supported".into(), |cause| Error::from(cause).to_string());
            let text =
                NetworkError::Listen { address: address.parse().expect("an address"), error }.to_string();
            assert!(text.contains(advice), "{text}");
        }
    }
}
