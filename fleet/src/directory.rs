//! The directory of a fleet: a closed space that lists the hubs. It lists no spaces.

use std::fmt;

use rejoin::core::SpaceId;
use rejoin::core::id::parse_hex;
use rejoin::{DeviceKey, Map, Multiaddr, PeerId, Register, Space};
use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::placement::{Place, Placement};

/// Each hub compares with every other one, so the traffic grows with the square of this.
pub(crate) const HUBS: usize = 64;
pub(crate) const ADDRESSES: usize = 4;
const COPIES: usize = 7;
const WEIGHT: u8 = 16;
const NAME_BYTES: usize = 64;
const ADDRESS_BYTES: usize = 256;

/// Whether a hub gets spaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// It holds its share.
    Active,
    /// It hands its spaces to the other hubs.
    Draining,
    /// No hub waits for it. If it comes back, it hands over what it has.
    Removed,
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Active => "active",
            Self::Draining => "draining",
            Self::Removed => "removed",
        })
    }
}

/// A hub, as the directory lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Hub {
    /// Its device key, which decides what it holds.
    pub device: DeviceKey,
    /// Its id on the network.
    pub peer: PeerId,
    /// Its name, for operators.
    pub name: String,
    /// Where hubs and devices reach it. Each address ends in its id.
    pub addresses: Vec<Multiaddr>,
    /// Where other hubs reach its HTTP gateway, as `host:port`.
    pub http: Option<String>,
    /// Hubs that may fail together have the same zone.
    pub zone: String,
    /// Its share of the copies, relative to other hubs: 1 to 16.
    pub weight: u8,
    /// Whether it gets spaces.
    pub state: State,
}

/// Settings of a hub. What is left out stays as it is, or gets its default.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Default: the first eight characters of its device key.
    pub name: Option<String>,
    /// Default: `default`.
    pub zone: Option<String>,
    /// Default: 4.
    pub weight: Option<u8>,
    /// At most four. Default: the addresses that it listens on.
    pub addresses: Vec<Multiaddr>,
    /// Default: none.
    pub http: Option<String>,
}

impl Options {
    pub(crate) fn check(&self) -> Result<()> {
        let is_word = |text: &String| {
            let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
            (1..=NAME_BYTES).contains(&text.len()) && text.chars().all(is_allowed)
        };
        let is_host_and_port = |text: &String| {
            let is_host = |host: &str| {
                !host.is_empty() && host.chars().all(|it| it.is_ascii_alphanumeric() || "._-[]:".contains(it))
            };
            let parts = text.rsplit_once(':').filter(|_| text.len() <= ADDRESS_BYTES);
            parts.is_some_and(|(host, port)| is_host(host) && port.parse::<u16>().is_ok_and(|port| port > 0))
        };
        let is_wildcard = |address: &&Multiaddr| {
            let text = format!("{address}/");
            ["/ip4/0.0.0.0/", "/ip6/::/", "/tcp/0/", "/udp/0/"].iter().any(|part| text.contains(part))
        };
        let why = if let Some(word) = self.name.iter().chain(&self.zone).find(|word| !is_word(word)) {
            format!("{word:?} is no name or zone: use 1 to {NAME_BYTES} letters, digits, `.`, `_` and `-`")
        } else if self.weight.is_some_and(|weight| !(1..=WEIGHT).contains(&weight)) {
            format!("a weight is 1 to {WEIGHT}; to empty a hub, drain it")
        } else if self.addresses.len() > ADDRESSES || self.addresses.iter().any(|it| it.len() > ADDRESS_BYTES)
        {
            format!("a hub has at most {ADDRESSES} addresses of {ADDRESS_BYTES} bytes")
        } else if let Some(address) = self.addresses.iter().find(is_wildcard) {
            format!("{address} cannot be dialled: give the host and the port at which others reach the hub")
        } else if let Some(http) = self.http.as_ref().filter(|http| !is_host_and_port(http)) {
            format!("{http:?} is no HTTP address: write HOST:PORT, such as 10.0.0.7:8080")
        } else {
            return Ok(());
        };
        Err(Error::Invalid(why))
    }
}

impl Hub {
    pub(crate) fn new(device: DeviceKey, peer: PeerId) -> Self {
        let (name, zone) = (format!("{device:?}"), "default".into());
        Self { device, peer, name, addresses: Vec::new(), http: None, zone, weight: 4, state: State::Active }
    }

    pub(crate) fn with(mut self, options: Options) -> Result<Self> {
        options.check()?;
        let with_id = |address: Multiaddr| {
            address
                .with_p2p(self.peer)
                .map_err(|it| Error::Invalid(format!("{it} is the address of another node")))
        };
        if !options.addresses.is_empty() {
            self.addresses = options.addresses.into_iter().map(with_id).collect::<Result<_>>()?;
        }
        let (name, zone) = (options.name.unwrap_or(self.name), options.zone.unwrap_or(self.zone));
        let (weight, http) = (options.weight.unwrap_or(self.weight), options.http.or(self.http));
        Ok(Self { name, zone, weight, http, ..self })
    }
}

