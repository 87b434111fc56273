//! What a host may ask about a frame before it hands the frame to an engine.

use crate::id::SpaceId;
use crate::limits::FRAME_BYTES;
use crate::sync;
use crate::sync::message::Message;

/// Whether the first frame of a stream is about `space`. A host asks for each of its spaces, because a frame has only a
/// keyed hash of the space id.
pub fn greets(frame: &[u8], space: &SpaceId) -> bool {
    frame.len() <= FRAME_BYTES && sync::greets(frame, space)
}

/// Whether a frame is only an acknowledgement. A host that has no room for data may let it overtake the data.
pub fn acknowledges(frame: &[u8]) -> bool {
    frame.first().is_some_and(|kind| Message::acknowledges(*kind))
}
