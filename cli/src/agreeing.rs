//! `serve --agree`: this hub's part in a group that agrees on claims.

use std::path::Path;

use rejoin::{Multiaddr, Node};
#[cfg(feature = "agree")]
use rejoin_agree::{AgreeError, Agreement, Settings};

use crate::failure::{Failure, talk};

/// The file of log, vote and claims in the data directory.
const FILE: &str = "agree.redb";

/// The hub's part, if it has one.
pub(crate) struct Agreeing(#[cfg(feature = "agree")] Option<Agreement>);

/// The other hubs still count on a hub that has been in a group.
fn note_absence(data: &Path) {
    if data.join(FILE).exists() {
        talk(&format!("this hub has the file {FILE}, but takes no part in its group: start it with --agree"));
    }
}

#[cfg(feature = "agree")]
impl Agreeing {
    /// `REJOIN_SNAPSHOT_ENTRIES` sets the entries between two snapshots.
    pub(crate) async fn start(data: &Path, node: &Node, hubs: &[Multiaddr]) -> Result<Self, Failure> {
        if hubs.is_empty() {
            note_absence(data);
            return Ok(Self(None));
        }
        let mut settings = Settings::new(hubs.to_vec());
        if let Some(entries) =
            std::env::var("REJOIN_SNAPSHOT_ENTRIES").ok().and_then(|text| text.parse().ok())
        {
            settings.snapshot_entries = entries;
        }
        match Agreement::start(node, data.join(FILE), settings).await {
            Ok(agreement) => Ok(Self(Some(agreement))),
            Err(AgreeError::Settings(why)) => Err(Failure::usage(format!("--agree: {why}"))),
            Err(error) => Err(Failure::other(error.to_string())),
        }
    }

    /// Reports a failure. It never returns, because the spaces sync without the group.
    pub(crate) async fn watch(&self) {
        if let Some(agreement) = &self.0 {
            talk(&format!("this hub has stopped taking part in its group: {}", agreement.failed().await));
        }
        std::future::pending().await
    }

    pub(crate) async fn stop(self) {
        if let Some(agreement) = self.0 {
            agreement.stop().await;
        }
    }
}

#[cfg(not(feature = "agree"))]
impl Agreeing {
    pub(crate) async fn start(data: &Path, _: &Node, hubs: &[Multiaddr]) -> Result<Self, Failure> {
        if !hubs.is_empty() {
            return Err(Failure::usage(
                "--agree needs a build of rejoin with the cargo feature `agree`".into(),
            ));
        }
        note_absence(data);
        Ok(Self())
    }

    pub(crate) async fn watch(&self) {
        std::future::pending().await
    }

    pub(crate) async fn stop(self) {}
}
