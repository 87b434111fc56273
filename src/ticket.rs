//! Tickets: a short text that lets another device join a space.
//!
//! A ticket is `rejoin:` followed by lower-case base32 of these fields:
//!
//! * version (1 byte)
//! * length of the rest (2 bytes, little endian), to detect a truncated ticket
//! * role (1 byte): 0 for an open space; 1 (read), 2 (write) or 3 (admin) for a closed one
//! * space id (32 bytes)
//! * name (length, then UTF-8)
//! * addresses (count, then the length and the multiaddr bytes of each)
//! * the secret of the invitation (32 bytes), for a closed space only
//! * checksum: 4 bytes of BLAKE3 over all previous bytes
//!
//! **Any device that has the ticket can join.** A ticket is a secret, so its `Debug` output hides the content.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use data_encoding::BASE32_NOPAD;
use rejoin_core::codec::{self, BoundedBytes, BoundedVec};
use rejoin_core::identity::{Ed25519, Identity as _};
use rejoin_core::members::Role;
use rejoin_core::{DeviceKey, SpaceId};
use rejoin_net::Multiaddr;
use rejoin_net::network::address::{Transport, is_loopback, is_relayed};
use serde::{Deserialize, Serialize};
use thiserror::Error;

const SCHEME: &str = "rejoin:";
const VERSION: u8 = 1;
/// Size of the version and the length fields.
const HEAD: usize = 3;
/// Size of the checksum.
const CHECK: usize = 4;
/// Maximum number of addresses. More would make the ticket long, and one reachable address is enough.
const ADDRESSES: usize = 4;
/// Size limits in bytes: of a name, of an address, and of a whole ticket.
const NAME: usize = 64;
const ADDRESS: usize = 256;
const MOST_BYTES: usize = 2048;

/// What a ticket allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Grant {
    /// Reading and writing. In an open space every ticket allows it.
    Write,
}

/// An invitation to a space.
#[derive(Clone, PartialEq, Eq)]
pub struct Ticket {
    space: SpaceId,
    name: String,
    addresses: Vec<Multiaddr>,
    invitation: Option<(Role, [u8; 32])>,
}

/// The roles in the order of their codes, which start at 1.
const ROLES: [Role; 3] = [Role::Read, Role::Write, Role::Admin];

#[derive(Serialize, Deserialize)]
struct Body {
    role: u8,
    space: SpaceId,
    name: BoundedBytes<NAME>,
    addresses: BoundedVec<BoundedBytes<ADDRESS>, ADDRESSES>,
}

/// The reason why a text is not a valid ticket.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum TicketError {
    /// The text does not contain `rejoin:`.
    #[error("this is not a ticket: a ticket begins with `{SCHEME}`")]
    NoTicket,
    /// The ticket is truncated.
    #[error("the ticket is cut off, characters missing at its end: {missing}; copy all of it")]
    CutOff {
        /// The number of missing characters.
        missing: usize,
    },
    /// The ticket has invalid characters or a wrong checksum.
    #[error("the ticket has a wrong character: copy it again, do not type it")]
    Damaged,
    /// The ticket has a newer format version.
    #[error("the ticket is of version {0}, and this rejoin knows {VERSION}: update it to join")]
    Newer(u8),
}

impl Ticket {
    /// Creates a ticket for a space that is reachable at these addresses. Only the first four addresses are included.
    pub fn new(space: SpaceId, name: &str, addresses: impl IntoIterator<Item = Multiaddr>) -> Self {
        let fitting = addresses.into_iter().filter(|address| address.to_vec().len() <= ADDRESS);
        let mut end = name.len().min(NAME);
        while !name.is_char_boundary(end) {
            end -= 1;
        }
        let addresses = fitting.take(ADDRESSES).collect();
        Self { space, name: name[..end].into(), addresses, invitation: None }
    }

