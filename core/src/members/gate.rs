//! The membership handshake, which two devices run before they sync a closed space.
//!
//! Problem: any device that knows a node's address can dial it, and a removed member still knows the id of the space.
//!
//! Idea: both ends prove their device key on the stream, then exchange membership records. Only then does the stream carry frames of the
//! [engine](crate::engine). A proof signs the space, a nonce and the transport keys of both ends, the initiator's first. So it cannot be
//! replayed on another stream, relayed by a man in the middle, or reflected.
//!
//! | sender | frame | meaning |
//! |---|---|---|
//! | initiator | `Open` | its device, proof and records tag; optionally, proof of an invitation |
//! | responder | `Pass` | its device, proof and records tag; asks for a `Chain` if the initiator is unknown |
//! | both | `Chain` | the records that admit the sender |
//! | initiator | `Have` | the names of all its records, if the tags differ |
//! | responder | `Give` | the records that the peer lacks, and the names of wanted ones; answered by another `Give` |
//! | responder | `Welcome` | admits an invited device, and carries all records |
//! | both | `No` | the reason for a refusal; the stream is closed |
//!
//! The initiator then starts the sync protocol. **Devices that have met before** skip the handshake, because the transport proves that the
//! peer is the same. The initiator sends its hello at once, with a tag of its records appended. If the responder knows the initiator and
//! has the same records, the stream is open. Otherwise it answers `Who`, and the initiator runs the full handshake.
//!
//! Later records are sent as `Give` on open streams, before any write that depends on them. Messages that an engine publishes also use
//! these streams, as `Publish`, because gossip would reveal them to every subscriber of the topic.
//!
//! Handshake frames begin with 0xff, which no sync frame does. The first frame identifies the space at the same offset as a hello.

mod frames;

use alloc::collections::BTreeSet;
use alloc::vec;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use frames::{Invited, Names, Open, Pass, Said, VERSION};
pub use frames::{is_of_gate, names, news, published, refusal};

use super::{Listed, Members, Record, Refused, called};
use crate::boundary;
use crate::codec::{self, BoundedVec};
use crate::gather::gather;
use crate::id::{DeviceKey, SpaceId, cut, domain, hash};
use crate::identity::{Ed25519, Identity};
use crate::sync::message::{Key, Tag};

/// Why a stream of a closed space is refused or closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum Refusal {
    /// One device is not a member according to the other's records.
    #[error("one of the two devices is no member of this space")]
    Stranger,
    /// The device was removed.
    #[error("this device was removed from the space")]
    Removed,
    /// The responder has no authority to admit the invited device.
    #[error(
        "the device that was reached cannot admit this one: the inviting admin, or an admin above or below it, must be online"
    )]
    NoAdmin,
    /// See [`Refused::Used`].
    #[error("this invitation is not known there, or was used already: ask for a new one")]
    Used,
    /// See [`Refused::Expired`].
    #[error("this invitation has expired: ask for a new one")]
    Expired,
    /// The peer uses another version of the handshake.
    #[error("the other device has a version of rejoin that opens closed spaces in another way: update both")]
    Version,
    /// The peer violated the protocol.
    #[error("the other device violated the protocol")]
    Misbehaved,
    /// The member exceeds its limits, or its admission could not be stored. It must retry later.
    #[error(
        "this device has to wait: it exceeds its storage quota, it uses too many replica ids, or the other device cannot store its admission"
    )]
    Later,
}

impl From<Refused> for Refusal {
    fn from(refused: Refused) -> Self {
        match refused {
            Refused::Used | Refused::NoMember => Self::Used,
            Refused::Expired => Self::Expired,
            Refused::NotAllowed | Refused::Full => Self::NoAdmin,
            Refused::Orphan | Refused::Forged => Self::Misbehaved,
        }
    }
}

