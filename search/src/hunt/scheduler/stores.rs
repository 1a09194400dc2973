//! The systems that a hunt runs: the user's store, its variants, and these with random settings.

use std::fmt;
use std::sync::Arc;

use rashomon_harness::internal::workload::name::WorkloadName;
use rashomon_harness::system::{System, Unsuitable};

use crate::hunt::search_space::{Finder, Space};
use crate::hunt::trial::Setup;

/// A store and its [variants](System::stress_variants).
#[derive(Clone)]
pub struct Stores {
    /// The user's store comes first.
    all: Vec<Arc<dyn System>>,
    finder: Finder,
}

impl fmt::Debug for Stores {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.all.iter().map(|store| store.name())).finish()
    }
}

impl Stores {
    /// Returns `store` with those of its variants that can have the planted `bug`. `finder` returns
    /// the system for a name with settings.
    ///
    /// # Errors
    /// Fails if `finder` rejects a variant.
    pub fn of(
        store: Arc<dyn System>,
        bug: Option<&str>,
        finder: Finder,
    ) -> Result<Self, Unsuitable> {
        let variants = store.hunt_options().stress_variants;
        let mut all = vec![store];
        for name in variants {
            let variant = finder(&name)?;
            all.extend(bug.is_none_or(|bug| variant.check_bug(bug).is_ok()).then_some(variant));
        }
        Ok(Stores { all, finder })
    }

    /// Returns the store with the user's settings.
    pub fn own(&self) -> &dyn System {
        &*self.all[0]
    }

    /// Returns the search space, at one cluster size if `nodes` is given. If the store has random
    /// settings, they replace the variants that keep its guarantees.
    ///
    /// # Errors
    /// Fails if the store does not support that size or has no usable workload.
    pub fn space(&self, nodes: Option<u16>) -> Result<Space, Unsuitable> {
        self.space_of_workloads(nodes, Vec::new())
    }

    /// Like [`space`](Self::space), but restricted to `workloads`, unless there are none.
    ///
    /// # Errors
    /// Also fails if the store does not support one of them.
    pub fn space_of_workloads(
        &self,
        nodes: Option<u16>,
        workloads: Vec<WorkloadName>,
    ) -> Result<Space, Unsuitable> {
        let claims = |store: &dyn System| {
            Vec::from_iter(
                store.nodes().0.map(|nodes| store.profile(nodes).ok().map(|it| it.guarantees)),
            )
        };
        let has_variations = !self.own().hunt_options().variations.is_empty();
        let is_distinct =
            |store: &&dyn System| !has_variations || claims(*store) != claims(self.own());
        let variants = self.all[1..].iter().map(|store| &**store).filter(is_distinct);
        let systems = Vec::from_iter([self.own()].into_iter().chain(variants));
        Ok(Space::of(&systems, nodes, workloads)?.with_variations(self.finder))
    }

    /// Returns the system for `setup`. That may come from a log, which must not be able to name
    /// another program.
    pub(super) fn system(&self, setup: &Setup) -> Result<Arc<dyn System>, Unsuitable> {
        let foreign = || Unsuitable(format!("this hunt does not test the store {}", setup.store));
        let base =
            self.all.iter().find(|it| it.name() == setup.fixed_store()).ok_or_else(foreign)?;
        let Some(varied) = &setup.varied else { return Ok(base.clone()) };
        let (offered, store) = (base.hunt_options().variations, varied.store());
        let is_offered = |name: &str| offered.iter().any(|it| it.name() == name);
        let is_plain = varied.settings.iter().all(|it| !it.contains(','));
        match is_plain && setup.varied_names().all(is_offered) {
            true => (self.finder)(&store),
            false => Err(foreign()),
        }
    }
}
