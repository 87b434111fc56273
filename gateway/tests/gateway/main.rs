//! The gateway in a Rust program, through its public API. cli/tests/tool/gateway tests each route.

use std::assert_matches;
use std::error::Error;
use std::net::SocketAddr;
use std::time::Duration;

use rejoin::Node;
use rejoin_gateway::{Gateway, Grant, Right, TokenError, Tokens};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

type Outcome = Result<(), Box<dyn Error>>;

/// Sends one request below `/v1/spaces`. Returns the status and the body.
async fn send(address: SocketAddr, token: &str, request: &str, body: &str) -> (u16, Value) {
    let (method, path) = request.split_once(' ').expect("two words");
    let text = format!(
        "{method} /v1/spaces{path} HTTP/1.1\r\nHost: hub\r\nConnection: close\r\nAuthorization: Bearer {token}\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let (mut stream, mut response) = (TcpStream::connect(address).await.expect("it listens"), String::new());
    stream.write_all(text.as_bytes()).await.expect("sent");
    stream.read_to_string(&mut response).await.expect("an answer");
    let (head, body) = response.split_once("\r\n\r\n").expect("a response");
    (head[9..12].parse().expect("a status"), serde_json::from_str(body).expect("JSON"))
}

/// The runtime has one thread, and a list is a read that may take long.
#[tokio::test]
async fn a_program_serves_its_node_and_revokes_a_token() -> Outcome {
    let folder = tempfile::tempdir()?;
    let node = Node::builder(folder.path()).offline(true).open().await?;
    let (board, _other) = (node.create("board").await?, node.create("other").await?);
    let (tokens, gateway) = (Tokens::of(&node), Gateway::on(TcpListener::bind("127.0.0.1:0").await?)?);
    let (address, serving) = (gateway.address(), tokio::spawn(gateway.serve(&node)));
    let writer = tokens.create(&Grant::new("writer", Right::Write).space(&board)).await?;
    let reader = tokens.create(&Grant::new("reader", Right::Read).all_spaces()).await?;
    let late =
        tokens.create(&Grant::new("late", Right::Read).all_spaces().expires_in(Duration::ZERO)).await?;

    let tasks = board.map::<String, String>("tasks");
    assert_eq!(send(address, &writer, "PUT /board/maps/tasks/t1", r#""Ship""#).await.0, 200);
    assert_eq!(tasks.get("t1")?.as_deref(), Some("Ship"));
    tasks.put("t1".into(), "Sail".into()).await?;
    let listed = json!({ "entries": [{ "key": "t1", "value": "Sail" }], "next": null });
    assert_eq!(send(address, &reader, "GET /board/maps/tasks", "").await, (200, listed));
    assert_eq!(send(address, &reader, "DELETE /board/maps/tasks/t1", "").await.0, 403);
    assert_eq!(send(address, &writer, "GET /other/status", "").await.0, 403);
    assert_eq!(send(address, &late, "GET /board/status", "").await.0, 401);

    assert_eq!([tokens.revoke("writer").await?, tokens.revoke("writer").await?], [true, false]);
    assert_eq!(send(address, &writer, "GET /board/status", "").await.0, 401);
    assert_eq!(tokens.list()?.into_iter().map(|grant| grant.name).collect::<Vec<_>>(), ["late", "reader"]);

    serving.abort();
    serving.await.expect_err("it ends only when it is dropped");
    Ok(node.close().await?)
}

#[tokio::test]
async fn a_wrong_grant_is_refused_and_not_stored() -> Outcome {
    let folder = tempfile::tempdir()?;
    let node = Node::builder(folder.path()).offline(true).open().await?;
    let (tokens, sound) = (Tokens::of(&node), Grant::new("cron", Right::Read));
    let mut stalled = sound.clone();
    stalled.rate = 0;
    for (grant, words) in [
        (Grant::new("../key", Right::Read), "letters"),
        (Grant::new("boss", Right::Admin), "all spaces"),
        (stalled, "requests"),
    ] {
        assert_matches!(tokens.create(&grant).await, Err(TokenError::Invalid(why)) if why.contains(words));
    }
    assert_eq!(tokens.list()?, []);
    tokens.create(&sound).await?;
    assert_matches!(tokens.create(&sound).await, Err(TokenError::NameTaken(_)));

    let in_memory = Node::memory_builder().offline(true).open().await?;
    assert_matches!(Tokens::of(&in_memory).create(&sound).await, Err(TokenError::Io(_)));
    Ok(node.close().await?)
}