    /// Returns this ticket with other addresses. Only the first four are included.
    #[must_use]
    pub fn with_addresses(self, addresses: impl IntoIterator<Item = Multiaddr>) -> Self {
        Self { invitation: self.invitation, ..Self::new(self.space, &self.name, addresses) }
    }

    /// Adds an invitation to a closed space. The joining device presents the secret to an admin.
    pub(crate) const fn inviting(mut self, role: Role, secret: [u8; 32]) -> Self {
        self.invitation = Some((role, secret));
        self
    }

    /// Returns the role that the ticket grants in a closed space. A ticket without a role admits no device to a closed
    /// space.
    pub fn role(&self) -> Option<Role> {
        self.invitation.map(|(role, _)| role)
    }

    /// Returns the id of the ticket's [invitation](crate::Invitation), for a closed space.
    pub fn invitation(&self) -> Option<DeviceKey> {
        self.secret().map(|secret| Ed25519::from_seed(*secret).device())
    }

    pub(crate) fn secret(&self) -> Option<&[u8; 32]> {
        self.invitation.as_ref().map(|(_, secret)| secret)
    }

    /// Returns the id of the space.
    pub fn space(&self) -> SpaceId {
        self.space
    }

    /// Returns the name of the space on the device that created the ticket.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns addresses of peers that have the space.
    pub fn addresses(&self) -> &[Multiaddr] {
        &self.addresses
    }

    fn encode(&self) -> Vec<u8> {
        let bounded = "cut when the ticket was made";
        let addresses =
            self.addresses.iter().map(|address| BoundedBytes::new(address.to_vec()).expect(bounded));
        let role = self.invitation.and_then(|(role, _)| ROLES.iter().position(|of| *of == role));
        let mut body = codec::encode(&Body {
            role: role.map_or(0, |role| role.to_le_bytes()[0] + 1),
            space: self.space,
            name: BoundedBytes::new(self.name.clone().into_bytes()).expect(bounded),
            addresses: BoundedVec::new(addresses.collect()).expect(bounded),
        });
        body.extend_from_slice(self.secret().map_or(&[], |secret| secret));
        let following = u16::try_from(body.len() + CHECK).expect("all its parts are bounded");
        let mut bytes = vec![VERSION];
        bytes.extend_from_slice(&following.to_le_bytes());
        bytes.extend_from_slice(&body);
        let check = blake3::hash(&bytes);
        bytes.extend_from_slice(&check.as_bytes()[..CHECK]);
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (before, check) = bytes.split_at_checked(bytes.len().checked_sub(CHECK)?)?;
        if blake3::hash(before).as_bytes()[..CHECK] != *check {
            return None;
        }
        let body = &before[HEAD..];
        let role = usize::from(*body.first()?).checked_sub(1);
        let role = role.map(|role| ROLES.get(role).copied().ok_or(())).transpose().ok()?;
        let (body, invitation) = match role {
            Some(role) => {
                let (body, secret) = body.split_last_chunk()?;
                (body, Some((role, *secret)))
            }
            None => (body, None),
        };
        let body: Body = codec::decode(body).ok()?;
        let addresses =
            body.addresses.into_vec().into_iter().map(|address| address.into_vec().try_into().ok());
        Some(Self {
            space: body.space,
            name: String::from_utf8(body.name.into_vec()).ok()?,
            addresses: addresses.collect::<Option<_>>()?,
            invitation,
        })
    }
}

impl FromStr for Ticket {
    type Err = TicketError;

