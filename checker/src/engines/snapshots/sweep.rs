//! Finds a moment for each listing that reads several keys, so that every key has a valid order.
//!
//! The sweep passes the events in order. A *world* is one choice of moments so far. Within a world the keys
//! are independent, so it has a set of [configurations](super::configurations) for each, and their
//! combinations are never listed. Worlds split where a listing may come before an update or after it, and
//! merge again once the operations concerned have completed.

use std::rc::Rc;

use super::NoOrder;
use super::configurations::{self, Configurations, FollowedKey, Goal};
use crate::history::operation::{NEVER, OpId};
use crate::model::budget::{Budget, BudgetMeter, Resource};
use crate::model::objects::keyspace::split::KeyHistory;

/// The place of a listing among the events.
#[derive(Clone, Copy, Debug)]
pub(super) struct Moment {
    pub(super) listing: OpId,
    /// The position of the next event.
    pub(super) before: u32,
}

/// An operation on a followed key: the index of the key, and that of the operation among its calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct OnKey {
    key: u32,
    call: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Invocation(OnKey),
    Completion(OnKey),
    ListingInvocation(OpId),
    ListingCompletion(OpId),
}

/// Returns the moments in their order. The operations of `keys` have IDs below `count`.
pub(super) fn find_moments(
    keys: &[KeyHistory<'_>],
    count: usize,
    budget: &Budget,
) -> Result<Vec<Moment>, NoOrder> {
    let mut occurrences = vec![0_u32; count];
    for call in keys.iter().flat_map(|key| &key.calls) {
        occurrences[call.id.0 as usize] += 1;
    }
    // A listing that remains on only one key is an ordinary read of it.
    let is_joint = |id: OpId| occurrences[id.0 as usize] > 1;
    let histories: Vec<&KeyHistory<'_>> =
        keys.iter().filter(|key| key.calls.iter().any(|call| is_joint(call.id))).collect();
    let (mut events, mut reads) = (Vec::new(), vec![Vec::new(); count]);
    for (key, history) in (0..).zip(&histories) {
        for (index, call) in (0..).zip(&history.calls) {
            let own = OnKey { key, call: index };
            let pair = match is_joint(call.id) {
                true => [Event::ListingInvocation(call.id), Event::ListingCompletion(call.id)],
                false => [Event::Invocation(own), Event::Completion(own)],
            };
            let of_listing = &mut reads[call.id.0 as usize];
            if of_listing.is_empty() {
                events.push((call.call, pair[0]));
                events.extend((call.ret != NEVER).then_some((call.ret, pair[1])));
            }
            of_listing.extend(is_joint(call.id).then_some(own));
        }
    }
    events.sort_unstable();

    let mut sweep = Sweep::new(histories, &reads, budget);
    let is_listing = |(_, event): &(u32, Event)| matches!(event, Event::ListingCompletion(_));
    let end_of_listings = events.iter().rposition(is_listing).map_or(0, |last| last + 1);
    for (number, &(position, event)) in events.iter().enumerate() {
        // Later operations may still tell the worlds apart.
        if number >= end_of_listings && sweep.worlds.len() == 1 {
            break;
        }
        sweep.pass(position, event)?;
    }
    Ok(sweep.into_moments())
}

/// One choice of moments for the listings so far.
#[derive(Clone, Debug)]
struct World {
    /// The pending listings that have no moment yet.
    unplaced: Vec<OpId>,
    /// The keys whose configurations differ from the common ones.
    own: Vec<(u32, Configurations)>,
    /// The index of its latest moment in the trail.
    latest: Option<u32>,
}

struct Sweep<'a> {
    histories: Vec<&'a KeyHistory<'a>>,
    keys: Vec<FollowedKey>,
    /// The reads of each listing, by its ID.
    reads: &'a [Vec<OnKey>],
    /// For each key, the number of its operations that have yet to complete.
    remaining: Vec<usize>,
    /// The configurations of each key, in the worlds that have none of their own.
    common: Vec<Configurations>,
    worlds: Vec<World>,
    /// The moments of all worlds, each with the index of the previous one.
    trail: Vec<(Moment, Option<u32>)>,
    meter: BudgetMeter<'a>,
}