/// An action for the host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Send this frame.
    Send(Vec<u8>),
    /// Send this frame once all known records are durable. It tells an invited device that it is a member, and its invitation is used up.
    /// If the records cannot be stored, the device must retry [later](Refusal::Later).
    Welcome(Vec<u8>),
    /// New records. Store them and send them to all other peers, whatever steps follow.
    News(Vec<Record>),
    /// The peer is a member. Connect the stream to the engine.
    Pass,
    /// Pass this frame to the engine.
    Hello(Vec<u8>),
    /// The peer does not recognise this device. Disconnect the stream from the engine until the next [`Step::Pass`].
    Anew,
    /// The peer forwarded a message that an engine published.
    Published(Vec<u8>),
    /// The peer refused this device. Close the stream.
    Refused(Refusal),
    /// Send this [`refusal`] to the peer, and close the stream.
    Refuse(Refusal),
}

/// The local state that the handshake needs for each frame.
#[derive(Debug)]
pub struct Here<'a> {
    /// The membership records of this device.
    pub members: &'a mut Members,
    /// The key of this device.
    pub identity: &'a Ed25519,
    /// The secret of an invitation, while this device is not a member or a peer has refused it as one.
    pub invitation: Option<[u8; 32]>,
    /// The name of this device.
    pub name: &'a str,
    /// Milliseconds since 1970.
    pub now_ms: u64,
}

impl Here<'_> {
    /// Whether this device is a member.
    fn is_member(&self) -> bool {
        self.members.role(&self.identity.device()).is_some()
    }
}

/// The progress of a handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The stream is not connected to the engine.
    Before,
    /// This side sends its hello to a known peer, and waits to learn whether the peer recognises it.
    Greeting,
    /// Both ends are members.
    Passed,
}

/// The handshake of one stream of a closed space. See the module page.
#[derive(Clone, Debug)]
pub struct Gate {
    role: boundary::Role,
    /// A hash of the transport identities of both ends, the initiator's first. It is equal on both sides.
    channel: [u8; 32],
    nonce: Key,
    key: Option<Key>,
    /// The device that this peer proved on an earlier stream.
    known: Option<DeviceKey>,
    peer: Option<Pass>,
    is_peer_invited: bool,
    /// Whether the peer was asked for its chain or its identity. It is asked only once.
    asked: bool,
    /// For an initiator: whether the comparison of records has started, and whether it has finished.
    compared: (bool, bool),
    /// Names of records that arrived during the handshake and must still be sent to the peer.
    owed: Vec<Tag>,
    /// New records from the current frame.
    news: Vec<Record>,
    stage: Stage,
}

impl Gate {
    /// Starts a handshake between the transport identities `own` and `peer`. `nonce` must be fresh random bytes. `known` is the device that
    /// the peer proved in its last successful handshake.
    pub fn new(
        role: boundary::Role,
        [own, peer]: [&[u8]; 2],
        nonce: [u8; 8],
        known: Option<DeviceKey>,
    ) -> Self {
        // The order prevents reflection. Without it, a peer could send this device's own proof back on a second stream.
        let [first, second] = if role == boundary::Role::Initiator { [own, peer] } else { [peer, own] };
        let channel = hash(domain::CHANNEL, &[&(first.len() as u64).to_le_bytes(), first, second]);
        Self {
            role,
            channel,
            nonce: Key(nonce),
            key: None,
            known,
            peer: None,
            is_peer_invited: false,
            asked: false,
            compared: (false, false),
            owed: Vec::new(),
            news: Vec::new(),
            stage: Stage::Before,
        }
    }

    /// Whether both ends are known to be members.
    pub fn has_passed(&self) -> bool {
        self.stage == Stage::Passed
    }

    /// Whether the stream is connected to the engine.
    pub fn is_joined(&self) -> bool {
        self.stage != Stage::Before
    }

    /// Queues records that were created or received during the handshake. They are sent when it succeeds.
    pub fn owe(&mut self, names: &[Tag]) {
        self.owed.extend_from_slice(names);
    }

