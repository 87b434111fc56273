//! The arguments of the HTTP gateway: its options of `serve`, and `access`.

use std::net::SocketAddr;
use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand, value_parser};
use rejoin_gateway::{Right, is_name};

use super::values::time;

#[derive(Debug, Args)]
pub(crate) struct Http {
    /// Serve the data over HTTP, to clients with a token from `access add`. Default address: 127.0.0.1:8080.
    #[arg(long, value_name = "ADDR", num_args = 0..=1, default_missing_value = "127.0.0.1:8080")]
    pub(crate) http: Option<SocketAddr>,
    /// The limit of HTTP connections. Default: 4096, or a quarter of the limit of open files.
    #[arg(long, value_name = "N", requires = "http", value_parser = value_parser!(u32).range(1..=1_000_000))]
    pub(crate) http_connections: Option<u32>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Access {
    /// Create a token, and print it. It is shown only once.
    Add(NewAccess),
    /// List the tokens, with their rights and limits.
    Ls,
    /// Remove a token. A running node refuses it at once, and ends its event streams.
    Rm {
        /// The name of the token.
        name: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct NewAccess {
    /// A name for the token, such as that of the program that uses it.
    #[arg(value_parser = name)]
    pub(crate) name: String,
    /// A space that it may use; repeatable. Write NAME=ID for a space on other hubs of the fleet.
    #[arg(long, value_name = "SPACE", required_unless_present_any = ["all_spaces", "claims"])]
    pub(crate) space: Vec<String>,
    /// Let it use every space, also later ones.
    #[arg(long, conflicts_with = "space")]
    pub(crate) all_spaces: bool,
    /// Let it use the claims whose keys start with this text; '' allows all.
    #[arg(long, value_name = "PREFIX")]
    pub(crate) claims: Option<String>,
    /// What it may do. An admin also creates and joins spaces, and needs --all-spaces.
    #[arg(long, value_name = "RIGHT", default_value = "read", value_parser = right())]
    pub(crate) may: Right,
    /// How long it is valid, such as 12h or 90d. Default: until it is removed.
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub(crate) expires: Option<Duration>,
    /// Its limit of requests in a second.
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = value_parser!(u32).range(1..=1_000_000))]
    pub(crate) rate: u32,
    /// Its limit of open event streams.
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = value_parser!(u32).range(0..=1_000_000))]
    pub(crate) streams: u32,
}

fn right() -> impl TypedValueParser<Value = Right> {
    PossibleValuesParser::new(["read", "write", "admin"]).try_map(|word| serde_json::from_value(word.into()))
}

fn name(text: &str) -> Result<String, String> {
    is_name(text)
        .then(|| text.to_owned())
        .ok_or_else(|| "use 1 to 64 letters, digits, dashes and underscores".into())
}
