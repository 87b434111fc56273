//! Builds the page `examples/playground`, and serves it on this machine until Ctrl-C.

use std::path::Path;

use crate::command::Line;
use crate::{folders, npm};

/// The default port. Port 0 takes any free one.
pub(crate) const PORT: u16 = 8017;

/// Builds the package and the page, and serves it.
pub(crate) fn run(top: &Path, port: u16) -> Result<(), String> {
    npm::build(top)?;
    let (page, out) = (top.join("examples/playground"), folders::output(top).join("playground"));
    Line::parse("node build.mjs").path(&out).run(&page)?;
    Line::parse("node ../page/serve.mjs").path(&out).arguments(&[&port.to_string()]).become_it(&page)
}
