//! What is done after the start: every node is waited for, and the steps of the file are taken in order.

use std::time::{Duration, Instant};

#[cfg(target_os = "linux")]
use rashomon_harness::run::orders::{Reply, Task};
use rashomon_harness::system::{BoxFuture, SystemError};
#[cfg(target_os = "linux")]
use rashomon_nemesis::Node;
use tokio::net::TcpStream;

use super::file::{Step, Whom};
use super::store::Store;
use super::template::of_member;
use crate::api::{Place, Places, unknown_action};

/// How long a node may take to be ready, and a step to succeed. Generous: a loaded machine is no fault of the
/// store.
const LIMIT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(50);
/// How long a node may take to answer once.
pub(super) const ANSWER_LIMIT: Duration = Duration::from_millis(500);

/// Waits for all nodes, takes the steps of `setup` for those that serve clients, and creates the SQL table.
pub(super) async fn set_up(store: &Store, places: &Places) -> Result<(), SystemError> {
    wait_for(store, places).await?;
    let serving: Vec<Place> =
        places.iter().filter(|it| store.file.serves_clients(it.node)).copied().collect();
    take_all(store, &store.file.setup, &serving, places).await?;
    #[cfg(target_os = "linux")]
    if let Some(url) = &store.file.sql {
        let create = || async {
            let mut errors = Vec::new();
            for place in &serving {
                match store.query(*place, &super::sql::schema(url)?).await {
                    Ok(_) => return Ok(()),
                    Err(error) => errors.push(format!("{}: {error}", place.node)),
                }
            }
            Err(errors.join("; "))
        };
        until_done("the table rashomon.store cannot be created through `sql`", || {
            Box::pin(create())
        })
        .await?;
    }
    Ok(())
}

/// Waits for `nodes`, which were just started. If they complete their role, takes the steps of its `setup`.
#[cfg(target_os = "linux")]
pub(super) async fn finish_stage(
    store: &Store,
    nodes: &[Node],
    places: &Places,
) -> Result<(), SystemError> {
    let among = |is_in: &dyn Fn(Node) -> bool| -> Vec<Place> {
        places.iter().filter(|it| is_in(it.node)).copied().collect()
    };
    let started = among(&|node| nodes.contains(&node));
    let mut roles = store.file.numbered_roles();
    let completed = roles.find(|(_, numbers)| nodes.contains(&Node(*numbers.end())));
    let completed =
        completed.map(|(role, numbers)| (role, among(&|node| numbers.contains(&node.0))));
    wait_for(store, &started).await?;
    match completed {
        Some((role, members)) => take_all(store, &role.setup, &members, places).await,
        None => Ok(()),
    }
}

/// Takes each step of `after_restart` until it succeeds, however long that takes: a fault may be in its way.
#[cfg(target_os = "linux")]
pub(super) async fn after_restart(
    store: &Store,
    place: Place,
    places: &Places,
    progress: &crate::restarts::Progress,
) {
    while let Err(why) = ready(store, place).await {
        progress.set(why);
        tokio::time::sleep(POLL).await;
    }
    let first = places.iter().find(|it| {
        store.file.role_of(it.node).map(|it| &it.name)
            == store.file.role_of(place.node).map(|it| &it.name)
    });
    for step in store.file.settings_of(place.node).after_restart {
        let at = first.copied().filter(|_| step.at_first).unwrap_or(place);
        progress.set("a step is still running".into());
        while let Err(why) = take(store, step, (at, place), places).await {
            progress.set(why);
            tokio::time::sleep(ANSWER_LIMIT).await;
        }
    }
}

async fn wait_for(store: &Store, group: &[Place]) -> Result<(), SystemError> {
    for place in group {
        let what = format!("{} is not ready", place.node);
        until_done(&what, || Box::pin(ready(store, *place))).await?;
    }
    Ok(())
}

/// Takes each of `steps` for its nodes of `group`, until it succeeds.
async fn take_all(
    store: &Store,
    steps: &[Step],
    group: &[Place],
    places: &Places,
) -> Result<(), SystemError> {
    for step in steps {
        let chosen = match step.whom {
            Whom::First => &group[..1],
            Whom::Others => &group[1..],
            Whom::All => group,
        };
        for place in chosen {
            let what = format!("a step of `setup` fails for {}", place.node);
            let at = if step.at_first { group[0] } else { *place };
            until_done(&what, || Box::pin(take(store, step, (at, *place), places))).await?;
        }
    }
    Ok(())
}

