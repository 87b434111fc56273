//! A node that knows many addresses.

use libp2p::multiaddr::Protocol;

use crate::support::{Setup, equal};

/// Regression: an address was dropped if 256 others were known, or if 1,024 were reported at once. On one thread, the
/// network cannot take any of them before all are reported.
#[tokio::test]
async fn the_last_of_many_addresses_is_dialled() {
    let ada = Setup::new().start().await;
    // No transport supports these addresses, so their dials fail without a socket.
    let dead = (0..1100).map(|number| Protocol::Memory(number % 300).into());
    let bo = dead.fold(Setup::new(), Setup::peer).peer(ada.address()).start().await;
    ada.add(1);
    equal(&[&ada, &bo]).await;
    assert_eq!(bo.counter(), 1);
}
