//! The table of routes. A test compares it with the OpenAPI document.

use hyper::Method;
use hyper::header::ALLOW;

use crate::grant::Right::{self, Admin, Read, Write};
use crate::parameters::decoded;
use crate::problem::{Kind, Problem};

/// The OpenAPI document.
pub(crate) const OPENAPI: &str = include_str!("openapi.json");

/// What a route does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Alive,
    Ready,
    Describe,
    ListSpaces,
    AddSpace,
    ReadClaim,
    Claim,
    Release,
    In(OfSpace),
}

/// What a route does in one space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OfSpace {
    Get,
    Put,
    Delete,
    List,
    GetRecord,
    Insert,
    Patch,
    Remove,
    Select,
    Fenced,
    Count,
    Add,
    Batch,
    Query,
    Feed,
    Status,
}

pub(crate) struct Route {
    method: &'static str,
    pub(crate) pattern: &'static str,
    /// `None` if it needs no token.
    pub(crate) needs: Option<Right>,
    pub(crate) action: Action,
    /// The names that its query string may have, in groups.
    pub(crate) parameters: &'static [&'static [&'static str]],
}

const READING: &[&str] = &["after", "read_from", "within"];
const WRITING: &[&str] = &["after", "confirm", "within"];
const PAGING: &[&str] = &["limit", "page"];
const QUERY: &[&str] = &["by", "equal", "from", "to", "starting", "back"];

#[rustfmt::skip]
const ROUTES: &[Route] = {
    use Action::{AddSpace, Alive, Claim, Describe, In, ListSpaces, ReadClaim, Ready, Release};
    use OfSpace::{Add, Batch, Count, Delete, Feed, Fenced, Get, GetRecord, Insert, List, Patch, Put, Query, Remove, Select, Status};
    &[
        route("GET",    "/v1/spaces/{space}/maps/{path}/{key}",   Some(Read),  In(Get),       &[READING]),
        route("PUT",    "/v1/spaces/{space}/maps/{path}/{key}",   Some(Write), In(Put),       &[WRITING, &["ttl", "force"]]),
        route("DELETE", "/v1/spaces/{space}/maps/{path}/{key}",   Some(Write), In(Delete),    &[WRITING]),
        route("GET",    "/v1/spaces/{space}/maps/{path}",         Some(Read),  In(List),      &[READING, PAGING, &["starting"]]),
        route("GET",    "/v1/spaces/{space}/tables/{path}/{key}", Some(Read),  In(GetRecord), &[READING]),
        route("PUT",    "/v1/spaces/{space}/tables/{path}/{key}", Some(Write), In(Insert),    &[WRITING, &["force", "replace"]]),
        route("PATCH",  "/v1/spaces/{space}/tables/{path}/{key}", Some(Write), In(Patch),     &[WRITING, &["force"]]),
        route("DELETE", "/v1/spaces/{space}/tables/{path}/{key}", Some(Write), In(Remove),    &[WRITING]),
        route("GET",    "/v1/spaces/{space}/tables/{path}",       Some(Read),  In(Select),    &[READING, PAGING, &["where", "sort"]]),
        route("GET",    "/v1/spaces/{space}/fenced/{path}",       Some(Read),  In(Fenced),    &[READING]),
        route("GET",    "/v1/spaces/{space}/counters/{path}",     Some(Read),  In(Count),     &[READING]),
        route("POST",   "/v1/spaces/{space}/counters/{path}",     Some(Write), In(Add),       &[WRITING]),
        route("POST",   "/v1/spaces/{space}/batch",               Some(Write), In(Batch),     &[WRITING, &["force"]]),
        route("GET",    "/v1/spaces/{space}/query/{path}",        Some(Read),  In(Query),     &[READING, PAGING, QUERY]),
        route("GET",    "/v1/spaces/{space}/feed",                Some(Read),  In(Feed),      &[READING, &["since", "under"]]),
        route("GET",    "/v1/spaces/{space}/status",              Some(Read),  In(Status),    &[READING]),
        route("GET",    "/v1/spaces",                             Some(Read),  ListSpaces,    &[PAGING]),
        route("POST",   "/v1/spaces",                             Some(Admin), AddSpace,      &[]),
        route("GET",    "/v1/claims/{key}",                       Some(Read),  ReadClaim,     &[]),
        route("PUT",    "/v1/claims/{key}",                       Some(Write), Claim,         &[]),
        route("DELETE", "/v1/claims/{key}",                       Some(Write), Release,       &[&["holder"]]),
        route("GET",    "/v1/openapi.json",                       None,        Describe,      &[]),
        route("GET",    "/healthz",                               None,        Alive,         &[]),
        route("GET",    "/readyz",                                None,        Ready,         &[]),
    ]
};

const fn route(
    method: &'static str,
    pattern: &'static str,
    needs: Option<Right>,
    action: Action,
    parameters: &'static [&'static [&'static str]],
) -> Route {
    Route { method, pattern, needs, action, parameters }
}

/// The decoded parts of a URL's path. Those that the route lacks are empty.
#[derive(Debug, Default)]
pub(crate) struct Names {
    pub(crate) space: String,
    pub(crate) path: String,
    pub(crate) key: String,
}

impl Route {
    pub(crate) fn find(method: &Method, path: &str) -> Result<&'static Self, Problem> {
        let fitting = || ROUTES.iter().filter(|route| route.fits(path));
        fitting().find(|route| route.methods().any(|own| own == method)).ok_or_else(|| {
            match fitting().flat_map(Self::methods).collect::<Vec<_>>().join(", ") {
                none if none.is_empty() => {
                    let words = "/v1/openapi.json lists the routes; write a slash in a path or key as %2F";
                    Problem::new(Kind::NoSuchRoute, words)
                }
                methods => {
                    Problem::new(Kind::WrongMethod, format!("use {methods}")).with_header(ALLOW, methods)
                }
            }
        })
    }

    /// Monitors often check the public routes with HEAD.
    fn methods(&self) -> impl Iterator<Item = &'static str> {
        std::iter::once(self.method).chain(self.needs.is_none().then_some("HEAD"))
    }

