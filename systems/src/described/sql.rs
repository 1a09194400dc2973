//! Clients of any database that speaks the protocol of PostgreSQL or MySQL, by the URL in a store file.

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_harness::operation::Operation;
use rashomon_harness::pursuit::Attempt;
use rashomon_harness::system::BoxFuture;
use rashomon_nemesis::Node;

use super::file::File;
use super::template::{OfMember, Template, of_member};
use crate::api::{Connection, Place};
use crate::program::Choice;
use crate::sql::{Link, Session, url_settings};
use crate::{galera, postgres};

fn is_mysql(url: &str) -> bool {
    url.starts_with("mysql:")
}

fn url_of(url: &Template<OfMember>, place: Place) -> String {
    url.fill(|name| of_member(&place, name))
}

/// Runs `statement` at a node, and returns the first value that it finds.
pub(super) async fn query(
    url: &Template<OfMember>,
    place: Place,
    statement: &str,
) -> Result<String, String> {
    match url_of(url, place) {
        url if is_mysql(&url) => galera::session::query(&url, statement).await,
        url => postgres::session::query(&url, statement).await,
    }
}

/// Returns the statements that create the table of the workloads. They can be repeated.
pub(super) fn schema(url: &Template<OfMember>) -> String {
    if is_mysql(&url.text()) {
        galera::session::url_schema()
    } else {
        postgres::session::url_schema()
    }
}

/// Returns the connection of one client.
pub(super) fn connect(file: &File, url: &Template<OfMember>) -> Box<dyn Connection> {
    let (url, level) = (url.clone(), file.isolation.unwrap_or_default().sql());
    match is_mysql(&url.text()) {
        true => Box::new(Client::<galera::session::Session> { url, level, links: BTreeMap::new() }),
        false => {
            Box::new(Client::<postgres::session::Session> { url, level, links: BTreeMap::new() })
        }
    }
}

struct Client<S> {
    url: Template<OfMember>,
    level: &'static str,
    links: BTreeMap<Node, Link<S>>,
}

impl<S: Session> Connection for Client<S> {
    fn send<'a>(
        &'a mut self,
        place: Place,
        operation: &'a Operation,
        within: Duration,
    ) -> BoxFuture<'a, Attempt> {
        let settings = || url_settings(&url_of(&self.url, place), self.level);
        let link = self
            .links
            .entry(place.node)
            .or_insert_with(|| Link::new(settings(), &Choice::default()));
        Box::pin(link.perform(place.address, operation, within))
    }
}
