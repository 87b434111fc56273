//! A space.

use js_sys::{Array, Function, Object, Promise};
use rejoin::core::engine::Event;
use rejoin::core::id::ReplicaId;
use rejoin::core::row::RowKey;
use rejoin::net::replica::{News, RecvError};
use rejoin::{Feature, Grant, Incident, Outdated, Space as Inner, Token, Unit, What};
use wasm_bindgen::prelude::wasm_bindgen;
use wasm_bindgen::{JsCast, JsValue};
use wasm_bindgen_futures::spawn_local;

use crate::at::{self, At};
use crate::counter::Counter;
use crate::error::{Result, fail, promise, thrown};
use crate::list::List;
use crate::log::Log;
use crate::map::LwwMap;
use crate::register::Register;
use crate::rows::Rows;
use crate::set::OrSet;
use crate::table::Table;
use crate::text::Text;
use crate::value::set;
use crate::written::{Written, patience, wanted};

/// Data that a group of devices shares and syncs.
#[wasm_bindgen]
pub struct Space(pub(crate) Inner);

#[wasm_bindgen]
impl Space {
    /// Returns the id, which is the same on every device.
    pub fn id(&self) -> String {
        self.0.id().to_string()
    }

    /// Returns the name of the space on this device.
    pub fn name(&self) -> String {
        self.0.name().to_owned()
    }

    /// Stops syncing with other devices, until the space is joined again.
    pub fn leave(&self) -> Promise {
        let space = self.0.clone();
        promise(async move { space.set_isolated(true).await.map_err(thrown).map(|()| JsValue::UNDEFINED) })
    }

    /// The counter at a path.
    pub fn counter(&self, path: &str) -> Result<Counter> {
        At::new(&self.0, path).map(Counter)
    }

    /// The set at a path.
    pub fn set(&self, path: &str) -> Result<OrSet> {
        At::new(&self.0, path).map(OrSet)
    }

    /// The map at a path.
    pub fn map(&self, path: &str) -> Result<LwwMap> {
        At::new(&self.0, path).map(LwwMap)
    }

    /// The table at a path.
    pub fn table(&self, path: &str) -> Result<Table> {
        Table::new(&self.0, path)
    }

    /// The register at a path.
    pub fn register(&self, path: &str) -> Result<Register> {
        At::new(&self.0, path).map(Register)
    }

    /// The list at a path.
    pub fn list(&self, path: &str) -> Result<List> {
        At::new(&self.0, path).map(List)
    }

    /// The log at a path.
    pub fn log(&self, path: &str) -> Result<Log> {
        At::new(&self.0, path).map(Log)
    }

    /// The text at a path, with positions in UTF-16 units.
    pub fn text(&self, path: &str) -> Result<Text> {
        Text::new(&self.0, path, Unit::Utf16)
    }

    /// The rows of the document at a path.
    #[wasm_bindgen(js_name = documentRows)]
    pub fn document_rows(&self, path: &str) -> Result<Rows> {
        At::new(&self.0, path).map(Rows)
    }

    /// Runs a function as one transaction. If it throws, nothing is written and the error is rethrown.
    pub fn batch(&self, run: &Function) -> Result<Written> {
        at::batch(&self.0, &mut || {
            let result = run.call0(&JsValue::UNDEFINED)?;
            // Writes after the first await would be outside the batch.
            if result.has_type::<Promise>() {
                return Err(fail("BATCH", "a batch is one step: await before it or after it, not in it"));
            }
            Ok(())
        })
    }

    /// Returns a snapshot of the space, as records that can replace all stored ones.
    #[wasm_bindgen(unchecked_return_type = "Uint8Array[]")]
    pub fn image(&self) -> Result<Array> {
        at::outside(&self.0)?;
        let records = self.0.image().map_err(thrown)?;
        Ok(records.iter().map(|record| js_sys::Uint8Array::from(&record[..])).collect())
    }

    /// Waits until all writes so far are stored.
    pub fn saved(&self) -> Promise {
        let space = self.0.clone();
        promise(async move { space.saved().await.map_err(thrown).map(|()| JsValue::UNDEFINED) })
    }

    /// For a node opened with `beside`: waits until the storing node has stored all writes so far.
    pub fn stored(&self) -> Promise {
        let space = self.0.clone();
        promise(async move { space.held(1).await.map_err(thrown).map(|()| JsValue::UNDEFINED) })
    }

    /// Waits until all current changes are stored, including those from peers.
    pub fn settled(&self) -> Promise {
        let space = self.0.clone();
        promise(async move { space.settled().await.map_err(thrown).map(|()| JsValue::UNDEFINED) })
    }

    /// Waits until a quorum stores a change, given by its token. Only directly connected devices count.
    pub fn confirmed(&self, token: String, quorum: String, millis: f64) -> Promise {
        let space = self.0.clone();
        promise(async move {
            let (quorum, within) = wanted(&quorum, millis)?;
            let token: Token = token.parse().map_err(|_| fail("VALUE", "this names no change"))?;
            space.confirmed_by(&token, quorum, within).await.map_err(thrown)?;
            Ok(JsValue::UNDEFINED)
        })
    }

