//! rejoin for JavaScript: the classes that the npm package is made of.
//!
//! All logic is in the library; this crate converts values and errors to and from JavaScript. Calls that must wait return
//! promises. The handles that apps use are TypeScript on top of these classes (`npm/src`).
//!
//! | module | what it holds |
//! |---|---|
//! | [`node`], [`space`] | a node without files, and its spaces |
//! | [`counter`], [`set`], [`map`], [`table`], [`register`], [`list`], [`log`], [`text`] | one class for each kind of object |
//! | [`source`], [`changes`] | single rows and pages of rows; which rows changed |
//! | [`index`], [`selection`] | queries on a map; on a table |
//! | [`task`] | yielding to the page during long work |
//! | [`rows`] | document rows, for the document module |
//! | [`members`] | closed spaces: members and roles |
//! | [`causal`], [`presence`] | causal tokens; presence |
//! | [`at`], [`shown`] | reads and writes, inside or outside a batch |
//! | [`written`] | what a write returns |
//! | [`bridge`] | links that JavaScript provides: other tabs, libp2p, tests |
//! | [`shelf`] | storage that JavaScript provides |
//! | [`part`] | the parts of the module that a page loads later |
//! | [`value`], [`error`] | conversion of values and errors |

pub mod at;
pub mod bridge;
pub mod causal;
pub mod changes;
pub mod counter;
pub mod error;
pub mod index;
pub mod list;
pub mod log;
pub mod map;
pub mod members;
pub mod node;
pub mod part;
pub mod presence;
pub mod register;
pub mod rows;
pub mod selection;
pub mod set;
pub mod shelf;
pub mod shown;
pub mod source;
pub mod space;
pub mod table;
pub mod task;
pub mod text;
pub mod written;

pub use rejoin_js::value;