    /// The device at the other end, once that is proven.
    pub fn device(&self) -> Option<DeviceKey> {
        self.peer.map(|peer| peer.device).or(self.known)
    }

    /// Whether the initiator has shown an invitation, valid or not. Such a peer cannot admit this device.
    pub fn is_peer_invited(&self) -> bool {
        self.is_peer_invited
    }

    /// The first steps of an initiator. A responder has none.
    pub fn begin(&mut self, here: &Here<'_>) -> Vec<Step> {
        if self.role == boundary::Role::Responder {
            return Vec::new();
        }
        // A device that holds an invitation was refused as a member, so it needs the full handshake.
        if self.is_member(here) && here.is_member() && here.invitation.is_none() {
            self.stage = Stage::Greeting;
            return vec![Step::Pass];
        }
        vec![Step::Send(self.open(here))]
    }

    /// Prepares a frame of the engine for sending. The first hello to a known peer gets the records tag appended.
    pub fn send(&mut self, here: &Here<'_>, mut frame: Vec<u8>) -> Vec<u8> {
        if let Some(key) =
            greeting_key(&frame).filter(|_| self.stage == Stage::Greeting && self.key.is_none())
        {
            self.key = Some(key);
            self.owed.clear();
            frame.extend_from_slice(&key.node(&here.members.root()));
        }
        frame
    }

    /// The first frame of a full handshake.
    pub fn open(&mut self, here: &Here<'_>) -> Vec<u8> {
        let key = self.nonce;
        self.key = Some(key);
        let space = here.members.space();
        let pass = self.pass(here, key);
        let holder = here.invitation.map(Ed25519::from_seed);
        let invited = holder.filter(|holder| !here.members.is_spent(&holder.device())).map(|holder| {
            let proof = holder.sign(&self.invited(&space, &pass));
            Invited { key: holder.device(), proof, name: called(here.name) }
        });
        Said::Open(Open { key, space: key.space(&space), version: VERSION, pass, invited }).frame()
    }

    fn pass(&mut self, here: &Here<'_>, key: Key) -> Pass {
        let device = here.identity.device();
        let proof = here.identity.sign(&self.proved(&here.members.space(), &device, key, self.role));
        // The tag covers the queued records.
        self.owed.clear();
        Pass { device, proof, records: key.node(&here.members.root()) }
    }

    /// What a device signs to prove that it is at this end of this stream.
    fn proved(&self, space: &SpaceId, device: &DeviceKey, key: Key, role: boundary::Role) -> [u8; 32] {
        let end = [u8::from(role == boundary::Role::Initiator)];
        hash(domain::PASS, &[&space.0, &device.0, &self.channel, &key.0, &end])
    }

    /// What the holder of an invitation signs. It binds the invitation to one device and stream.
    fn invited(&self, space: &SpaceId, pass: &Pass) -> [u8; 32] {
        hash(domain::INVITED, &[&space.0, &self.channel, &pass.device.0, &pass.proof.0])
    }

    /// Handles a frame. Pass frames of the sync protocol only until the handshake has [passed](Self::has_passed).
    pub fn receive(&mut self, here: &mut Here<'_>, frame: &[u8]) -> Vec<Step> {
        let steps = self.heed(here, frame).unwrap_or_else(|why| vec![Step::Refuse(why)]);
        // Report the added records even if the frame was refused afterwards.
        let news = core::mem::take(&mut self.news);
        let news = (!news.is_empty()).then_some(Step::News(news));
        news.into_iter().chain(steps).collect()
    }