    /// Syncs with `others` directly connected devices, so that later reads include everything they held.
    #[wasm_bindgen(js_name = readFrom)]
    pub fn read_from(&self, others: f64, millis: f64) -> Promise {
        let space = self.0.clone();
        promise(async move {
            let others = at::amount(others, "readFrom takes a number of devices")?;
            space.read_from(others, patience(millis)?).await.map_err(thrown)?;
            Ok(JsValue::UNDEFINED)
        })
    }

    /// Returns the ids of the devices that form a majority. Only directly connected voters can confirm.
    pub fn voters(&self) -> Result<Vec<String>> {
        at::outside(&self.0)?;
        let voters = self.0.voters().map_err(thrown)?;
        Ok(voters.iter().map(ToString::to_string).collect())
    }

    /// Replaces the list of voters.
    #[wasm_bindgen(js_name = setVoters)]
    pub fn set_voters(&self, voters: Vec<String>) -> Result<Written> {
        at::outside(&self.0)?;
        let voters = voters.iter().map(|voter| {
            voter.parse().map_err(|_| fail("VALUE", &format!("`{voter}` is no id of a device")))
        });
        Written::of(self.0.set_voters(&voters.collect::<Result<Vec<_>>>()?))
    }

    /// Returns the names of the features that the space requires.
    pub fn required(&self) -> Result<Vec<String>> {
        at::outside(&self.0)?;
        Ok(self.0.required().map_err(thrown)?.iter().map(|feature| feature.name().into()).collect())
    }

    /// Requires a feature of all devices, or takes that back.
    #[wasm_bindgen(js_name = setRequired)]
    pub fn set_required(&self, name: &str, is_required: bool) -> Result<Written> {
        at::outside(&self.0)?;
        let feature = Feature::from(name);
        Written::of(if is_required { self.0.require(feature) } else { self.0.stop_requiring(feature) })
    }

    /// Returns a ticket with which any device can join.
    pub fn ticket(&self) -> Promise {
        let space = self.0.clone();
        let explained = |error: rejoin::Error| match error.needs_invitation() {
            true => fail("MEMBERS", "a closed space has no plain ticket: use `members.invite(role)`"),
            false => thrown(error),
        };
        promise(async move { Ok(space.ticket(Grant::Write).await.map_err(explained)?.to_string().into()) })
    }

    /// Returns the root hash of the stored data. Equal roots mean equal data.
    pub fn root(&self) -> Result<String> {
        at::outside(&self.0)?;
        self.0.root().map(|root| root.to_string()).map_err(thrown)
    }

    /// Returns the version vector of what reads show, as pairs of replica and number of changes.
    #[wasm_bindgen(unchecked_return_type = "[replica: string, changes: number][]")]
    pub fn version(&self) -> Result<Array> {
        at::outside(&self.0)?;
        let version = self.0.version().map_err(thrown)?;
        let pair = |(replica, changes): (ReplicaId, u64)| {
            JsValue::from(Array::of2(&replica.to_string().into(), &JsValue::from_f64(changes as f64)))
        };
        Ok(version.iter().map(pair).collect())
    }

    /// Returns the sync status.
    pub fn status(&self) -> Result<JsValue> {
        at::outside(&self.0)?;
        let status = self.0.summary().map_err(thrown)?;
        let number = |number: u64| JsValue::from_f64(number as f64);
        let peers = status.peers.iter().map(|peer| {
            let object = Object::new();
            set(&object, "id", &peer.peer.to_string().into());
            set(&object, "online", &peer.online.into());
            set(&object, "inSync", &peer.in_sync.into());
            set(&object, "provenAt", &peer.proven_at.map_or(JsValue::NULL, number));
            set(&object, "behind", &number(peer.behind));
            JsValue::from(object)
        });
        let object = Object::new();
        set(&object, "unsynced", &number(status.unsynced));
        set(&object, "received", &number(self.0.received()));
        set(&object, "isLeft", &self.0.is_isolated().map_err(thrown)?.into());
        set(&object, "replicas", &number(status.replicas as u64));
        set(&object, "peers", &peers.collect::<Array>().into());
        let lacking = self.0.outdated();
        if !lacking.is_empty() {
            set(&object, "outdated", &outdated(&lacking, self.0.name()));
        }
        Ok(object.into())
    }

    /// Stores what peers are known to hold, because a page may end at any time.
    #[wasm_bindgen(js_name = rememberOthers)]
    pub fn remember_others(&self) -> Result<()> {
        at::outside(&self.0)?;
        self.0.remember_others().map_err(thrown)
    }

