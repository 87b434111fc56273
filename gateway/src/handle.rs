//! The steps of a request: find its route, check its token and rights, find its space, and run it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use hyper::Request;
use hyper::body::{Bytes, Incoming};
use rejoin::{Node, Space};
use rejoin_fleet::Fleet;
use tokio::sync::Mutex;

use crate::call::{Call, long_read};
use crate::clients::Clients;
use crate::forward::{self, Routed};
use crate::problem::{Kind, Problem};
use crate::reply::{self, Reply};
use crate::routes::{Action, OPENAPI, OfSpace, Route};
use crate::{claims, feed, reads, spaces, tables, writes};

/// How long a check of readiness is reused. It needs no token, so it must stay cheap.
const READINESS: Duration = Duration::from_secs(1);
const PLAIN: &str = "text/plain; charset=utf-8";

pub(crate) struct Handler {
    node: Node,
    pub(crate) clients: Clients,
    readiness: Mutex<Option<(Instant, bool)>>,
}

impl Handler {
    pub(crate) fn new(node: Node, clients: Clients) -> Self {
        Self { node, clients, readiness: Mutex::default() }
    }

    pub(crate) async fn answer(&self, request: Request<Incoming>) -> Reply {
        // Only a client with a token may keep a connection.
        let route = match Route::find(request.method(), request.uri().path()) {
            Ok(route) if route.needs.is_some() => route,
            Ok(route) => return reply::closing(self.public(route.action).await),
            Err(problem) => return reply::closing(problem.into()),
        };
        let (method, start) = (request.method().clone(), Instant::now());
        let client = match self.clients.admit(request.headers()) {
            Ok(client) => client,
            Err(problem) if problem.kind == Kind::TooManyRequests => return problem.into(),
            Err(problem) => return reply::closing(problem.into()),
        };
        let run = async { self.run(route.action, Call::new(Arc::clone(&client), route, request)?).await };
        let reply = run.await.unwrap_or_else(Reply::from);
        let (status, millis) = (reply.status().as_u16(), start.elapsed().as_millis());
        tracing::debug!(access = client.grant.name, %method, route = route.pattern, status, millis, "an HTTP request");
        reply
    }

    async fn run(&self, action: Action, mut call: Call) -> Result<Reply, Problem> {
        match action {
            Action::ListSpaces => spaces::list(&self.node, call).await,
            Action::AddSpace => spaces::add(&self.node, call).await,
            Action::ReadClaim => claims::read(&self.node, call).await,
            Action::Claim => claims::claim(&self.node, call).await,
            Action::Release => claims::release(&self.node, call).await,
            Action::In(action) => {
                let fleet = Fleet::of(&self.node);
                let id = spaces::find(&self.node, fleet.as_ref(), &call.client.grant, &call.names.space)?;
                let space = match &fleet {
                    None => self.node.space_by_id(&id)?,
                    Some(fleet) => match forward::route(&self.node, fleet, id, &mut call).await? {
                        Routed::Here(space) => space,
                        Routed::Elsewhere(reply) => return Ok(reply),
                    },
                };
                call.catch_up(&space).await?;
                in_space(action, space, call).await
            }
            Action::Alive | Action::Ready | Action::Describe => Ok(self.public(action).await),
        }
    }

    async fn public(&self, action: Action) -> Reply {
        match action {
            Action::Describe => reply::whole(reply::JSON, Bytes::from_static(OPENAPI.as_bytes())),
            Action::Ready if self.is_ready().await => reply::whole(PLAIN, "ready\n".into()),
            Action::Ready => {
                Problem::new(Kind::Unavailable, "the hub is not ready: `rejoin doctor` says why").into()
            }
            _ => reply::whole(PLAIN, "ok\n".into()),
        }
    }

    async fn is_ready(&self) -> bool {
        let mut last = self.readiness.lock().await;
        match *last {
            Some((at, is_ready)) if at.elapsed() < READINESS => is_ready,
            _ => {
                let is_ready = long_read(|| self.node.obstacles().is_empty()).await;
                last.insert((Instant::now(), is_ready)).1
            }
        }
    }
}

async fn in_space(action: OfSpace, space: Space, call: Call) -> Result<Reply, Problem> {
    match action {
        OfSpace::Get => reads::get(&space, call).await,
        OfSpace::List => reads::list(&space, call).await,
        OfSpace::Query => reads::query(&space, call).await,
        OfSpace::Count => reads::count(&space, call).await,
        OfSpace::Put => writes::put(&space, call).await,
        OfSpace::Delete => writes::delete(&space, call).await,
        OfSpace::Add => writes::add(&space, call).await,
        OfSpace::Batch => writes::batch(&space, call).await,
        OfSpace::GetRecord => tables::get(&space, call).await,
        OfSpace::Insert | OfSpace::Patch => tables::write(&space, call, action == OfSpace::Patch).await,
        OfSpace::Remove => tables::delete(&space, call).await,
        OfSpace::Select => tables::select(&space, call).await,
        OfSpace::Fenced => reads::fenced(&space, call).await,
        OfSpace::Feed => feed::feed(space, call).await,
        OfSpace::Status => spaces::status(&space).await,
    }
}
