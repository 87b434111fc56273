//! Builds the page `examples/web`, a shared board. Serves it with a node until Ctrl-C.

use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;

use crate::command::Line;
use crate::{folders, npm, workspace};

/// The default port of the page. The node listens on the next one.
const PORT: u16 = 8018;

/// The options of the command.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Web {
    port: u16,
    /// Others in this network may open it too.
    host: bool,
    /// Where the node keeps its data; below `target` without it.
    data: Option<String>,
}

impl Web {
    pub(crate) fn parse(words: &[&str]) -> Result<Web, String> {
        let mut web = Web { port: PORT, host: false, data: None };
        let mut words = words.iter();
        while let Some(word) = words.next() {
            match (*word, words.as_slice().first()) {
                ("--host", _) => web.host = true,
                ("--port", Some(port)) => {
                    let usable = port.parse().ok().filter(|port| *port < u16::MAX);
                    web.port =
                        usable.ok_or(format!("`web --port` takes a number below 65535, not `{port}`"))?;
                    words.next();
                }
                ("--data", Some(folder)) => {
                    web.data = Some((*folder).to_owned());
                    words.next();
                }
                ("--port" | "--data", None) => return Err(format!("`web {word}` says nothing after it")),
                _ => return Err(format!("`web` takes --port N, --host and --data DIR, not `{word}`")),
            }
        }
        Ok(web)
    }

    pub(crate) fn run(&self, top: &Path) -> Result<(), String> {
        // Checked first, because the build takes minutes.
        self.free()?;
        npm::build(top)?;
        let rejoin = workspace::program(top, "rejoin")?.display().to_string();
        let page = folders::output(top).join("web").display().to_string();
        let port = self.port.to_string();
        let mut line = Line::parse("node examples/web/run.mjs").arguments(&[&rejoin, &page, "--port", &port]);
        if self.host {
            line = line.arguments(&["--host"]);
        }
        if let Some(folder) = &self.data {
            line = line.arguments(&["--data", folder]);
        }
        println!("==> {line}");
        line.become_it(top)
    }

    /// Checks that both ports are free. Port 0 takes any.
    fn free(&self) -> Result<(), String> {
        let host = if self.host { Ipv4Addr::UNSPECIFIED } else { Ipv4Addr::LOCALHOST };
        for port in [self.port, self.port + 1].into_iter().filter(|_| self.port > 0) {
            TcpListener::bind((host, port)).map_err(|error| {
                format!("port {port} cannot be had: {error}; another board may run there, so say another one with --port N")
            })?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_are_taken_in_any_order() {
        assert_eq!(Web::parse(&[]), Ok(Web { port: PORT, host: false, data: None }));
        let all = Web { port: 9000, host: true, data: Some("there".to_owned()) };
        assert_eq!(Web::parse(&["--data", "there", "--host", "--port", "9000"]), Ok(all));
    }

    #[test]
    fn a_taken_port_is_said_before_anything_is_built() {
        let taken = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let port = taken.local_addr().unwrap().port();
        let said = Web { port, host: false, data: None }.run(Path::new("nowhere")).unwrap_err();
        assert!(said.contains(&format!("port {port} cannot be had")), "{said}");
    }

    #[test]
    fn what_makes_no_sense_is_said() {
        for (words, problem) in [
            (&["--port"][..], "says nothing"),
            (&["--port", "x"], "not `x`"),
            (&["--port", "65535"], "below 65535"),
            (&["--hots"], "not `--hots`"),
        ] {
            assert!(Web::parse(words).is_err_and(|said| said.contains(problem)), "{words:?}");
        }
    }
}