    fn heed(&mut self, here: &mut Here<'_>, frame: &[u8]) -> Result<Vec<Step>, Refusal> {
        if !is_of_gate(frame) {
            return self.on_hello(here, frame);
        }
        let said = codec::decode(&frame[1..]).map_err(|_| Refusal::Misbehaved)?;
        let is_known = self.peer.is_some() || self.is_joined();
        match said {
            Said::Open(open) => self.on_open(here, open),
            Said::Pass { pass, ask } => self.on_pass(here, pass, ask),
            Said::Welcome { pass, records } => self.on_welcome(here, pass, records),
            Said::No(why) => Ok(vec![Step::Refused(why)]),
            Said::Who => self.on_who(here),
            _ if !is_known => Err(Refusal::Misbehaved),
            Said::Ask => Ok(vec![self.chain(here)]),
            Said::Chain(records) => self.on_chain(here, records.into_vec()),
            // The remaining frames are for members only. The peer may have been removed since the handshake.
            _ if !self.is_member(here) => Err(self.outside(here)),
            Said::Have(names) => Ok(vec![give(here, &names)]),
            Said::Give { records, want } => self.on_give(here, records.into_vec(), &want),
            Said::Publish(frame) => Ok(vec![Step::Published(frame.into_vec())]),
        }
    }

    /// Handles a sync frame that arrives before the handshake has passed.
    fn on_hello(&mut self, here: &Here<'_>, frame: &[u8]) -> Result<Vec<Step>, Refusal> {
        if self.role == boundary::Role::Initiator && !self.is_joined() {
            return Err(Refusal::Misbehaved);
        }
        // A peer that answers the early hello has recognised this device.
        let hello = match self.peer.is_some() || self.is_joined() {
            true => Some(frame),
            false => self.recognise(here, frame),
        };
        let Some(hello) = hello else {
            let was_asked = core::mem::replace(&mut self.asked, true);
            return if was_asked { Err(Refusal::Stranger) } else { Ok(vec![Said::Who.send()]) };
        };
        if !self.is_member(here) {
            return Err(self.outside(here));
        }
        Ok(self.pass_on(here).into_iter().chain([Step::Hello(hello.to_vec())]).collect())
    }

    /// Returns the hello without its tag, if the peer is a known member and has the same records.
    fn recognise<'a>(&mut self, here: &Here<'_>, frame: &'a [u8]) -> Option<&'a [u8]> {
        let (hello, records) = frame.split_last_chunk()?;
        let key = greeting_key(hello)?;
        let is_known = self.is_member(here) && here.is_member();
        if !is_known || key.node(&here.members.root()) != *records {
            return None;
        }
        self.key = Some(key);
        self.owed.clear();
        Some(hello)
    }

    /// Completes the handshake: sends the queued records, then connects the stream to the engine.
    fn pass_on(&mut self, here: &Here<'_>) -> Vec<Step> {
        let is_news = !self.is_joined();
        self.stage = Stage::Passed;
        let owed = match core::mem::take(&mut self.owed) {
            none if none.is_empty() => None,
            owed => news(here.members.named(|name| owed.contains(name))).map(Step::Send),
        };
        owed.into_iter().chain(is_news.then_some(Step::Pass)).collect()
    }

    /// Starts the full handshake, because the peer does not recognise this device or has other records.
    fn on_who(&mut self, here: &Here<'_>) -> Result<Vec<Step>, Refusal> {
        if self.stage != Stage::Greeting {
            return Err(Refusal::Misbehaved);
        }
        (self.stage, self.known) = (Stage::Before, None);
        Ok(vec![Step::Anew, Step::Send(self.open(here))])
    }

    fn is_member(&self, here: &Here<'_>) -> bool {
        self.device().is_some_and(|device| here.members.role(&device).is_some())
    }

    /// The refusal for a peer that is not a member.
    fn outside(&self, here: &Here<'_>) -> Refusal {
        let was_removed = self.device().is_some_and(|device| here.members.was_removed(&device));
        if was_removed { Refusal::Removed } else { Refusal::Stranger }
    }