    /// Returns the incidents since the space was opened, each as its code, text and sequence number.
    #[wasm_bindgen(unchecked_return_type = "[code: string, text: string, number: number][]")]
    pub fn incidents(&self) -> Result<Array> {
        at::outside(&self.0)?;
        let incidents = self.0.incidents().get().map_err(thrown)?;
        let entry = |incident: &Incident| {
            let (code, text) = in_words(&incident.what, self.0.name());
            JsValue::from(Array::of3(&code.into(), &text.into(), &JsValue::from_f64(incident.number as f64)))
        };
        Ok(incidents.iter().map(entry).collect())
    }

    /// Enables undo for the last `limit` local transactions.
    #[wasm_bindgen(js_name = keepUndo)]
    pub fn keep_undo(&self, limit: f64) -> Promise {
        let space = self.0.clone();
        promise(async move {
            let limit = at::amount(limit, "keepUndo takes a number of changes")?;
            space.keep_undo(u32::try_from(limit).unwrap_or(u32::MAX)).await.map_err(thrown)?;
            Ok(JsValue::UNDEFINED)
        })
    }

    /// Undoes the last local transaction. Returns whether there was one.
    pub fn undo(&self) -> Result<bool> {
        at::outside(&self.0)?;
        self.0.undo().detach().map(|undone| undone.is_some()).map_err(thrown)
    }

    /// Redoes the last undone transaction. Returns whether there was one.
    pub fn redo(&self) -> Result<bool> {
        at::outside(&self.0)?;
        self.0.redo().detach().map(|undone| undone.is_some()).map_err(thrown)
    }

    /// Makes the next edit of a text begin a new undo step.
    #[wasm_bindgen(js_name = endUndoStep)]
    pub fn end_undo_step(&self) -> Result<()> {
        at::outside(&self.0)?;
        self.0.end_undo_step().map_err(thrown)
    }

    /// Calls a function after each event, never from inside another call.
    ///
    /// The argument is an array of changed paths, null if anything may have changed, "peers", "incident" or "presence". The
    /// last call passes "closed".
    pub fn watch(&self, told: Function) {
        let mut news = self.0.news();
        spawn_local(async move {
            loop {
                let one = news.recv().await;
                let what = match &one {
                    Ok(News::Changed { rows, more: false }) => paths(rows),
                    // The missed events may concern any path.
                    Ok(News::Changed { more: true, .. }) | Err(RecvError::Lagged(_)) => JsValue::NULL,
                    Ok(News::Peers) => "peers".into(),
                    Ok(News::Presence) => "presence".into(),
                    Ok(News::Event(_)) => "incident".into(),
                    Ok(News::Closed) | Err(RecvError::Closed) => "closed".into(),
                };
                let is_last = matches!(one, Ok(News::Closed) | Err(RecvError::Closed));
                // The page reports errors of the app's callback like any other.
                let _ = told.call1(&JsValue::UNDEFINED, &what);
                if is_last {
                    return;
                }
            }
        });
    }
}

fn outdated(all: &[Outdated], space: &str) -> JsValue {
    let describe = |outdated: &Outdated| {
        let object = Object::new();
        set(&object, "peer", &outdated.peer.map_or(JsValue::NULL, |peer| peer.to_string().into()));
        set(&object, "feature", &outdated.feature.name().into());
        set(&object, "required", &outdated.is_required.into());
        set(&object, "text", &outdated.describe(space).into());
        JsValue::from(object)
    };
    all.iter().map(describe).collect::<Array>().into()
}

fn in_words(what: &What, space: &str) -> (&'static str, String) {
    if let What::Outdated(outdated) = what {
        return ("OUTDATED", outdated.describe(space));
    }
    let What::Engine(event) = what else {
        return ("QUARANTINED", "the stored space was damaged: it is empty until a peer syncs it".into());
    };
    match event {
        Event::Lost { error, .. } => {
            ("LOST", format!("changes were shown, and lost before they were kept: {error}"))
        }
        Event::StoreFailed { error } => ("STORE", format!("what is kept cannot be read any more: {error}")),
        Event::Diverged { .. } => {
            ("DIVERGED", "a device that has seen the same shows something else: compare versions".into())
        }
        Event::Fork { replica } => (
            "FORK",
            format!("{replica} has two histories: a copy of a device, or of what it kept, has written"),
        ),
        Event::NewIncarnation { .. } | Event::Renamed { .. } => {
            ("RENAMED", "this device writes under a new id: the old one was written under elsewhere".into())
        }
        Event::ClockSuspect { replica } => {
            ("CLOCK", format!("the clock of {replica} is far ahead of this one"))
        }
        other => ("EVENT", format!("{other:?}")),
    }
}

/// The paths of rows, each once, sorted.
fn paths(rows: &[RowKey]) -> JsValue {
    let mut paths: Vec<&str> = rows.iter().map(RowKey::path).collect();
    paths.sort_unstable();
    paths.dedup();
    paths.into_iter().map(JsValue::from_str).collect::<Array>().into()
}
