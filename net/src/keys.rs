//! The secret of a device, and the two key pairs that are derived from it.
//!
//! The secret is 32 random bytes in a file that only its owner can read. The *device key* signs this device's writes.
//! The *transport key* secures its connections and determines its peer id. The transport key also depends on the file's
//! lineage. A copied data directory therefore has another peer id, and can connect to its original.

#[cfg(not(target_family = "wasm"))]
mod guarded;

#[cfg(not(target_family = "wasm"))]
use std::fs;
use std::io;
#[cfg(not(target_family = "wasm"))]
use std::io::Write;
#[cfg(not(target_family = "wasm"))]
use std::path::Path;
use std::path::PathBuf;

#[cfg(feature = "libp2p")]
use libp2p::identity::Keypair;
use rejoin_core::identity::{Ed25519, Identity};
use thiserror::Error;

use crate::PeerId;

const DEVICE: &str = "rejoin 2026 device key";
const TRANSPORT: &str = "rejoin 2026 transport key";

/// The reason why the device secret could not be read or created. Nothing was changed.
#[derive(Debug, Error)]
pub enum KeyError {
    /// The file cannot be read or created.
    #[error("cannot read or make the device key {path}: {error}", path = path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The cause.
        error: io::Error,
    },
    /// The file exists, but is not a key file.
    #[error("{path} is not a device key: it has to hold 32 bytes, and holds {found}; restore it from a backup", path = path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// How many bytes it holds.
        found: usize,
    },
    /// The file is protected by a passphrase, and none was given.
    #[error("{path} is under a passphrase: give it in $REJOIN_PASSPHRASE, or with `Builder::passphrase`", path = path.display())]
    Guarded {
        /// The file.
        path: PathBuf,
    },
    /// The passphrase is wrong.
    #[error("this is not the passphrase of {path}; without it, set this device up again in another data directory", path = path.display())]
    Passphrase {
        /// The file.
        path: PathBuf,
    },
    /// The system has no random bytes.
    #[error("the system gives no random bytes: {0}")]
    Random(#[from] getrandom::Error),
}

/// The secret of a device.
#[derive(Clone)]
pub struct Keys {
    seed: [u8; 32],
    place: [u8; 16],
}

/// The passphrase that protects a key file.
#[derive(Clone, PartialEq, Eq)]
pub struct Passphrase(String);

impl Passphrase {
    /// Creates a passphrase from any text. A longer one is harder to guess.
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }
}

impl std::fmt::Debug for Passphrase {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Passphrase(secret)")
    }
}

impl std::fmt::Debug for Keys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Keys(secret)")
    }
}

impl Keys {
    /// Generates a secret that is not stored.
    pub fn random() -> Result<Self, KeyError> {
        Ok(Self { seed: random()?, place: [0; 16] })
    }

    /// Uses a secret that the caller stores. `seed` is 32 random bytes, and `place` distinguishes this storage location
    /// from its copies.
    pub const fn of(seed: [u8; 32], place: [u8; 16]) -> Self {
        Self { seed, place }
    }

    /// Reads the secret from a file, or creates the file if it is missing.
    ///
    /// A new file is protected with the passphrase, if one is given. An existing unprotected file ignores the
    /// passphrase.
    #[cfg(not(target_family = "wasm"))]
    pub fn open(path: &Path, passphrase: Option<&Passphrase>) -> Result<Self, KeyError> {
        let io = |error| KeyError::Io { path: path.to_owned(), error };
        let bytes = match fs::read(path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let seed = random::<32>()?;
                write(path, &seed, passphrase, None)?;
                seed.to_vec()
            }
            Err(error) => return Err(io(error)),
        };
        let here = crate::store::lineage(path).map_err(io)?;
        let (bytes, place) = placed(bytes, here);
        let bytes = match passphrase {
            _ if !guarded::is_guarded(&bytes) => bytes,
            None => return Err(KeyError::Guarded { path: path.to_owned() }),
            Some(passphrase) => {
                let secret = guarded::open(&bytes, &passphrase.0);
                secret.ok_or_else(|| KeyError::Passphrase { path: path.to_owned() })?.to_vec()
            }
        };
        let found = bytes.len();
        let seed = bytes.try_into().map_err(|_| KeyError::Malformed { path: path.to_owned(), found })?;
        Ok(Self { seed, place })
    }

    /// Rewrites the key file with a new passphrase, or without one.
    #[cfg(not(target_family = "wasm"))]
    pub fn keep(&self, path: &Path, passphrase: Option<&Passphrase>) -> Result<(), KeyError> {
        write(path, &self.seed, passphrase, Some(self.place))
    }

    /// Returns the key that signs this device's writes.
    pub fn device(&self) -> Ed25519 {
        Ed25519::from_seed(blake3::derive_key(DEVICE, &self.seed))
    }

    /// Returns the key that secures this device's connections.
    #[cfg(feature = "libp2p")]
    pub fn transport(&self) -> Keypair {
        Keypair::ed25519_from_bytes(self.transport_secret()).expect("any 32 bytes are a secret key")
    }

    /// Returns the libp2p peer id of the transport key.
    pub fn peer(&self) -> PeerId {
        let public = Ed25519::from_seed(self.transport_secret()).device().0;
        // The identity multihash of a protobuf: type Ed25519, 32 bytes.
        let bytes = [&[0x00, 0x24, 0x08, 0x01, 0x12, 0x20][..], &public].concat();
        PeerId::from_bytes(&bytes).expect("a key is short enough to be its own hash")
    }

    fn transport_secret(&self) -> [u8; 32] {
        blake3::derive_key(TRANSPORT, &[&self.seed[..], &self.place].concat())
    }
}

