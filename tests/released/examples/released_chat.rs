//! The example `chat` as released.

include!(concat!(env!("OUT_DIR"), "/examples/chat.rs"));
