//! The table of claims, the file under power cuts, and groups in one process. `cli/tests/lab` has groups of processes.

mod closing;
#[expect(dead_code, reason = "the tests of rejoin-net use the rest")]
#[path = "../../../net/tests/store/disk.rs"]
mod disk;
mod formats;
mod groups;
mod pieces;
mod power;
#[path = "../../../net/tests/store/random.rs"]
mod random;
#[path = "../../../net/tests/store/record.rs"]
mod record;
mod table;

use rejoin::PeerId;
use rejoin::claims::wire::Act;

fn device() -> PeerId {
    "12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN".parse().expect("an id")
}

fn claim(key: &str, holder: &str, seconds: Option<u64>) -> Act {
    Act::Claim {
        key: key.into(),
        holder: holder.into(),
        ttl_ms: seconds.map(|seconds| seconds * 1000),
        token: None,
    }
}
