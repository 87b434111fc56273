//! A hub with a gateway, and an HTTP client that shows every byte.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;

use serde_json::Value;

use crate::support::{Home, PATIENCE, Serving};

/// A running node with the space `board`.
pub(super) struct Hub {
    pub(super) serving: Serving,
    pub(super) home: Home,
    /// A client that may write in `board`.
    pub(super) client: Client,
}

#[derive(Clone)]
pub(super) struct Client {
    pub(super) address: String,
    pub(super) token: String,
}

#[derive(Debug)]
pub(super) struct Response {
    pub(super) status: u16,
    pub(super) headers: BTreeMap<String, String>,
    pub(super) text: String,
}

/// A response whose body has not been read.
pub(super) struct Connection(BufReader<TcpStream>);

impl Hub {
    pub(super) fn open() -> Self {
        Self::on(Home::with_space("board"), &[])
    }

    pub(super) fn on(home: Home, options: &[&str]) -> Self {
        let token = home.line("access add writer --space board --may write --rate 1000000").fine();
        Self::start(home, token.trim(), options)
    }

    pub(super) fn start(home: Home, token: &str, options: &[&str]) -> Self {
        let serving = home.serve(&[&["--http", "127.0.0.1:0"], options].concat());
        let mut events = std::iter::from_fn(|| serde_json::from_str::<Value>(&serving.process.line()?).ok());
        let event = events.find(|event| event["event"] == "http").expect("it says where it listens");
        let address =
            event["addr"].as_str().and_then(|url| url.strip_prefix("http://")).expect("a URL").to_owned();
        Self { serving, home, client: Client { address, token: token.to_owned() } }
    }

    /// A client with a new token. `words` follow `access add`.
    pub(super) fn grant(&self, words: &str) -> Client {
        self.client.with(self.home.line(&format!("access add {words}")).fine().trim())
    }
}

impl Client {
    pub(super) fn with(&self, token: &str) -> Self {
        Self { address: self.address.clone(), token: token.to_owned() }
    }

    /// `line` is a method and a path. A path without a leading slash is within the space `board`.
    pub(super) fn head(&self, line: &str, headers: &[&str]) -> String {
        let (method, path) = line.split_once(' ').expect("two words");
        let space = if path.starts_with('/') { "" } else { "/v1/spaces/board/" };
        let headers: String = headers.iter().map(|header| format!("{header}\r\n")).collect();
        format!(
            "{method} {space}{path} HTTP/1.1\r\nHost: hub\r\nAuthorization: Bearer {}\r\n{headers}\r\n",
            self.token
        )
    }

    pub(super) fn raw(&self, bytes: &str) -> io::Result<Connection> {
        let mut stream = TcpStream::connect(&self.address)?;
        stream.set_read_timeout(Some(PATIENCE))?;
        stream.write_all(bytes.as_bytes())?;
        Ok(Connection(BufReader::new(stream)))
    }

    pub(super) fn attempt(&self, line: &str, headers: &[&str], body: &str) -> io::Result<Response> {
        let length = format!("Content-Length: {}", body.len());
        self.raw(&(self.head(line, &[headers, &[&length]].concat()) + body))?.response()
    }

    pub(super) fn send(&self, line: &str, body: &str) -> Response {
        self.attempt(line, &[], body).expect("a response")
    }

    pub(super) fn once(&self, key: &str, line: &str, body: &str) -> Response {
        self.attempt(line, &[&format!("Idempotency-Key: {key}")], body).expect("a response")
    }

    pub(super) fn get(&self, path: &str) -> Response {
        self.send(&format!("GET {path}"), "")
    }

    /// Opens an event stream, or returns the refusal.
    pub(super) fn events(&self, path: &str, headers: &[&str]) -> Result<Connection, Response> {
        let head = self.head(&format!("GET {path}"), &[headers, &["Accept: text/event-stream"]].concat());
        let mut connection = self.raw(&head).expect("it listens");
        match connection.head().expect("a response") {
            head if head.status == 200 => Ok(connection),
            head => Err(connection.body(head).expect("a body")),
        }
    }
}

impl Connection {
    fn line(&mut self) -> io::Result<String> {
        let mut line = String::new();
        self.0.read_line(&mut line)?;
        Ok(line.strip_suffix("\r\n").ok_or(io::ErrorKind::UnexpectedEof)?.to_owned())
    }

    pub(super) fn send(&mut self, bytes: &str) {
        self.0.get_mut().write_all(bytes.as_bytes()).expect("the gateway reads");
    }

    pub(super) fn head(&mut self) -> io::Result<Response> {
        let status = self.line()?[9..12].parse().expect("a status");
        let mut headers = BTreeMap::new();
        while let Some((name, value)) = self.line()?.split_once(": ") {
            headers.insert(name.to_lowercase(), value.to_owned());
        }
        Ok(Response { status, headers, text: String::new() })
    }

    fn text(&mut self, length: usize) -> io::Result<String> {
        let mut bytes = vec![0; length];
        self.0.read_exact(&mut bytes)?;
        Ok(String::from_utf8(bytes).expect("text"))
    }

    /// `None` at the end of the body.
    fn chunk(&mut self) -> io::Result<Option<String>> {
        let length = usize::from_str_radix(&self.line()?, 16).expect("a length");
        let chunk = self.text(length)?;
        self.line().map(|_| (length > 0).then_some(chunk))
    }

    fn body(&mut self, head: Response) -> io::Result<Response> {
        let text = match head.headers.get("content-length") {
            Some(length) => self.text(length.parse().expect("a length"))?,
            None => std::iter::from_fn(|| self.chunk().transpose()).collect::<io::Result<_>>()?,
        };
        Ok(Response { text, ..head })
    }

    pub(super) fn response(&mut self) -> io::Result<Response> {
        self.head().and_then(|head| self.body(head))
    }

    /// The id and the data of the next event; `None` at the end of the stream. The gateway sends one in each chunk.
    pub(super) fn event(&mut self) -> Option<(String, Value)> {
        let start = std::time::Instant::now();
        loop {
            let chunk = self.chunk().expect("an event or the end")?;
            let fields = chunk.strip_circumfix("id: ", "\n\n").expect("an event");
            if let Some((id, data)) = fields.split_once("\ndata: ") {
                return Some((id.to_owned(), serde_json::from_str(data).expect("JSON")));
            }
            assert!(start.elapsed() < PATIENCE, "only heartbeats arrive");
        }
    }

    /// Whether the gateway ends the connection without a further byte.
    pub(super) fn is_closed(&mut self) -> bool {
        self.0.read(&mut [0]).is_ok_and(|count| count == 0)
    }
}

impl Response {
    #[track_caller]
    pub(super) fn json(&self, status: u16) -> Value {
        assert_eq!(self.status, status, "{self:?}");
        serde_json::from_str(&self.text).expect("JSON")
    }

    #[track_caller]
    pub(super) fn ok(&self) -> Value {
        self.json(200)
    }

    /// Asserts problem details with this status and type, and these words in the detail.
    #[track_caller]
    pub(super) fn problem(&self, status: u16, kind: &str, words: &str) {
        let problem = self.json(status);
        assert_eq!(self.headers["content-type"], "application/problem+json");
        assert_eq!(
            (&problem["type"], &problem["status"]),
            (&format!("urn:rejoin:{kind}").into(), &status.into())
        );
        assert!(
            problem["detail"].as_str().is_some_and(|detail| detail.contains(words)),
            "no `{words}` in {problem}"
        );
    }

    pub(super) fn token(&self) -> &str {
        &self.headers["rejoin-token"]
    }
}
