//! The page `examples/playground`: built from the package as it is now, and served on this machine until somebody stops it.

use std::path::Path;

use crate::command::Line;
use crate::{cache, npm};

/// Where it is, if nobody says another place; 0 is any that is free.
pub(crate) const PORT: u16 = 8017;

/// Builds the package and the page, and serves it.
pub(crate) fn run(top: &Path, port: u16) -> Result<(), String> {
    npm::build(top)?;
    let (page, out) = (top.join("examples/playground"), cache::output(top).join("playground"));
    Line::parse("node build.mjs").path(&out).run(&page)?;
    Line::parse("node ../page/serve.mjs").path(&out).arguments(&[&port.to_string()]).become_it(&page)
}
