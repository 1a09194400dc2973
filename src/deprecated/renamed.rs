//! Former names of renamed items. Each module here is re-exported where its items used to be.

use crate::home::index::Index;

pub(crate) mod index {
    #[deprecated(note = "use `Changes`")]
    pub type News = crate::home::index::Changes;
}

pub(crate) mod zoo {
    use rashomon_simulator::verdict::Seed;

    #[deprecated(note = "use `Outcome`")]
    pub use crate::zoo::Outcome as Fate;

    #[deprecated(note = "use `SearchLimits`")]
    pub type Effort = crate::zoo::SearchLimits;

    #[deprecated(note = "use `is_visible_to_clients`")]
    pub fn is_seen(run: &Seed, guarantee: Option<&str>) -> bool {
        crate::zoo::is_visible_to_clients(run, guarantee)
    }
}

pub(crate) mod doctor {
    use rashomon_harness::system::System;

    use crate::doctor::Area;

    pub use crate::doctor::ProbeReport as Finding;

    #[deprecated(note = "use `is_relevant`")]
    pub fn concerns(system: &dyn System, area: Area) -> bool {
        crate::doctor::is_relevant(system, area)
    }
}

impl Index {
    #[deprecated(note = "use `Index::may_have_changed`")]
    pub fn is_stirred(&self) -> bool {
        self.may_have_changed()
    }
}
