//! Tables as an app uses them.

mod merging;
mod queries;
mod relations;
mod undo;
mod versions;

use std::collections::BTreeMap;

use rejoin::testing::{Network, network};
use rejoin::{Result, Space, Table};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct Task {
    title: String,
    done: bool,
    due: Option<i64>,
    tags: BTreeMap<String, bool>,
}

fn task(title: &str) -> Task {
    Task { title: title.into(), ..Task::default() }
}

/// Two devices with one space.
struct Pair {
    net: Network,
    spaces: Vec<Space>,
}

impl Pair {
    async fn new() -> Result<Self> {
        let net = network(2).await?;
        Ok(Self { spaces: net.create("board").await?, net })
    }

    fn tables<T>(&self, path: &str) -> [Table<T>; 2] {
        [0, 1].map(|device| self.spaces[device].table(path))
    }

    /// Syncs the devices, and parts them again.
    async fn meet(&self) -> Result<()> {
        self.net.heal_all();
        self.net.settle(&self.spaces).await?;
        self.net.cut_all();
        Ok(())
    }
}