impl<'a> Sweep<'a> {
    fn new(
        histories: Vec<&'a KeyHistory<'a>>,
        reads: &'a [Vec<OnKey>],
        budget: &'a Budget,
    ) -> Self {
        let keys: Vec<FollowedKey> = histories.iter().map(|it| FollowedKey::new(it)).collect();
        let completions = |history: &&KeyHistory<'_>| {
            history.calls.iter().filter(|call| call.ret != NEVER).count()
        };
        Sweep {
            remaining: histories.iter().map(completions).collect(),
            common: keys.iter().map(FollowedKey::start).collect(),
            histories,
            keys,
            reads,
            worlds: vec![World { unplaced: Vec::new(), own: Vec::new(), latest: None }],
            trail: Vec::new(),
            meter: budget.meter(),
        }
    }

    fn pass(&mut self, position: u32, event: Event) -> Result<(), NoOrder> {
        let completed = match event {
            Event::Invocation(OnKey { key, call }) => {
                self.keys[key as usize].on_invocation(call);
                return Ok(());
            }
            Event::ListingInvocation(listing) => {
                self.worlds.iter_mut().for_each(|world| world.unplaced.push(listing));
                return Ok(());
            }
            Event::Completion(own) => {
                if self.may_spoil_a_listing(own) {
                    self.branch(position, None)?;
                }
                self.complete(own)?;
                self.histories[own.key as usize].calls[own.call as usize].id
            }
            Event::ListingCompletion(listing) => {
                self.branch(position, Some(listing))?;
                self.worlds.retain(|world| !world.unplaced.contains(&listing));
                self.reads_of(listing).iter().for_each(|read| self.count_completion(read.key));
                listing
            }
        };
        self.merge_worlds();
        if self.worlds.is_empty() { Err(NoOrder::Stuck(completed.0)) } else { Ok(()) }
    }

    fn reads_of(&self, listing: OpId) -> &'a [OnKey] {
        &self.reads[listing.0 as usize]
    }

    fn configurations<'w>(&'w self, world: &'w World, key: u32) -> &'w Configurations {
        let own = world.own.iter().find(|(other, _)| *other == key);
        own.map_or(&self.common[key as usize], |(_, configurations)| configurations)
    }

    fn has_value_after(&self, OnKey { key, call }: OnKey) -> Option<bool> {
        let history = self.histories[key as usize];
        history.key.has_value_after(&history.calls[call as usize].operation)
    }

    /// Returns whether a listing without a moment disagrees with the state after `operation`. Otherwise all
    /// listings can as well follow it.
    fn may_spoil_a_listing(&self, operation: OnKey) -> bool {
        let state = self.has_value_after(operation);
        let unplaced = self.worlds.iter().flat_map(|world| &world.unplaced);
        let mut reads = unplaced.flat_map(|listing| self.reads_of(*listing));
        reads.any(|read| read.key == operation.key && self.has_value_after(*read) != state)
    }

    /// Adds the worlds in which further listings take effect just before `position`. Once the listing that
    /// is `due` has, the others can wait.
    fn branch(&mut self, position: u32, due: Option<OpId>) -> Result<(), Resource> {
        let mut open = std::mem::take(&mut self.worlds);
        open.reverse();
        while let Some(mut world) = open.pop() {
            self.place_harmless_listings(&mut world, position)?;
            if self.worlds.iter().any(|known| self.covers(known, &world)) {
                continue;
            }
            if due.is_none_or(|due| world.unplaced.contains(&due)) {
                for &listing in &world.unplaced {
                    open.extend(self.with_listing(&world, Moment { listing, before: position })?);
                }
            }
            self.worlds.push(world);
        }
        Ok(())
    }

    /// Gives a moment to the listings that rule out no configuration of `world`. Waiting cannot be better.
    fn place_harmless_listings(&mut self, world: &mut World, before: u32) -> Result<(), Resource> {
        for index in (0..world.unplaced.len()).rev() {
            let listing = world.unplaced[index];
            if self.reads_of(listing).iter().all(|read| self.always_allows(world, *read)) {
                self.record(world, Moment { listing, before })?;
            }
        }
        Ok(())
    }

    fn always_allows(&self, world: &World, OnKey { key, call }: OnKey) -> bool {
        self.keys[key as usize].always_allows(self.configurations(world, key), call)
    }

    fn record(&mut self, world: &mut World, moment: Moment) -> Result<(), Resource> {
        self.meter.step()?;
        self.meter.reserve(size_of::<(Moment, Option<u32>)>())?;
        world.unplaced.retain(|listing| *listing != moment.listing);
        self.trail.push((moment, world.latest));
        world.latest = Some(self.trail.len() as u32 - 1);
        Ok(())
    }

    /// Returns `world` after a listing has taken effect at `moment`, if it can.
    fn with_listing(&mut self, world: &World, moment: Moment) -> Result<Option<World>, Resource> {
        let mut changed = Vec::new();
        for &read in self.reads_of(moment.listing) {
            if self.always_allows(world, read) {
                continue;
            }
            let before = Rc::clone(self.configurations(world, read.key));
            let key = &self.keys[read.key as usize];
            let after = key.advance(&before, Goal::Listing(read.call), &mut self.meter)?;
            if after.is_empty() {
                return Ok(None);
            }
            changed.push((read.key, after));
        }
        let mut world = world.clone();
        world.own.retain(|(key, _)| changed.iter().all(|(other, _)| other != key));
        world.own.extend(changed);
        self.record(&mut world, moment)?;
        Ok(Some(world))
    }

    /// Lets `operation` take effect in every world, and drops those in which it cannot.
    fn complete(&mut self, operation: OnKey) -> Result<(), Resource> {
        let (index, goal) = (operation.key as usize, Goal::Completion(operation.call));
        let key = &mut self.keys[index];
        let entries = self.worlds.iter_mut().flat_map(|world| &mut world.own);
        let own = entries.filter(|entry| entry.0 == operation.key).map(|entry| &mut entry.1);
        for configurations in own.chain([&mut self.common[index]]) {
            *configurations = key.advance(configurations, goal, &mut self.meter)?;
        }
        key.on_completion(operation.call);
        let mut worlds = std::mem::take(&mut self.worlds);
        worlds.retain(|world| !self.configurations(world, operation.key).is_empty());
        self.worlds = worlds;
        self.count_completion(operation.key);
        Ok(())
    }

    /// Counts a completion on `key`. After its last one, the key no longer tells worlds apart.
    fn count_completion(&mut self, key: u32) {
        self.remaining[key as usize] -= 1;
        if self.remaining[key as usize] == 0 {
            self.worlds.iter_mut().for_each(|world| world.own.retain(|entry| entry.0 != key));
        }
    }

    /// Returns whether the world `one` can do all that `other` can.
    fn covers(&self, one: &World, other: &World) -> bool {
        let covers_key = |&(key, _): &(u32, Configurations)| {
            configurations::covers(self.configurations(one, key), self.configurations(other, key))
        };
        one.unplaced.iter().all(|listing| other.unplaced.contains(listing))
            && one.own.iter().chain(&other.own).all(covers_key)
    }

    /// Drops the worlds that others cover, and makes common what the remaining ones agree on.
    fn merge_worlds(&mut self) {
        let mut kept: Vec<World> = Vec::new();
        for mut world in std::mem::take(&mut self.worlds) {
            world.own.retain(|(key, own)| *own != self.common[*key as usize]);
            if !kept.iter().any(|known| self.covers(known, &world)) {
                kept.retain(|known| !self.covers(&world, known));
                kept.push(world);
            }
        }
        let first = kept.first().map(|world| world.own.clone()).unwrap_or_default();
        for entry in first {
            if kept.iter().all(|world| world.own.contains(&entry)) {
                kept.iter_mut().for_each(|world| world.own.retain(|(key, _)| *key != entry.0));
                self.common[entry.0 as usize] = entry.1;
            }
        }
        self.worlds = kept;
    }

    /// Returns the moments of any remaining world.
    fn into_moments(self) -> Vec<Moment> {
        let entry = |index: u32| self.trail[index as usize];
        let entries = std::iter::successors(self.worlds[0].latest.map(entry), |it| it.1.map(entry));
        let mut moments: Vec<Moment> = entries.map(|(moment, _)| moment).collect();
        moments.reverse();
        moments
    }
}
