//! Service discovery: the addresses and the health of the services on a space's devices.
//!
//! A service is a map row with a time to live. Every device knows its address, even offline, and the row expires unless
//! it is renewed. Health is not stored. The registering device checks the service and gossips the result. Other devices
//! omit the service when their failure detector ([`PhiDetector`](rejoin_core::resilience::PhiDetector)) suspects that
//! device.

use std::future::Future;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rejoin_core::Value;
use rejoin_core::value::from_value;
use rejoin_net::PeerId;
use rejoin_net::host::{Task, sleep, timeout};
use rejoin_net::replica::News;
use serde::{Deserialize, Serialize};

use crate::{Map, Result, Space, Watch};

/// The interval and the timeout of health checks.
const EVERY: Duration = Duration::from_secs(5);
/// The time to live of a row, and the number of checks between renewals.
const LIVES: Duration = Duration::from_secs(60 * 60);
const RENEWED: u32 = 240;

/// A service that is healthy, as far as this device knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Service {
    /// The address that the service was registered with.
    pub address: String,
    /// The node that it was registered on.
    pub peer: PeerId,
}

/// The row of a service.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Entry {
    address: String,
    peer: String,
}

/// Keeps a service registered. Dropping it removes the service's row. After a crash, the row expires.
#[must_use = "the service is registered for as long as this is held"]
pub struct Registration {
    space: Space,
    rows: Map<String, Entry>,
    key: String,
    instance: String,
    /// Aborting the task does not stop a check that is running on another thread. Its result must be ignored.
    is_dropped: Arc<Mutex<bool>>,
    _checks: Task,
}

impl std::fmt::Debug for Registration {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Registration({})", self.instance)
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        *self.is_dropped.lock().unwrap_or_else(PoisonError::into_inner) = true;
        self.space.replica().serve(&self.instance, false);
        // If the node is already closed, the removal fails and the row expires later.
        let removed = self.space.work(|batch| {
            batch.delete(&self.rows, &self.key);
            Ok(())
        });
        let _ = removed.detach();
    }
}

/// The services of a space.
#[derive(Clone, Debug)]
pub struct Services(Space);

impl Space {
    /// Returns a handle to register and discover services on the devices of this space.
    pub fn services(&self) -> Services {
        Services(self.clone())
    }
}

impl Services {
    /// Registers a service until the returned value is dropped. `address` can have any form that its clients
    /// understand.
    ///
    /// `check` reports whether the service is healthy. It runs at once and then every five seconds. While it returns
    /// `false` or takes longer than five seconds, no device [discovers](Services::discover) the service.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")] async fn main() -> rejoin::Result<()> {
    /// # let home = rejoin::Node::memory().await?.create("home").await?;
    /// let printer = home.services().register("printer", "http://10.0.0.7:631", || async { true }).await?;
    /// let found = home.services().discover("printer").get()?;
    /// assert_eq!(found[0].address, "http://10.0.0.7:631");
    /// drop(printer);
    /// assert!(home.services().discover("printer").get()?.is_empty());
    /// # Ok(())
    /// # }
    /// ```
    pub async fn register<C>(
        &self,
        name: &str,
        address: &str,
        check: impl Fn() -> C + Send + Sync + 'static,
    ) -> Result<Registration>
    where
        C: Future<Output = bool> + Send + 'static,
    {
        let (rows, replica) = (instances(&self.0, name), self.0.replica().clone());
        let peer = replica.peer();
        let key = format!("{peer} {address}");
        let entry = Entry { address: address.to_owned(), peer: peer.to_string() };
        let write = {
            let (space, rows, key) = (self.0.clone(), rows.clone(), key.clone());
            move || {
                space.work(|batch| {
                    batch.put_for(&rows, key.clone(), entry.clone(), LIVES);
                    Ok(())
                })
            }
        };
        write().await?;
        let instance = instance(name, &key);
        let is_well = move || {
            let answer = timeout(EVERY, check());
            async move { answer.await.unwrap_or(false) }
        };
        replica.serve(&instance, is_well().await);
        let is_dropped = Arc::new(Mutex::new(false));
        let renewed = (rows.clone(), key.clone(), instance.clone(), Arc::clone(&is_dropped));
        let checks = Task::begin(async move {
            let (rows, key, instance, is_dropped) = renewed;
            for count in 1_u32.. {
                sleep(EVERY).await;
                let is_healthy = is_well().await;
                let renewal = {
                    let is_dropped = is_dropped.lock().unwrap_or_else(PoisonError::into_inner);
                    if *is_dropped {
                        return;
                    }
                    replica.serve(&instance, is_healthy);
                    // The row disappears if an older registration of the same address is dropped, or if it expires
                    // during sleep.
                    let is_there = rows.get(&key).is_ok_and(|entry| entry.is_some());
                    (count % RENEWED == 0 || !is_there).then(&write)
                };
                if let Some(renewal) = renewal {
                    // It fails if the node is closed or its disk is full. The row then expires.
                    let _ = renewal.await;
                }
            }
        });
        Ok(Registration { space: self.0.clone(), rows, key, instance, is_dropped, _checks: checks })
    }

    /// Watches the healthy services with this name, ordered by node.
    pub fn discover(&self, name: &str) -> Watch<Vec<Service>> {
        let (rows, replica, name) = (instances(&self.0, name), self.0.replica().clone(), name.to_owned());
        let wants = |news: &News| matches!(news, News::Peers | News::Changed { .. });
        Watch::new(self.0.replica(), wants, move || {
            // Skip rows that do not decode or have no valid peer id: `register` did not write them.
            let service = |(key, entry): (Value, Value)| {
                let Entry { address, peer } = from_value(entry).ok()?;
                let service = Service { peer: peer.parse().ok()?, address };
                replica.is_served(&instance(&name, key.as_str()?)).then_some(service)
            };
            Ok(rows.entries()?.into_iter().filter_map(service).collect())
        })
    }
}

fn instances<K, V>(space: &Space, name: &str) -> Map<K, V> {
    space.map(&format!("rejoin/services/{name}"))
}

/// The name under which the health of a service instance is announced.
fn instance(name: &str, key: &str) -> String {
    format!("{name} {key}")
}