/// Splits a key file into the secret and the lineage to use.
///
/// A rewritten file ends with its own lineage and the original one, which keeps the peer id stable. In a copy, the
/// first does not match, so the copy gets another peer id.
#[cfg(not(target_family = "wasm"))]
fn placed(mut bytes: Vec<u8>, here: [u8; 16]) -> (Vec<u8>, [u8; 16]) {
    let length = if guarded::is_guarded(&bytes) { guarded::LENGTH } else { 32 };
    let tail = bytes.get(length..).and_then(|tail| <[u8; 32]>::try_from(tail).ok());
    let Some(tail) = tail else { return (bytes, here) };
    bytes.truncate(length);
    let (lies, place) = tail.split_at(16);
    let place = if lies == here { place } else { &here };
    (bytes, std::array::from_fn(|at| place[at]))
}

/// Writes a key file. `place` is the lineage to preserve, or `None` to use that of the new file.
#[cfg(not(target_family = "wasm"))]
fn write(
    path: &Path,
    seed: &[u8; 32],
    passphrase: Option<&Passphrase>,
    place: Option<[u8; 16]>,
) -> Result<(), KeyError> {
    let io = |error| KeyError::Io { path: path.to_owned(), error };
    let bytes = match passphrase {
        Some(passphrase) => {
            let sealed = guarded::seal(seed, &passphrase.0);
            sealed.ok_or_else(|| io(io::Error::other("there is not enough memory to encrypt it")))?
        }
        None => seed.to_vec(),
    };
    let placed = |here: [u8; 16]| match place {
        Some(place) => [&bytes[..], &here, &place].concat(),
        None => bytes.clone(),
    };
    create(path, placed).map_err(io)
}

/// Random bytes from the system.
pub fn random<const N: usize>() -> Result<[u8; N], getrandom::Error> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes)?;
    Ok(bytes)
}

/// A random number for jitter. Without randomness it returns the maximum, which gives the longest pause.
pub(crate) fn draw() -> u64 {
    random().map_or(u64::MAX, u64::from_le_bytes)
}

/// Writes a secret file atomically, through a temporary file. `secret` receives the lineage of the new file.
///
/// A leftover temporary file is deleted first. It would keep its old mode, which might let other users read the secret.
#[cfg(not(target_family = "wasm"))]
pub(crate) fn create(path: &Path, secret: impl FnOnce([u8; 16]) -> Vec<u8>) -> io::Result<()> {
    let beside = path.with_extension("new");
    match fs::remove_file(&beside) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let mut file = crate::store::owners_file(&beside, fs::File::options().write(true).create_new(true))?;
    file.write_all(&secret(crate::store::lineage(&beside)?))?;
    file.sync_all()?;
    crate::store::put_in_place(&beside, path)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn a_key_file_is_stable_and_its_copy_is_another_peer() {
        let folder = tempfile::tempdir().expect("a folder");
        let (path, copy) = (folder.path().join("device.key"), folder.path().join("copy.key"));
        // A leftover file may be world-readable, but the new secret must not be.
        fs::write(path.with_extension("new"), b"left over").expect("written");
        let first = Keys::open(&path, None).expect("made");
        let again = Keys::open(&path, None).expect("read");
        assert_eq!(first.device().device(), again.device().device());
        assert_eq!(first.transport().public(), again.transport().public());
        assert_eq!(first.transport().public().to_peer_id(), first.peer());
        fs::copy(&path, &copy).expect("copied");
        let copied = Keys::open(&copy, None).expect("read");
        assert_eq!(first.device().device(), copied.device().device());
        assert_ne!(first.transport().public(), copied.transport().public());
        #[cfg(unix)]
        {
            use std::os::unix::fs::PermissionsExt;
            let mode = fs::metadata(&path).expect("there").permissions().mode();
            assert_eq!(mode & 0o777, 0o600);
        }
    }

    #[test]
    fn a_protected_key_file_opens_only_with_its_passphrase() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("device.key");
        let (right, wrong) = (Passphrase::new("four words are better"), Passphrase::new("four words"));
        let plain = Keys::open(&path, None).expect("made");
        plain.keep(&path, Some(&right)).expect("written");
        assert!(!fs::read(&path).expect("there").windows(8).any(|part| part == &plain.seed[..8]));
        assert_matches!(Keys::open(&path, None), Err(KeyError::Guarded { .. }));
        assert_matches!(Keys::open(&path, Some(&wrong)), Err(KeyError::Passphrase { .. }));
        let again = Keys::open(&path, Some(&right)).expect("the right one");
        assert_eq!((again.seed, again.peer()), (plain.seed, plain.peer()), "the peer id stays the same");
        again.keep(&path, None).expect("written");
        let again = Keys::open(&path, Some(&right)).expect("it is under none");
        assert_eq!((again.seed, again.peer()), (plain.seed, plain.peer()));
        let copy = folder.path().join("copy.key");
        fs::copy(&path, &copy).expect("copied");
        assert_ne!(Keys::open(&copy, None).expect("read").peer(), plain.peer(), "a copy is another peer");
        let new = folder.path().join("new.key");
        let begun = Keys::open(&new, Some(&right)).expect("made");
        assert_matches!(Keys::open(&new, None), Err(KeyError::Guarded { .. }), "from the first moment on");
        assert_eq!(Keys::open(&new, Some(&right)).expect("the right one").seed, begun.seed);
    }

    #[test]
    fn a_malformed_key_file_is_rejected_and_kept() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("device.key");
        fs::write(&path, b"short").expect("written");
        assert_matches!(Keys::open(&path, None), Err(KeyError::Malformed { found: 5, .. }));
        assert_eq!(fs::read(&path).expect("kept"), b"short");
    }
}