    /// Finds the ticket in pasted text: among words, in a link, or wrapped over several lines.
    fn from_str(text: &str) -> Result<Self, TicketError> {
        // Chat and mail programs put these into a long word. Bytes beyond ASCII are soft hyphens and invisible spaces.
        let is_filler = |byte: &u8| !byte.is_ascii_graphic() || b">-=\\|".contains(byte);
        let text: Vec<u8> =
            text.bytes().filter(|byte| !is_filler(byte)).map(|byte| byte.to_ascii_uppercase()).collect();
        let mut error = TicketError::NoTicket;
        for start in 0..text.len() {
            // A link escapes the colon, and a link inside a link does so twice.
            let heads: [&[u8]; 3] = [b"REJOIN:", b"REJOIN%3A", b"REJOIN%253A"];
            let Some(rest) = heads.iter().find_map(|head| text[start..].strip_prefix(*head)) else {
                continue;
            };
            let letters =
                rest.iter().take(MOST_BYTES * 2).take_while(|byte| byte.is_ascii_alphanumeric()).count();
            match Self::read(&rest[..letters]) {
                Ok(ticket) => return Ok(ticket),
                Err(_) if letters == 0 && !rest.is_empty() => error = TicketError::Damaged,
                Err(why) => error = why,
            }
        }
        Err(error)
    }
}

impl Ticket {
    /// Parses the ticket at the start of upper-case text. Its length field determines where it ends.
    fn read(mut letters: &[u8]) -> Result<Self, TicketError> {
        if let Some(head) = letters.get(..8).and_then(|head| BASE32_NOPAD.decode(head).ok()) {
            let all = HEAD + usize::from(u16::from_le_bytes([head[1], head[2]])).max(CHECK);
            letters = letters.get(..BASE32_NOPAD.encode_len(all)).unwrap_or(letters);
        }
        if letters.iter().any(|letter| b"0189".contains(letter)) {
            return Err(TicketError::Damaged);
        }
        // Truncation can leave a partial byte. Decode the whole bytes, which include the length field.
        let whole = (0..=letters.len().min(7)).find_map(|cut| {
            let letters = letters.get(..letters.len() - cut)?;
            BASE32_NOPAD.decode(letters).ok().map(|bytes| (bytes, cut))
        });
        let (bytes, cut) = whole.ok_or(TicketError::Damaged)?;
        let letters_of = |bytes: usize| BASE32_NOPAD.encode_len(bytes);
        if let Some(version) = bytes.first().filter(|version| **version != VERSION) {
            return Err(TicketError::Newer(*version));
        }
        let all = match bytes.get(1..HEAD) {
            Some(length) => HEAD + usize::from(u16::from_le_bytes([length[0], length[1]])),
            // The length field itself is truncated, so use the minimum length.
            None => HEAD + CHECK,
        };
        if bytes.len() < all {
            return Err(TicketError::CutOff { missing: letters_of(all).saturating_sub(letters.len()) });
        }
        if cut > 0 {
            return Err(TicketError::Damaged);
        }
        Self::decode(&bytes).ok_or(TicketError::Damaged)
    }
}

impl fmt::Display for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{SCHEME}{}", BASE32_NOPAD.encode(&self.encode()).to_ascii_lowercase())
    }
}

impl fmt::Debug for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Ticket(secret)")
    }
}

