//! libFuzzer around [`rejoin_fuzz::texts`].
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| rejoin_fuzz::texts(data));
