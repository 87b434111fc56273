//! Routing in a fleet: a hub that does not hold a space passes the request to a hub that has it, once.
//!
//! That hub checks the bearer token again, so it need not trust this hub or the network between them.

use std::io;
use std::time::Duration;

use futures::stream::try_unfold;
use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::header::{CONNECTION, HOST, TRANSFER_ENCODING};
use hyper::{Method, Request, Response, StatusCode, client};
use hyper_util::rt::TokioIo;
use rejoin::core::SpaceId;
use rejoin::{Error, Node, Space};
use rejoin_fleet::{Fleet, Hub};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::call::Call;
use crate::problem::{Kind, Problem};
use crate::reply::{self, Reply};

/// Marks a request that a hub has forwarded.
const FORWARDED: &str = "rejoin-forwarded";
/// The headers of a request that the holder needs.
const PASSED: [&str; 4] = ["authorization", "accept", "idempotency-key", "last-event-id"];
/// How long a holder may take to accept a connection.
const CONNECT: Duration = Duration::from_secs(2);
/// How long a holder may be silent, beyond the waits that the request asks for. It exceeds the heartbeat of a stream.
const SILENCE: Duration = Duration::from_secs(40);

/// Where a request is answered.
pub(crate) enum Routed {
    Here(Space),
    Elsewhere(Reply),
}

/// Prefers a holder. A copy on another hub may be stale, and one that is still arriving would seem to lack rows.
pub(crate) async fn route(
    node: &Node,
    fleet: &Fleet,
    id: SpaceId,
    call: &mut Call,
) -> Result<Routed, Problem> {
    let here = node.space_by_id(&id);
    let is_whole = here.as_ref().is_ok_and(|space| fleet.has_data(space));
    if call.head.headers.contains_key(FORWARDED) {
        let misdirected = || Problem::new(Kind::Misdirected, "this hub does not have the data of the space");
        return here.ok().filter(|_| is_whole).map(Routed::Here).ok_or_else(misdirected);
    }
    let layout = fleet.layout().map_err(Problem::of_hub)?;
    let mut holders = layout.holders(&id);
    if is_whole && holders.iter().any(|hub| hub.peer == node.id()) {
        return Ok(Routed::Here(here?));
    }
    let is_connected = |hub: &Hub| node.network().is_some_and(|network| network.is_connected(&hub.peer));
    // A hub that is not connected is probably down, and would cost a timeout.
    holders.sort_by_key(|hub| !is_connected(hub));
    // After a change of the fleet, only a former holder may have the data.
    let others = layout.hubs().filter(|hub| !is_whole && !holders.contains(hub));
    let mut obstacles = Vec::new();
    for hub in holders.iter().chain(others).filter(|hub| hub.peer != node.id()) {
        if !is_connected(hub) && !holders.contains(hub) {
            obstacles.push(format!("{}: it is not connected", hub.name));
            continue;
        }
        match ask(hub, id, call).await? {
            Attempt::Answered(reply) => return Ok(Routed::Elsewhere(reply)),
            Attempt::Lacks => {}
            Attempt::NotSent(why) => obstacles.push(format!("{}: {why}", hub.name)),
        }
    }
    match here {
        Ok(space) if is_whole || obstacles.is_empty() => Ok(Routed::Here(space)),
        Err(error) if obstacles.is_empty() || !matches!(error, Error::NoSuchSpace(_)) => Err(error.into()),
        _ => {
            let words = format!(
                "no hub that may have the space can be asked, and nothing was written ({})",
                obstacles.join("; ")
            );
            Err(Problem::new(Kind::Unavailable, words))
        }
    }
}

enum Attempt {
    Answered(Reply),
    /// The hub does not have the data, and has done nothing.
    Lacks,
    NotSent(&'static str),
}

/// Fails if the hub may have done the request. Trying another could then do a write twice.
async fn ask(hub: &Hub, id: SpaceId, call: &mut Call) -> Result<Attempt, Problem> {
    if !call.client.grant.is_shared {
        return Ok(Attempt::NotSent(
            "it does not know this token, which is older than the fleet: add the token again",
        ));
    }
    let Some(address) = &hub.http else {
        return Ok(Attempt::NotSent("it has no HTTP address: see `rejoin fleet change --http`"));
    };
    let (request, patience) = (request(address, id, call).await?, call.within()? * 2 + SILENCE);
    let Ok(Ok(stream)) = timeout(CONNECT, TcpStream::connect(address)).await else {
        return Ok(Attempt::NotSent("it does not accept connections"));
    };
    let exchange = async {
        let _ = stream.set_nodelay(true);
        let (mut sender, connection) = client::conn::http1::handshake(TokioIo::new(stream)).await?;
        // It ends when the response is read or dropped.
        tokio::spawn(connection);
        sender.send_request(request).await
    };
    match timeout(patience, exchange).await {
        Ok(Ok(response)) if response.status() == StatusCode::MISDIRECTED_REQUEST => Ok(Attempt::Lacks),
        // A new token may not have reached it yet.
        Ok(Ok(response)) if response.status() == StatusCode::UNAUTHORIZED => {
            Ok(Attempt::NotSent("it does not accept this token"))
        }
        Ok(Ok(response)) => Ok(Attempt::Answered(relayed(response))),
        _ if call.head.method == Method::GET => Ok(Attempt::NotSent("it does not answer")),
        _ => {
            let words = format!(
                "the hub {} did not answer, and may have written: retry with the same idempotency key",
                hub.name
            );
            Err(Problem::new(Kind::Unavailable, words))
        }
    }
}

async fn request(address: &str, id: SpaceId, call: &mut Call) -> Result<Request<Full<Bytes>>, Problem> {
    let body = match call.head.method {
        Method::GET | Method::DELETE => Bytes::new(),
        _ => call.peek_body().await?.text.clone().into(),
    };
    let mut parts: Vec<&str> =
        call.head.uri.path_and_query().map_or("", |it| it.as_str()).splitn(5, '/').collect();
    // A token for some spaces carries their names. All other names are local to one hub.
    let id = id.to_string();
    if call.client.grant.spaces.is_none() {
        parts[3] = &id;
    }
    let mut request = Request::builder().method(&call.head.method).uri(parts.join("/"));
    for (name, value) in call.head.headers.iter().filter(|(name, _)| PASSED.contains(&name.as_str())) {
        request = request.header(name, value);
    }
    let request = request.header(HOST, address).header(FORWARDED, "1").header(CONNECTION, "close");
    request.body(Full::new(body)).map_err(Problem::of_hub)
}

fn relayed(response: Response<Incoming>) -> Reply {
    let (mut head, body) = response.into_parts();
    for name in [CONNECTION, TRANSFER_ENCODING] {
        head.headers.remove(name);
    }
    let pieces = try_unfold(body, |mut body| async move {
        let frame = timeout(SILENCE, body.frame()).await?.transpose().map_err(io::Error::other)?;
        Ok(frame.map(|frame| (frame.into_data().unwrap_or_default(), body)))
    });
    Response::from_parts(head, reply::body_of(pieces))
}