/// Orders a node's addresses: non-loopback ones first, and one of each transport before a second of any.
///
/// A ticket has room for only a few. A page can dial only WebSocket, and a network may block some transports. A native node
/// puts two relayed addresses first, one for devices and one for pages, because only they work from other networks.
pub(crate) fn best_first(addresses: &[Multiaddr]) -> Vec<Multiaddr> {
    let mut seen = BTreeMap::new();
    let ranked = addresses.iter().map(|address| {
        let local = is_loopback(address);
        let kind = match Transport::of(address) {
            way if cfg!(not(target_family = "wasm")) && is_relayed(address) => {
                usize::from(way.is_websocket())
            }
            way if way.is_websocket() => 2,
            Transport::Tcp => 3,
            Transport::Quic => 4,
            _ => 5,
        };
        let before: &mut usize = seen.entry((local, kind)).or_default();
        *before += 1;
        ((local, *before, kind), address)
    });
    let mut ranked: Vec<_> = ranked.collect();
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, address)| address.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_way_to_a_node_comes_before_a_second_address_of_any() {
        let best = [
            "/ip4/198.51.100.1/tcp/1/p2p-circuit",
            "/ip4/198.51.100.1/tcp/2/ws/p2p-circuit",
            "/ip4/192.0.2.1/tcp/2/ws",
            "/ip4/192.0.2.1/tcp/1",
            "/ip4/192.0.2.1/udp/1/quic-v1",
            "/ip4/192.0.2.2/tcp/1",
            "/ip4/127.0.0.1/tcp/2/ws",
        ]
        .map(|text| text.parse::<Multiaddr>().expect("an address"));
        assert_eq!(best_first(&[6, 4, 3, 5, 2, 1, 0].map(|at| best[at].clone())), best);
    }

    fn ticket() -> Ticket {
        let address = "/ip4/192.0.2.7/udp/4001/quic-v1".parse().expect("an address");
        Ticket::new(SpaceId([9; 32]), "board", [address])
    }

    #[test]
    fn a_ticket_is_one_short_word_in_either_case() {
        let text = ticket().to_string();
        assert_eq!(text.parse(), Ok(ticket()));
        assert_eq!(text.to_ascii_uppercase().parse(), Ok(ticket()));
        assert_eq!(format!("  {text}\n").parse(), Ok(ticket()));
        assert!(text.len() < 110, "{} characters", text.len());
        assert_eq!(format!("{:?}", ticket()), "Ticket(secret)");
    }

    #[test]
    fn a_newer_ticket_is_refused_with_its_version() {
        let mut bytes = ticket().encode();
        bytes[0] = VERSION + 1;
        let text = format!("{SCHEME}{}", BASE32_NOPAD.encode(&bytes));
        assert_eq!(text.parse::<Ticket>(), Err(TicketError::Newer(VERSION + 1)));
    }

    #[test]
    fn a_ticket_is_found_as_people_paste_it() {
        let text = ticket().to_string();
        let (start, end) = text.split_at(50);
        let escaped = text.replace(':', "%3A");
        for pasted in [
            format!("{text}."),
            format!("\u{201c}{text}\u{201d}"),
            format!("Install rejoin: then use ({text}) by 10 today"),
            format!("{text} see you at 9"),
            format!("> {start}\r\n> {end}\r\n> Ada"),
            format!("{start}\u{200b}\u{ad}{end}"),
            format!("{start}=\n{end}"),
            format!("[join](https://example.org/board?ticket={escaped}&x=1)"),
            format!("<{start}|{text}>"),
        ] {
            assert_eq!(pasted.parse(), Ok(ticket()), "{pasted}");
        }
    }

    #[test]
    fn an_invitation_round_trips_with_its_role() {
        for role in ROLES {
            let invitation = ticket().inviting(role, [7; 32]);
            let read: Ticket = invitation.to_string().parse().expect("what was written");
            assert_eq!((&read, read.role()), (&invitation, Some(role)));
        }
        assert_eq!(ticket().role(), None);
    }

    #[test]
    fn every_cut_and_every_changed_letter_is_noticed() {
        let text = ticket().to_string();
        for end in SCHEME.len()..text.len() {
            let cut = text[..end].parse::<Ticket>();
            let Err(TicketError::CutOff { missing }) = cut else { panic!("cut at {end}: {cut:?}") };
            // Five letters hold the length.
            assert!(
                missing == text.len() - end || end < SCHEME.len() + 5 && missing > 0,
                "{missing} at {end}"
            );
        }
        for at in SCHEME.len()..text.len() {
            let mut letters = text.clone().into_bytes();
            letters[at] = if letters[at] == b'a' { b'b' } else { b'a' };
            let changed = String::from_utf8(letters).expect("ascii");
            assert!(changed.parse::<Ticket>().is_err(), "changed at {at}");
        }
        assert_eq!("hello".parse::<Ticket>(), Err(TicketError::NoTicket));
        assert_eq!(format!("{SCHEME}!!!").parse::<Ticket>(), Err(TicketError::Damaged));
    }
}