    /// Verifies the peer's proof for this stream, and records its identity.
    fn believe(&mut self, here: &Here<'_>, pass: Pass, of: boundary::Role) -> Result<(), Refusal> {
        let key = self.key.ok_or(Refusal::Misbehaved)?;
        // The identity of a peer must not change during a stream.
        if self.peer.is_some() || self.is_joined() || self.role == of {
            return Err(Refusal::Misbehaved);
        }
        let proved = self.proved(&here.members.space(), &pass.device, key, of);
        if !here.identity.verify(&pass.device, &proved, &pass.proof) {
            return Err(Refusal::Misbehaved);
        }
        self.peer = Some(pass);
        Ok(())
    }

    fn on_open(&mut self, here: &mut Here<'_>, open: Open) -> Result<Vec<Step>, Refusal> {
        let Open { key, space, version, pass, invited } = open;
        self.is_peer_invited = invited.is_some();
        if version != VERSION {
            return Err(Refusal::Version);
        }
        if key.space(&here.members.space()) != space {
            return Err(Refusal::Misbehaved);
        }
        self.key = Some(key);
        self.believe(here, pass, boundary::Role::Initiator)?;
        if !here.is_member() {
            // A device that is not a member must not reveal anything.
            return Err(Refusal::Stranger);
        }
        let is_known = here.members.role(&pass.device).is_some();
        let step = match invited {
            Some(invited) if !is_known => return self.let_in(here, &pass, &invited),
            // It was admitted on an earlier stream, and the record of that may not be stored yet.
            Some(_) => Step::Welcome,
            // A removed device may have been admitted again, by a record that has not arrived here yet.
            None => Step::Send,
        };
        Ok(vec![step(Said::Pass { pass: self.pass(here, key), ask: !is_known }.frame())])
    }

    fn let_in(&mut self, here: &mut Here<'_>, pass: &Pass, invited: &Invited) -> Result<Vec<Step>, Refusal> {
        let signed = self.invited(&here.members.space(), pass);
        if !here.identity.verify(&invited.key, &signed, &invited.proof) {
            return Err(Refusal::Misbehaved);
        }
        let name = core::str::from_utf8(&invited.name).map_err(|_| Refusal::Misbehaved)?;
        self.news = here.members.redeem(&invited.key, pass.device, name, here.now_ms, here.identity)?;
        let key = self.key.ok_or(Refusal::Misbehaved)?;
        let records = Listed::new(here.members.records()).ok_or(Refusal::NoAdmin)?;
        let welcome = Said::Welcome { pass: self.pass(here, key), records };
        Ok(vec![Step::Welcome(welcome.frame())])
    }

    fn on_pass(&mut self, here: &mut Here<'_>, pass: Pass, ask: bool) -> Result<Vec<Step>, Refusal> {
        self.believe(here, pass, boundary::Role::Responder)?;
        let mut steps: Vec<Step> = ask.then(|| self.chain(here)).into_iter().collect();
        steps.extend(self.go_on(here)?);
        Ok(steps)
    }

    fn on_welcome(&mut self, here: &mut Here<'_>, pass: Pass, records: Listed) -> Result<Vec<Step>, Refusal> {
        self.believe(here, pass, boundary::Role::Responder)?;
        if here.invitation.is_none() {
            return Err(Refusal::Misbehaved);
        }
        self.take(here, records.into_vec())?;
        if !here.is_member() {
            return Err(Refusal::Misbehaved);
        }
        self.go_on(here)
    }

    /// Sends the records that admit this device.
    fn chain(&self, here: &Here<'_>) -> Step {
        let chain = BoundedVec::new(here.members.chain_of(&here.identity.device())).unwrap_or_default();
        Said::Chain(chain).send()
    }

    fn on_chain(&mut self, here: &mut Here<'_>, records: Vec<Record>) -> Result<Vec<Step>, Refusal> {
        let device = self.device().ok_or(Refusal::Misbehaved)?;
        // The sender is not known as a member, and may be a removed one. Accept only the records that admit it, and only if they are valid.
        let mut after = here.members.clone();
        after.take_in(records, here.identity).1?;
        if after.role(&device).is_none() {
            return Err(self.outside(here));
        }
        self.take(here, after.chain_of(&device))?;
        self.go_on(here)
    }