    fn fits(&self, path: &str) -> bool {
        let mut parts = path.split('/');
        let fits = |wanted: &str, part: &str| {
            if wanted.starts_with('{') { !part.is_empty() } else { wanted == part }
        };
        self.pattern.split('/').all(|wanted| parts.next().is_some_and(|part| fits(wanted, part)))
            && parts.next().is_none()
    }

    pub(crate) fn names(&self, path: &str) -> Result<Names, Problem> {
        let mut names = Names::default();
        for (wanted, part) in self.pattern.split('/').zip(path.split('/')) {
            match wanted {
                "{space}" => names.space = decoded(part)?,
                "{path}" => names.path = decoded(part)?,
                "{key}" => names.key = decoded(part)?,
                _ => {}
            }
        }
        Ok(names)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use serde_json::Value;

    use super::*;

    #[test]
    fn the_openapi_document_has_the_routes_and_parameters_of_the_table() {
        let document: Value = serde_json::from_str(OPENAPI).expect("JSON");
        let resolved = |item: &'_ Value| match item["$ref"].as_str() {
            Some(reference) => document.pointer(&reference[1..]).expect("it is defined").clone(),
            None => item.clone(),
        };
        let mut described = BTreeMap::new();
        for (pattern, methods) in document["paths"].as_object().expect("paths") {
            for (method, operation) in
                methods.as_object().expect("methods").iter().filter(|(_, it)| it.is_object())
            {
                let parameters = operation["parameters"].as_array().into_iter().flatten().map(resolved);
                let in_query = parameters.filter(|parameter| parameter["in"] == "query");
                let names: BTreeSet<String> =
                    in_query.map(|it| it["name"].as_str().expect("a name").into()).collect();
                described.insert(
                    (pattern.clone(), method.to_uppercase()),
                    (operation["security"].is_null(), names),
                );
            }
        }
        let served = ROUTES.iter().map(|route| {
            let names = route.parameters.concat().into_iter().map(str::to_owned).collect();
            ((route.pattern.to_owned(), route.method.to_owned()), (route.needs.is_some(), names))
        });
        assert_eq!(described, served.collect());
    }
}
