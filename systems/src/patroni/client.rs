//! Clients of PostgreSQL under Patroni: each asks the Patroni of its node who takes writes, and stays with that
//! server until the connection breaks.

use std::time::{Duration, Instant};

use rashomon_harness::operation::Operation;
use rashomon_harness::pursuit::Attempt;
use rashomon_harness::system::{BoxFuture, SystemError};
use rashomon_nemesis::Node;
use serde_json::Value as Json;

use super::{REST, Servers};
use crate::api::{Api, Connection, Place, Places, Said};
use crate::postgres::{self, session, session::Session};
use crate::sql::{Link, Session as _};

/// How long a Patroni may take to answer.
const ASK_LIMIT: Duration = Duration::from_secs(2);
/// How long it may take until all servers are there: the first is made, and then copied.
const START_LIMIT: Duration = Duration::from_secs(300);

pub(super) fn http() -> Result<reqwest::Client, SystemError> {
    let http = reqwest::Client::builder().no_proxy().timeout(ASK_LIMIT).build();
    http.map_err(|error| SystemError::Other {
        what: "cannot build an HTTP client".into(),
        source: Box::new(error),
    })
}

/// Waits until every server runs and, if transactions are to be copied, one copies them. Makes the table then.
pub(super) async fn set_up(servers: Servers, places: Places) -> Result<(), SystemError> {
    let began = Instant::now();
    loop {
        if let Some(leader) = servers.ready(&places).await
            && let Ok(mut session) = Session::open(leader.address, postgres::SERIALIZABLE).await
            && session.command(&session::schema(&servers.patroni.choice)).await.is_ok()
        {
            return Ok(());
        }
        if began.elapsed() > START_LIMIT {
            let what = "start a primary and its replicas";
            return Err(SystemError::TooLate {
                what: what.into(),
                seconds: START_LIMIT.as_secs_f64(),
            });
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

impl Servers {
    async fn get(&self, place: Place, path: &str) -> reqwest::Result<Json> {
        let url = format!("http://{}:{REST}/{path}", place.address.ip());
        self.http.get(url).send().await?.error_for_status()?.json().await
    }

    /// What a node's Patroni says of all of them.
    async fn members(&self, place: Place) -> Option<Vec<Json>> {
        self.get(place, "cluster").await.ok()?["members"].as_array().cloned()
    }

    /// The server that takes writes, once all are there.
    async fn ready(&self, places: &Places) -> Option<Place> {
        let members = self.members(places[0]).await?;
        let runs = |member: &Json| ["running", "streaming"].iter().any(|it| member["state"] == *it);
        let copies = |member: &Json| member["role"] == "sync_standby";
        let is_ready = members.iter().filter(|member| runs(member)).count() == places.len()
            && (!self.patroni.is_synchronous || members.iter().any(copies));
        leader(&members, places).filter(|_| is_ready)
    }
}

fn leader(members: &[Json], places: &Places) -> Option<Place> {
    let leader = members.iter().find(|member| member["role"] == "leader")?;
    places.iter().copied().find(|place| leader["name"] == place.node.to_string())
}

impl Api for Servers {
    fn ask(&self, place: Place) -> BoxFuture<'_, Option<Said>> {
        Box::pin(async move {
            let said = self.get(place, "patroni").await.ok()?;
            let place = &said["xlog"];
            Some(Said {
                // The word that Patroni has for it depends on its version.
                leads: ["master", "primary"].iter().any(|role| said["role"] == *role),
                term: said["timeline"].as_u64()?,
                index: place["location"].as_u64().or(place["replayed_location"].as_u64())?,
            })
        })
    }

    fn admin<'a>(
        &'a self,
        action: &'a str,
        at: Place,
        _: &'a Places,
    ) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(session::administer(action, at.address))
    }

    fn connect(&self, _home: Place, places: &Places) -> Result<Box<dyn Connection>, SystemError> {
        let link = Link::new(self.patroni.level, &self.patroni.choice);
        Ok(Box::new(Client { servers: self.clone(), places: places.clone(), link, at: None }))
    }
}

/// A client with its connection.
struct Client {
    servers: Servers,
    places: Places,
    link: Link<Session>,
    /// The server that it is connected to.
    at: Option<Place>,
}

impl Connection for Client {
    fn send<'a>(
        &'a mut self,
        place: Place,
        operation: &'a Operation,
        within: Duration,
    ) -> BoxFuture<'a, Attempt> {
        Box::pin(async move {
            let began = Instant::now();
            if !self.link.is_open() {
                let members = tokio::time::timeout(within, self.servers.members(place)).await;
                let members = members.ok().flatten().unwrap_or_default();
                self.at = leader(&members, &self.places);
            }
            let Some(server) = self.at else {
                return Attempt::Elsewhere { leader: None, why: "no leader is known".into() };
            };
            let left = within.saturating_sub(began.elapsed());
            self.link.perform(server.address, operation, left).await
        })
    }

    fn answered(&self) -> Option<Node> {
        self.at.map(|place| place.node)
    }
}