    fn on_give(
        &mut self,
        here: &mut Here<'_>,
        records: Vec<Record>,
        want: &Names,
    ) -> Result<Vec<Step>, Refusal> {
        self.take(here, records)?;
        let mut steps = Vec::new();
        if !want.is_empty() {
            let wanted = here.members.named(|tag| want.contains(tag));
            let records = Listed::new(wanted).unwrap_or_default();
            steps.push(Said::Give { records, want: Names::default() }.send());
        }
        self.compared.1 |= self.compared.0;
        steps.extend(self.go_on(here)?);
        Ok(steps)
    }

    /// The next steps of an initiator.
    fn go_on(&mut self, here: &Here<'_>) -> Result<Vec<Step>, Refusal> {
        if self.role == boundary::Role::Responder || self.is_joined() {
            return Ok(Vec::new());
        }
        let (Some(key), Some(peer)) = (self.key, self.peer) else { return Err(Refusal::Misbehaved) };
        if !self.is_member(here) {
            // Ask once for the peer's chain. Refuse the peer if it is still not a member then.
            return if core::mem::replace(&mut self.asked, true) {
                Err(self.outside(here))
            } else {
                Ok(vec![Said::Ask.send()])
            };
        }
        if !self.compared.0 {
            let equal = key.node(&here.members.root()) == peer.records;
            self.compared = (true, equal);
            if !equal {
                return Ok(vec![have(here)]);
            }
        }
        Ok(if self.compared.1 { self.pass_on(here) } else { Vec::new() })
    }

    /// Adds records, and collects the new ones.
    fn take(&mut self, here: &mut Here<'_>, records: Vec<Record>) -> Result<(), Refusal> {
        let (news, taken) = here.members.take_in(records, here.identity);
        self.news.extend(news);
        Ok(taken?)
    }
}

/// The key for tags on a stream that begins with this hello.
fn greeting_key(hello: &[u8]) -> Option<Key> {
    hello.get(2..10).and_then(|key| key.try_into().ok()).map(Key)
}

/// Sends the names of all local records.
fn have(here: &Here<'_>) -> Step {
    Said::Have(Names::new(here.members.names().collect()).unwrap_or_default()).send()
}

/// Answers `Have` with the records that the peer lacks, and the names of those that this device lacks.
fn give(here: &Here<'_>, names: &Names) -> Step {
    let (own, theirs): (BTreeSet<Tag>, BTreeSet<Tag>) =
        (gather(here.members.names()), gather(names.iter().copied()));
    let want = theirs.difference(&own).copied().collect();
    let records = here.members.named(|tag| !theirs.contains(tag));
    let (records, want) = (Listed::new(records).unwrap_or_default(), Names::new(want).unwrap_or_default());
    Said::Give { records, want }.send()
}

impl Members {
    /// The records that make a device a member, dependencies first.
    fn chain_of(&self, device: &DeviceKey) -> Vec<Record> {
        let best = self.grants(device).max_by_key(|(_, role)| *role);
        let chain =
            best.into_iter().flat_map(|(id, _)| self.chain(&id).collect::<Vec<_>>().into_iter().rev());
        chain.filter_map(|id| self.records.get(&id).cloned()).collect()
    }

    /// The truncated ids of all records.
    fn names(&self) -> impl Iterator<Item = Tag> + '_ {
        self.records.keys().map(|id| cut(&id.0))
    }

    /// The records whose names are wanted, dependencies first.
    fn named(&self, wanted: impl Fn(&Tag) -> bool) -> Vec<Record> {
        let mut records = self.records();
        records.retain(|record| wanted(&cut(&record.id(&self.space).0)));
        records
    }
}