async fn ready(store: &Store, place: Place) -> Result<(), String> {
    match store.file.settings_of(place.node).ready {
        _ if store.is_ready(place).await => Ok(()),
        Some(_) => Err("it does not answer `ready` with a status 2xx".into()),
        None => Err(format!("it accepts no connections at {}: see `port`", place.address)),
    }
}

/// Tries something until it succeeds, or says why it never did.
async fn until_done<'a>(
    what: &str,
    attempt: impl Fn() -> BoxFuture<'a, Result<(), String>> + Send + Sync,
) -> Result<(), SystemError> {
    let began = Instant::now();
    loop {
        match attempt().await {
            Ok(()) => return Ok(()),
            Err(why) if began.elapsed() > LIMIT => {
                return Err(SystemError::Missing(format!("{what} after {LIMIT:?}: {why}")));
            }
            Err(_) => tokio::time::sleep(POLL).await,
        }
    }
}

/// Changes the members or the leader, as the file says.
#[cfg(target_os = "linux")]
pub(super) async fn carry_out(store: &Store, order: crate::hosted::Order) -> Reply {
    let crate::hosted::Order { at, task, whom, mut members } = order;
    let steps = match task {
        Task::Add(_) => &store.file.members.add,
        Task::Remove(_) | Task::Retire(_) => {
            members = members.iter().filter(|place| place.node != whom.node).copied().collect();
            &store.file.members.remove
        }
        Task::Transfer(_) => &store.file.members.lead,
    };
    for step in steps {
        if take(store, step, (at, whom), &members).await.is_err() {
            return Reply::Unknown;
        }
    }
    Reply::Done
}

/// Takes the steps of an action of `[admin]` once, up to the first that fails.
pub(super) async fn administer(
    store: &Store,
    action: &str,
    place: Place,
    places: &Places,
) -> Result<String, String> {
    for step in store.file.admin.get(action).ok_or_else(|| unknown_action(action))? {
        let at = if step.at_first { places[0] } else { place };
        take(store, step, (at, place), places).await?;
    }
    Ok("done".into())
}

/// Takes a step for a node, with a request to another one or to the same.
async fn take(
    store: &Store,
    step: &Step,
    (at, place): (Place, Place),
    places: &Places,
) -> Result<(), String> {
    let fill = |template| store.fill(template, place, places);
    if let Some(command) = &step.run {
        return store.run(&fill(command), None, LIMIT).await.map(drop);
    }
    if let Some(statement) = &step.sql {
        let statement = fill(statement);
        let done = tokio::time::timeout(LIMIT, store.query(at, &statement)).await;
        return done.map_err(|_| format!("it did not end within {LIMIT:?}"))?.map(drop);
    }
    let name = |name: &str| of_member(&place, name);
    let Some(request) = &step.request else { return Ok(()) };
    let (line, body) = ((&request.method, fill(&request.target)), step.body.as_ref().map(fill));
    let answered = store.http.exchange(at, line, body, LIMIT).await;
    let (answer, _) = answered.map_err(|error| error.to_string())?;
    let is_done = match step.ok.as_slice() {
        [] => (200..300).contains(&answer.status),
        conditions => conditions.iter().any(|it| it.holds(&answer, &name)),
    };
    if is_done { Ok(()) } else { Err(format!("{} answers {}", at.node, answer.sketch())) }
}

impl Store {
    /// Whether a node answers the file's question for that, or at least accepts connections.
    pub(super) async fn is_ready(&self, place: Place) -> bool {
        let Some(ready) = self.file.settings_of(place.node).ready else {
            let connected = tokio::time::timeout(ANSWER_LIMIT, TcpStream::connect(place.address));
            return matches!(connected.await, Ok(Ok(_)));
        };
        let target = ready.target.fill(|name| of_member(&place, name));
        let answered = self.http.exchange(place, (&ready.method, target), None, ANSWER_LIMIT).await;
        answered.is_ok_and(|(answer, _)| (200..300).contains(&answer.status))
    }
}
