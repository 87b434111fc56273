//! Converts errors to a JavaScript `Error` with a `code`.

use rejoin::Error;
use rejoin::core::store::StoreError;
use wasm_bindgen::JsValue;
use wasm_bindgen::prelude::wasm_bindgen;

pub use rejoin_js::{Result, fail, promise};

/// Runs when the module is loaded.
#[wasm_bindgen(start)]
pub fn start() {
    rejoin_js::report_panics();
}

/// Converts an error of the library to a JavaScript error.
pub fn thrown(error: Error) -> JsValue {
    described(&error)
}

/// Like [`thrown`], for an error that is still needed.
pub fn described(error: &Error) -> JsValue {
    let advice = match error {
        Error::Unusable { .. } => {
            ". Update the app. If that does not help, call db.delete(id, { force: true }) with its id from db.unusable"
        }
        Error::Closed(_) => ". In JavaScript, that is $.members.invite",
        Error::NoVoters => ". In JavaScript, declare them with $.setVoters",
        Error::UndoOff => ". In JavaScript, turn it on with $.keepUndo(100)",
        _ if error.is_node_closed() => ". The database was closed, or this space was deleted",
        _ => "",
    };
    fail(code(error), &format!("{error}{advice}"))
}

fn code(error: &Error) -> &'static str {
    match error {
        Error::Store(StoreError::Full(_)) => "QUOTA",
        Error::Store(StoreError::Damaged(_)) | Error::Damaged(_) => "DAMAGED",
        Error::Store(_) => "STORE",
        Error::Lost(_) => "LOST",
        Error::Data(_) | Error::Query(_) | Error::NoIndex => "DATA",
        Error::TooLarge => "TOO_LARGE",
        Error::NotConfirmed { .. } => "NOT_CONFIRMED",
        Error::NotSeen { .. } => "NOT_SEEN",
        Error::NotRead { .. } => "NOT_READ",
        Error::NoVoters => "NO_VOTERS",
        Error::NoQuorum(_) => "VALUE",
        Error::Ticket(_) => "TICKET",
        Error::UnknownSpace { .. } | Error::NoSuchSpace(_) => "UNKNOWN_SPACE",
        Error::Unusable { cause, .. } => code(cause),
        Error::NameTaken(_) | Error::Name(_) => "NAME",
        Error::Network(_) | Error::Offline | Error::NotInSync { .. } => "NETWORK",
        Error::Left(_) => "LEFT",
        Error::Members(_) | Error::NotAllowed | Error::Closed(_) | Error::NotClosed(_) => "MEMBERS",
        Error::NotLetIn { .. } => "NOT_LET_IN",
        Error::OnlyHere { .. } => "ONLY_HERE",
        Error::OtherSpace => "OTHER_SPACE",
        Error::UndoOff => "UNDO_OFF",
        Error::WrongKind { .. } => "WRONG_KIND",
        Error::PresenceTooLong { .. } => "PRESENCE_TOO_LONG",
        _ => "FAILED",
    }
}
