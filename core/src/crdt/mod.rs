//! Data types: views over rows.
//!
//! A *view* defines how one kind of object is stored in rows. It holds only the object's address. The merge rule is independent of views,
//! so an old replica can relay types that it does not know. A view never merges. It reads live entries, and replaces or removes rows, which
//! kills their entries. A view decides only which rows a change touches, and how concurrent entries of one row are read.
//!
//! | type | element | payload | reads as | concurrent update and removal |
//! |---|---|---|---|---|
//! | [`GCounterView`] | replica id | running total | the sum | the update brings its writer's total back |
//! | [`PnCounterView`] | replica id | running totals up and down | the sum | `reset` subtracts only what it saw |
//! | [`OrSetView`] | the element | | elements with a live entry | add wins |
//! | [`LwwMapView`] | the key | value | the newest value of each key | put wins |
//! | [`TableView`] | the key | the record, with a stamp for each change | the newest value of each field | an edit wins |
//! | [`LwwRegisterView`] | | value | the newest value | put wins |
//! | [`MvRegisterView`] | | value | all concurrent values | put wins |
//! | [`FencedView`] | fencing token | value | the newest value of the highest token | only lower tokens are removed |
//! | [`FlagView`] | | true or false | true if any entry is | enable wins |
//! | [`BoundedCounterView`] | replica id, or two | running totals up and down, or given | the sum, never below 0 | nothing is removed |
//! | [`ListView`] | item id | value and position; position after a move | items in order | an edit wins, a move does not |
//! | [`LogView`] | time, author, number | value | entries in order | no updates; a trim removes what it saw |
//! | [`QueueView`] | priority, time, name; the same and 0 | value; stage of the job | jobs in processing order | completion wins |
//! | [`TextView`] | session, number | letters and deleted ids; a mark | letters in order, with marks | an insertion stays |
//! | `document::DocumentView` | hash of a change | an Automerge change | JSON and text | Automerge's rules |
//! | [`OnceView`] | hash of a key | | keys of completed actions | an attempt beats forgetting |
//!
//! *Newest* means the largest (timestamp, dot) among concurrent entries. A write that has seen another always beats it, regardless of the
//! clocks.
//!
//! Views work on anything that implements [`ReadRows`](crate::row::ReadRows) and [`WriteRows`](crate::row::WriteRows): a
//! transaction of the engine, a [`Draft`], or the rows inside a [`Standalone`] value such as [`OrSet`], which needs no
//! engine at all.
//!
//! **Payloads that do not decode** come from a newer version or from a hostile writer. Reads skip them and never panic. They are still
//! stored, merged and relayed, and a write to the row replaces them.
//!
//! Sources: Shapiro, Preguiça, Baquero, Zawirski, A comprehensive study of convergent and commutative replicated data
//! types (INRIA RR-7506, 2011), for the types; Almeida, Shoker, Baquero, Delta state replicated data types (arXiv
//! 1603.01529), for their form over dots.

mod bounded;
mod carry;
mod counter;
#[cfg(feature = "document")]
pub mod document;
mod draft;
mod fenced;
mod flag;
mod list;
mod log;
mod map;
mod once;
mod queue;
mod register;
mod set;
mod spot;
mod standalone;
mod table;
pub mod text;
mod undo;
mod view;

pub use bounded::{BoundedCounter, BoundedCounterView};
pub(crate) use carry::Counters;
pub use counter::{GCounter, GCounterView, PnCounter, PnCounterView};
#[cfg(feature = "document")]
pub use document::{Document, DocumentView};
pub use draft::Draft;
pub use fenced::{Fenced, FencedView};
pub use flag::{Flag, FlagView};
pub use list::{Item, ItemId, List, ListEnd, ListView};
pub use log::{Log, LogEntry, LogView, Place};
pub use map::{LwwMap, LwwMapView};
pub use once::{OnceKey, OnceView};
pub use queue::{Claim, Job, JobId, Queue, QueueView, Stage, Terms, worker_for};
pub use register::{LwwRegister, LwwRegisterView, MvRegister, MvRegisterView};
pub use set::{OrSet, OrSetView};
pub use standalone::Standalone;
pub use table::{FieldStep, Hold, Table, TableView};
pub use text::{Text, TextView};
pub(crate) use undo::take_back;
pub use view::{Keys, View};