/// A [`Hub`] as it is stored and sent.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    device: String,
    peer: String,
    name: String,
    addresses: Vec<String>,
    http: Option<String>,
    zone: String,
    weight: u8,
    state: State,
}

impl Record {
    pub(crate) fn of(hub: &Hub) -> Self {
        let Hub { device, peer, name, addresses, http, zone, weight, state } = hub.clone();
        let addresses = addresses.iter().map(ToString::to_string).collect();
        Self {
            device: device.to_string(),
            peer: peer.to_string(),
            name,
            addresses,
            http,
            zone,
            weight,
            state,
        }
    }

    /// Returns `None` for a record that no hub would write.
    pub(crate) fn read(self) -> Option<Hub> {
        let Self { device, peer, name, addresses, http, zone, weight, state } = self;
        let addresses = addresses.iter().map(|address| address.parse().ok()).collect::<Option<_>>()?;
        let options = Options { name: Some(name), zone: Some(zone), weight: Some(weight), addresses, http };
        Hub { state, ..Hub::new(DeviceKey(parse_hex(&device)?), peer.parse().ok()?) }.with(options).ok()
    }
}

/// The directory at one time.
#[derive(Clone, Debug, PartialEq)]
pub struct Layout {
    hubs: Vec<Hub>,
    copies: usize,
    placement: Placement,
    digest: [u8; 32],
}

impl Layout {
    fn new(mut hubs: Vec<Hub>, copies: usize) -> Self {
        hubs.sort_by(|a, b| (&a.name, a.device).cmp(&(&b.name, b.device)));
        let active = hubs.iter().filter(|hub| hub.state == State::Active);
        let placement = Placement::new(active.map(|hub| (hub.device, &*hub.zone, hub.weight)), copies);
        let records: Vec<Record> = hubs.iter().map(Record::of).collect();
        let digest = *blake3::hash(&rejoin::core::codec::encode(&(records, copies))).as_bytes();
        Self { hubs, copies, placement, digest }
    }

    /// Returns the active and the draining hubs, ordered by name.
    pub fn hubs(&self) -> impl Iterator<Item = &Hub> {
        self.hubs.iter().filter(|hub| hub.state != State::Removed)
    }

    /// Returns the removed hubs too.
    pub(crate) fn all(&self) -> &[Hub] {
        &self.hubs
    }

    pub(crate) fn hub(&self, device: &DeviceKey) -> Option<&Hub> {
        self.hubs.iter().find(|hub| hub.device == *device)
    }

    /// Returns on how many hubs each space should be.
    pub const fn copies(&self) -> usize {
        self.copies
    }

    /// Returns the placement function.
    pub const fn placement(&self) -> &Placement {
        &self.placement
    }

    /// Returns the holders of a space, the best first.
    pub fn holders(&self, space: &SpaceId) -> Vec<Hub> {
        self.holders_at(&Place::of(space))
    }

    pub(crate) fn holders_at(&self, place: &Place) -> Vec<Hub> {
        self.placement.holders(place).iter().filter_map(|device| self.hub(device).cloned()).collect()
    }

    /// Equal on hubs that have the same directory.
    pub(crate) const fn digest(&self) -> [u8; 32] {
        self.digest
    }
}

pub(crate) fn check_copies(copies: usize) -> Result<u8> {
    let allowed = u8::try_from(copies).ok().filter(|_| (1..=COPIES).contains(&copies));
    allowed.ok_or_else(|| Error::Invalid(format!("a fleet keeps 1 to {COPIES} copies of each space")))
}

/// The objects of the directory's space.
#[derive(Clone, Debug)]
pub(crate) struct Directory(pub(crate) Space);

impl Directory {
    fn hubs(&self) -> Map<String, Record> {
        self.0.map("hubs")
    }

    pub(crate) fn copies(&self) -> Register<u8> {
        self.0.register("copies")
    }

    pub(crate) fn secret(&self) -> Register<String> {
        self.0.register("secret")
    }

    pub(crate) async fn put(&self, hub: &Hub) -> Result<()> {
        Ok(self.hubs().put(hub.device.to_string(), Record::of(hub)).await?)
    }

    /// Reads the directory. A hub whose membership was revoked is left out.
    pub(crate) fn layout(&self) -> Result<Layout> {
        let members = self.0.members().get()?;
        let hubs = self.hubs().entries()?.into_iter().filter_map(|(key, record)| {
            record.read().filter(|hub| {
                hub.device.to_string() == key && members.iter().any(|it| it.device == hub.device)
            })
        });
        // Without the number, the largest one is safe: it drops nothing.
        let copies = self.copies().get()?.map_or(COPIES, |copies| usize::from(copies).clamp(1, COPIES));
        Ok(Layout::new(hubs.collect(), copies))
    }
}
