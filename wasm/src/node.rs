//! A node without files. JavaScript provides its storage.

use std::collections::BTreeMap;
use std::sync::Arc;

use js_sys::{Array, Function, Promise};
use rejoin::core::SpaceId;
use rejoin::core::id::parse_hex;
use rejoin::net::keys::Keys;
use rejoin::{Node as Inner, Ticket};
use wasm_bindgen::JsValue;
use wasm_bindgen::prelude::wasm_bindgen;

use crate::bridge::Bridge;
use crate::error::{Result, fail, promise, thrown};
use crate::shelf::{self, Keeper, KeptSpaces, Page};
use crate::space::Space;

/// This device, or this tab of it.
#[wasm_bindgen]
pub struct Node {
    pub(crate) node: Inner,
    bridge: Option<Bridge>,
}

fn bytes<const N: usize>(bytes: &[u8], what: &str) -> Result<[u8; N]> {
    bytes.try_into().map_err(|_| fail("VALUE", &format!("{what} has {N} bytes")))
}

#[wasm_bindgen]
impl Node {
    /// Opens a node.
    ///
    /// * `seed`: the device's secret, 32 bytes.
    /// * `place`: 16 bytes that distinguish this node from others with the same seed.
    /// * `carry`: sends messages to peers; see [`Bridge`].
    /// * `keeper` and `kept`: the storage, and what it holds so far.
    /// * `counts`: lets peers count this node's confirmations although it has no storage. For tests.
    /// * `called`: the device's name, as members of closed spaces see it.
    /// * `dormant`: delays all background work until `wake`.
    #[wasm_bindgen(unchecked_return_type = "Promise<Node>")]
    #[allow(
        clippy::too_many_arguments,
        reason = "one call into the module, and TypeScript names what it gives"
    )]
    pub fn open(
        seed: &[u8],
        place: &[u8],
        carry: Option<Function>,
        keeper: Option<Keeper>,
        kept: Option<KeptSpaces>,
        counts: Option<bool>,
        called: Option<String>,
        dormant: Option<bool>,
    ) -> Promise {
        let keys = bytes(seed, "a seed").and_then(|seed| Ok((seed, bytes(place, "a place")?)));
        let kept = kept.map_or_else(|| Ok(BTreeMap::new()), |kept| shelf::kept(&kept));
        promise(async move {
            let (seed, place) = keys?;
            let keys = Keys::of(seed, place);
            let (network, bridge) = carry.map(|carry| Bridge::join(&keys, carry)).unzip();
            let mut builder =
                Inner::memory_builder().keys(keys).offline(true).counts_as_disk(counts.unwrap_or(false));
            builder = builder.dormant(dormant.unwrap_or(false));
            if let Some(name) = called {
                builder = builder.called(name);
            }
            if let Some(network) = network {
                builder = builder.carried(network);
            }
            if let Some(keeper) = keeper {
                builder = builder.shelf(Arc::new(Page::new(keeper)), place, kept?);
            }
            let node = builder.open().await.map_err(thrown)?;
            for space in node.spaces() {
                if space.is_isolated().map_err(thrown)? {
                    space.set_isolated(true).await.map_err(thrown)?;
                }
            }
            Ok(Self { node, bridge }.into())
        })
    }

    /// Opens a node in memory, beside another node of this device that stores its writes.
    ///
    /// `place` identifies this node. Its replica ids derive from the 16 bytes of `lease`, which no other node may use at
    /// the same time.
    #[wasm_bindgen(unchecked_return_type = "Promise<Node>")]
    pub fn beside(seed: &[u8], place: &[u8], lease: &[u8], carry: Function) -> Promise {
        let (seed, place, lease) = (bytes(seed, "a seed"), bytes(place, "a place"), bytes(lease, "a lease"));
        promise(async move {
            let (place, lease) = (place?, lease?);
            let keys = Keys::of(seed?, place);
            let (network, bridge) = Bridge::join(&keys, carry);
            let node = Inner::memory_builder().keys(keys).offline(true).carried(network).beside(place, lease);
            let node = node.open().await.map_err(thrown)?;
            Ok(Self { node, bridge: Some(bridge) }.into())
        })
    }

    /// Loads spaces that the other node stores, and returns them. A space that is already here stays unchanged.
    #[wasm_bindgen(js_name = takeIn, unchecked_return_type = "Space[]")]
    pub fn take_in(&self, kept: &KeptSpaces) -> Result<Array> {
        let spaces = Array::new();
        for (id, kept) in shelf::kept(kept)? {
            spaces.push(&Space(self.node.take_in(id, kept).map_err(thrown)?).into());
        }
        Ok(spaces)
    }

    /// Returns the node's peer id.
    pub fn id(&self) -> String {
        self.node.id().to_string()
    }

    /// Takes the page's end of the bridge. Later calls return undefined.
    pub fn bridge(&mut self) -> Option<Bridge> {
        self.bridge.take()
    }

    /// Creates a space.
    #[wasm_bindgen(unchecked_return_type = "Promise<Space>")]
    pub fn create(&self, name: String) -> Promise {
        let node = self.node.clone();
        promise(async move { Ok(Space(node.create(&name).await.map_err(thrown)?).into()) })
    }

    /// The space with a name; undefined if there is none. Throws if it may be among the unusable spaces.
    pub fn named(&self, name: &str) -> Result<Option<Space>> {
        match self.node.space_named(name) {
            Err(rejoin::Error::NoSuchSpace(_)) => Ok(None),
            found => found.map(|space| Some(Space(space))).map_err(thrown),
        }
    }

    /// Gives a space another name on this device.
    pub fn rename(&self, space: &Space, name: String) -> Promise {
        let (node, space) = (self.node.clone(), space.0.clone());
        promise(async move { node.rename(&space, &name).await.map_err(thrown).map(|()| JsValue::UNDEFINED) })
    }

    /// Joins a space.
    #[wasm_bindgen(unchecked_return_type = "Promise<Space>")]
    pub fn join(&self, ticket: String) -> Promise {
        let node = self.node.clone();
        promise(async move {
            let ticket: Ticket = ticket.parse().map_err(|error: rejoin::TicketError| thrown(error.into()))?;
            let space = node.join(&ticket).await.map_err(thrown)?;
            space.set_isolated(false).await.map_err(thrown)?;
            Ok(Space(space).into())
        })
    }

    /// Deletes a space from this device, even if it has unsynced changes.
    pub fn forget(&self, space: &Space) -> Promise {
        let (node, space) = (self.node.clone(), space.0.clone());
        promise(async move { node.forget(&space, true).await.map_err(thrown).map(|()| JsValue::UNDEFINED) })
    }

    /// Deletes a stored space that could not be opened.
    pub fn discard(&self, id: &str) -> Result<()> {
        parse_hex(id).map_or(Ok(()), |id| self.node.forget_unusable(&SpaceId(id)).map(drop).map_err(thrown))
    }

    /// Starts the background work of a dormant node, including dialling the addresses from its tickets.
    pub fn wake(&self) -> Result<()> {
        self.node.wake().map_err(thrown)
    }

    /// The spaces that are here.
    #[wasm_bindgen(unchecked_return_type = "Space[]")]
    pub fn spaces(&self) -> Array {
        self.node.spaces().into_iter().map(|space| JsValue::from(Space(space))).collect()
    }

    /// Returns the stored spaces that could not be opened, as pairs of id and reason.
    #[wasm_bindgen(unchecked_return_type = "[id: string, why: string][]")]
    pub fn unusable(&self) -> Array {
        let pair = |(id, why): (SpaceId, Arc<rejoin::Error>)| {
            JsValue::from(Array::of2(&id.to_string().into(), &why.to_string().into()))
        };
        self.node.unusable().into_iter().map(pair).collect()
    }

    /// Stores pending changes and closes the node.
    pub fn close(&self) -> Promise {
        let node = self.node.clone();
        promise(async move { node.close().await.map_err(thrown).map(|()| JsValue::UNDEFINED) })
    }
}
