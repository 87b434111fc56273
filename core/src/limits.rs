//! All bounds, each with its reason. A bound is checked before memory is allocated for it.
//!
//! A peer can make this process buffer [`SESSION_BUFFER_BYTES`] for each session. A bulk sync needs more memory. It may
//! name [`BULK_REPLICAS`] replicas of some hundred bytes each, and it holds the ranges of live dots, which grow with
//! the data. A space receives one bulk sync at a time, and stages its entries on disk.

/// Maximum bytes in the table of forks. Further entries that merges lose are not kept. Entries that a delta killed by their dot, which is
/// usually legitimate, may take at most half of it.
pub const FORKS_BYTES: usize = 16 * 1024 * 1024;
/// A log in memory is shortened only while it has more than this many bytes.
pub const SMALL_LOG_BYTES: u64 = 512 * 1024;
/// Maximum number of dots in a larger log in memory, for each live entry. A longer log holds mostly overwritten values.
pub const LOGGED_PER_LIVE: u64 = 4;
/// Maximum bytes of local transactions that are kept for undo. An undo reads all of them.
pub const UNDO_BYTES: usize = 1024 * 1024;
/// Maximum number of chain hashes kept for each replica beyond its log, at the ends of its last deltas. Four distinguish most forks from
/// long absences, and sixteen nearly all (see the table in tests/sim/src/forks/README.md).
pub const HEAD_TAGS: usize = 16;
/// Longest row key in bytes (kind, path, element). Keys are held in memory by readers and compared often.
pub const KEY_BYTES: usize = 1024;
/// Bytes of a text that a secondary index uses for ordering. An index entry consists of three fields and the row key.
pub const ORDER_BYTES: usize = 256;
/// Deepest object path, in components. Paths are for people; 32 levels is more than any app shows.
pub const PATH_DEPTH: usize = 32;
/// Largest payload of one row. Larger things are blobs and do not belong in a row that is replaced whole.
pub const PAYLOAD_BYTES: usize = 256 * 1024;
/// Largest delta in canonical bytes: one transaction must fit in one frame.
pub const DELTA_BYTES: usize = 1024 * 1024;
/// Maximum number of puts in one delta.
pub const DELTA_PUTS: usize = 4096;
/// Maximum number of runs of killed dots in one delta. A scattered removal needs one run per dot.
pub const DELTA_KILL_RUNS: usize = 65_536;
/// Maximum number of rows that one local transaction removes. It holds them in memory.
pub const REMOVED_ROWS: usize = if cfg!(test) { 10_000 } else { 262_144 };
/// Maximum number of dots that one delta uses: one for each put, or one for a removal.
pub const DELTA_DOTS: u64 = 65_536;
/// Maximum number of dots in the dependencies of a delta. A wider frontier is sent as a digest.
pub const DEPS: usize = 16;
/// Largest frame on a sync stream, without its length prefix. The limit also applies after decompression, and after expanding rows that the
/// frame abbreviates by a replaced dot or a shared part.
pub const FRAME_BYTES: usize = 2 * 1024 * 1024;
/// Maximum expansion ratio of deflate (258 bytes from two bits). A frame that claims more is rejected before decompression.
pub const DEFLATE_RATIO: usize = 1032;
/// Largest frame published by gossip. Gossipsub drops messages over 64 KiB. Above 16 KiB, a copy for each neighbour costs more than pulling
/// once.
pub const GOSSIP_BYTES: usize = 16 * 1024;
/// Largest presence value, such as a name, a colour and a cursor. It is sent several times a second.
pub const PRESENCE_BYTES: usize = 1024;
/// Longest time that a presence value is shown after it arrived, in milliseconds. A device must resend it to stay visible.
pub const PRESENCE_LONGEST_MS: u32 = 5 * 60 * 1000;
/// Maximum number of devices whose presence is kept. Further devices are neither shown nor forwarded.
pub const PRESENT: usize = 1024;
/// Exclusive upper bound of seqs: one dot for each microsecond of nine years. A sum of a few seqs therefore cannot overflow.
pub const SEQS: u64 = 1 << 48;
/// Maximum number of replicas named in one frame.
pub const FRAME_REPLICAS: usize = 4096;
/// Maximum number of replicas in a frame of deltas. One delta may kill dots of this many replicas.
pub const DELTA_REPLICAS: usize = DELTA_KILL_RUNS;
/// Maximum number of deltas in one frame.
pub const FRAME_DELTAS: usize = 16_384;
/// Maximum number of replicas in a version vector that a hello lists in full.
pub const HELLO_REPLICAS: usize = 4;
/// Maximum number of entries that a hello lists from a wider vector. It lists the newest of both sides.
pub const HELLO_LISTED: usize = 16;
/// Maximum number of rows in one frame that are identified by a dot that a put replaces or mentions. Each costs the receiver a store
/// lookup.
pub const FRAME_NAMED: usize = 16_384;
/// Maximum number of rows that one row mentions by their dots.
pub const MENTIONS: usize = 16;
/// Maximum number of deltas at the end of the log that are searched for a row that is identified by a dead dot.
pub const RECALLED_DELTAS: usize = 256;
/// Maximum bytes of the same search. See [`RECALLED_DELTAS`].
pub const RECALLED_BYTES: usize = 256 * 1024;
/// Maximum number of puts whose replaced dot is kept in memory. Further puts are sent with their full key.
pub const REPLACED_PUTS: usize = 2048;
/// Maximum number of unpublished local deltas tracked in memory, at 40 bytes each. It is lower in tests, to keep them fast.
pub const UNTOLD_DELTAS: usize = if cfg!(test) { 64 } else { 16_384 };
/// Maximum number of entries in one bulk chunk.
pub const CHUNK_ENTRIES: usize = 16_384;
/// Maximum number of runs of live dots in one bulk chunk.
pub const CHUNK_RUNS: usize = 65_536;
/// Maximum number of replicas in one bulk sync. Each takes a few hundred bytes until the sync ends.
pub const BULK_REPLICAS: usize = if cfg!(test) { 1024 } else { 1 << 20 };
/// Maximum number of tree parts in one request. Each may cost a scan of all dots in sixteen leaves.
pub const COMPARE_PARTS: usize = 64;
/// Maximum number of tree parts in one response.
pub const COMPARED_PARTS: usize = 1024;
/// Longest bitmap of a leaf's live dots: any other form of 256 dots is shorter than this.
pub const LEAF_BYTES: usize = 2560;
/// Bytes of unverified or out-of-order deltas held for one session; beyond it the session is closed.
/// It must hold the largest log replay whose signature comes last.
pub const SESSION_BUFFER_BYTES: usize = if cfg!(test) { 4 << 20 } else { 16 << 20 };
/// Bytes of uncommitted changes in memory above which remote deltas stay queued in their sessions. A peer that respects the window never
/// reaches this. Any other peer is disconnected once [`SESSION_BUFFER_BYTES`] are queued.
pub const GATHERED_BYTES: usize = if cfg!(test) { 1 << 20 } else { 32 << 20 };
/// Maximum number of recent engine inputs kept for a [recording](crate::recording), about 6 kB. At least half as many are kept.
pub const FLIGHT_INPUTS: usize = 1024;
/// Maximum number of changes in a recording: about a megabyte of text.
pub const FLIGHT_CHANGES: usize = 10_000;
/// Deepest nesting of a [`crate::Value`]. Decoding recurses, so this also bounds the stack.
pub const VALUE_DEPTH: usize = 32;
/// Separately changed fields in one record of a table.
pub const RECORD_WRITES: usize = 1024;
/// How far, in milliseconds, a remote timestamp may pull the local clock ahead of the wall clock.
pub const CLOCK_AHEAD_MS: u64 = 60_000;
/// Maximum bytes of killed rows that are kept with one delta of a closed space, in case the delta is revoked later.
pub const KILLED_BYTES: usize = 256 * 1024;
/// Maximum number of replica ids in one removal: those of a writer, or of all devices below an admin.
pub const MEMBER_ENDS: usize = 1024;
/// Longest device name in a closed space.
pub const MEMBER_NAME_BYTES: usize = 64;
/// Maximum bytes of membership records in each of four classes: admissions, and records about members, each by the owner or by other
/// admins. All records are held in memory and verified when the space is opened. They fit into one frame and into one fact of an image.
pub const MEMBER_BYTES: usize = 448 * 1024;
/// A device creates no admission beyond this many bytes. The rest is room for concurrent admissions, so that all devices keep the same
/// records.
pub const MEMBER_BYTES_MADE: usize = MEMBER_BYTES / 4 * 3;
/// Upper bound on the number of records that fit into [`MEMBER_BYTES`].
pub const MEMBER_RECORDS: usize = 4096;
/// Maximum length of a chain of admissions, starting at the owner.
pub const MEMBER_DEPTH: usize = 16;
