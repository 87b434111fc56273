//! The local user's settings, stored in a file beside the data.

use std::fs;
use std::path::{Path, PathBuf};

use eframe::egui::ThemePreference;
use serde::{Deserialize, Serialize};

use crate::people::{COLORS, Person};

const FILE: &str = "board.json";
/// Default names for users who have not chosen one.
const BIRDS: [&str; 12] = [
    "Avocet", "Bittern", "Crane", "Dunlin", "Egret", "Fulmar", "Godwit", "Heron", "Ibis", "Jay", "Kestrel",
    "Linnet",
];

/// Light, dark, or as the system has it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Look {
    Light,
    Dark,
    #[default]
    System,
}

impl From<Look> for ThemePreference {
    fn from(look: Look) -> Self {
        match look {
            Look::Light => Self::Light,
            Look::Dark => Self::Dark,
            Look::System => Self::System,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Settings {
    pub(crate) name: String,
    pub(crate) color: u8,
    pub(crate) look: Look,
    /// Whether the other devices are shown.
    pub(crate) devices: bool,
    /// The id of the board that was shown last.
    pub(crate) board: Option<String>,
}

impl Default for Settings {
    fn default() -> Self {
        let mut draw = [0; 2];
        // If random numbers are unavailable, the first name and colour are used.
        let _ = rejoin::net::keys::random().map(|drawn| draw = drawn);
        let [bird, color] = draw;
        let name = BIRDS[usize::from(bird) % BIRDS.len()].to_owned();
        Self { name, color: color % COLORS, look: Look::default(), devices: true, board: None }
    }
}

impl Settings {
    pub(crate) fn person(&self) -> Person {
        Person { name: self.name.trim().to_owned(), color: self.color }
    }

    /// Reads the settings from a data directory. Unreadable settings are silently replaced with defaults.
    pub(crate) fn read(folder: Option<&Path>) -> Self {
        let bytes = folder.and_then(|folder| fs::read(folder.join(FILE)).ok());
        bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default()
    }

    /// Writes the settings, without waiting for the disk.
    pub(crate) fn write(&self, folder: &Path) -> std::io::Result<()> {
        fs::write(folder.join(FILE), serde_json::to_vec_pretty(self)?)
    }
}

/// Returns the default data directory, beside those of other programs.
pub fn data_folder() -> PathBuf {
    let from = |name: &str, below: &str| {
        std::env::var_os(name)
            .map(PathBuf::from)
            .filter(|base| base.is_absolute())
            .map(|base| base.join(below))
    };
    from("XDG_DATA_HOME", "rejoin-board")
        .or_else(|| from("HOME", ".local/share/rejoin-board"))
        .or_else(|| from("APPDATA", "rejoin-board"))
        .unwrap_or_else(|| "board.rejoin".into())
}
