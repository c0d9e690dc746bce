//! The step in which the operator makes a slip. Its invariant: the command changes nothing, or the
//! undo that it prints brings back every secret and key.

mod commands;
mod keys;
mod secrets;
mod undo;

use std::iter;

use conformance::Random;

use self::{
    commands::{SLIPS, Scene, Slip},
    keys::EmergencyKeys,
    secrets::Secrets,
    undo::Repair,
};
use super::{
    Drill,
    backups::Backup,
    checks::probe,
    is_wanted,
    neighbor::Neighbor,
    node::RUNTIME,
    site::{EAST, SCHEDULE, Site},
    until,
};
use crate::cluster::store::{Store, StoreKind};

/// The cluster that gets the wrong command.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Victim {
    Primary,
    Secondary,
    /// The site `north`. It accepts commands that a cluster with replication rejects.
    Standalone,
}

impl Victim {
    const fn name(self) -> &'static str {
        match self {
            Self::Primary => "primary",
            Self::Secondary => "secondary",
            Self::Standalone => "north",
        }
    }
}

/// What the drill keeps from one slip to the next.
#[derive(Default)]
pub(super) struct Slips {
    deck: Vec<Slip>,
    /// The site on etcd, which its first slip creates.
    north: Option<Site>,
    etcd: Option<Store>,
}

impl Slips {
    /// Returns the next slip and its victim. All slips run before one of them is repeated.
    fn draw(&mut self, random: &mut Random) -> (Slip, Victim) {
        let victims = |slip: &Slip| -> Vec<Victim> {
            let all = slip.victims.iter().copied();
            all.filter(|victim| is_wanted("DRILL_VICTIMS", victim.name())).collect()
        };
        if self.deck.is_empty() {
            let wanted = SLIPS.iter().filter(|slip| is_wanted("DRILL_SLIPS", slip.name));
            self.deck.extend(wanted.filter(|slip| !victims(slip).is_empty()));
            assert!(!self.deck.is_empty(), "DRILL_SLIPS and DRILL_VICTIMS leave no slip");
        }

        let slip = self.deck.swap_remove(random.below(self.deck.len()));
        (slip, *random.choose(&victims(&slip)).unwrap())
    }
}

impl Drill {
    pub(super) fn slip(&mut self) {
        let (slip, victim) = self.slips.draw(&mut self.random);
        let mut random = Random::new(self.random.next_u64());
        if victim == Victim::Standalone && self.slips.north.is_none() {
            self.found_north();
        }
        let site = self.site(victim);
        println!("  {} on {}: {}, {}", slip.name, victim.name(), site.name, site.seal_kind());

        // A secondary has its own keys, but gets its secrets from the primary.
        let owner = if victim == Victim::Secondary { Victim::Primary } else { victim };
        let mut secrets = Secrets::create(self.site(owner), &self.database, &mut random);
        let mut emergency = EmergencyKeys::create(site);
        let backup = Backup::save(site, false);

        secrets.change(self.site(owner));
        emergency.replace(site);
        self.site_mut(victim).change_keys(&mut random);
        self.site_mut(victim).check_neighbor();

        // The undo discards what the clients would write after the slip.
        self.clients.pause();
        self.catch_up();
        let mut scene = Scene::new(self.site(victim), self.site(owner), backup.file(), random);
        let printed = secrets.write_during(self.site(owner), || (slip.make)(&mut scene));
        let repair = undo::follow(&printed, scene.site, &scene.tokens);
        println!("  undo: {repair:?}");
        let tokens = scene.into_tokens();

        until(|| self.site(owner).clients(&[]).iter().try_for_each(probe));
        if matches!(repair, Repair::Online | Repair::Offline) && victim != Victim::Standalone {
            self.reconnect_secondary(&tokens);
        }

        // Only the current key authorizes a rekey, and only the new one opens the next snapshot.
        emergency.check_and_delete(self.site(victim));
        self.site_mut(victim).rekey();
        self.site(victim).require_usable_snapshot().unwrap();
        self.site_mut(victim).check_neighbor();

        if victim == Victim::Secondary {
            self.check();
            self.switch();
        }
        secrets.check_and_delete(self.site(owner), &self.database);
        until(|| self.site(victim).require_duties());
    }

    /// Lets the secondary follow again, as the manual requires after any restore. If it has
    /// replicated the slip, it accepts only one of the other `tokens` until then.
    fn reconnect_secondary(&mut self, tokens: &[String]) {
        let site = self.site_mut(Victim::Secondary);
        let own = site.token.clone();
        let mut candidates = iter::once(&own).chain(tokens).cycle();
        until(|| {
            site.token.clone_from(candidates.next().unwrap());
            site.attempt(&["read", SCHEDULE])
        });

        self.update_primary(false);
        self.site_mut(Victim::Secondary).token = own;
    }

    fn found_north(&mut self) {
        let etcd = self.slips.etcd.insert(RUNTIME.block_on(Store::start(StoreKind::Etcd)));
        let url = format!("http://{}", etcd.address());

        // Unlike the neighbor of `east`, this one is older than the site above it.
        let neighbor = Neighbor::in_etcd(&url);
        let mut north = Site::north(&self.sites[EAST].logs, &mut self.random, &url);
        north.neighbor = Some(neighbor);
        north.run(&["secrets", "enable", "-path=probe", "kv"]);
        self.slips.north = Some(north);
    }

    fn site(&self, victim: Victim) -> &Site {
        match victim {
            Victim::Primary => &self.sites[self.primary],
            Victim::Secondary => &self.sites[self.secondary()],
            Victim::Standalone => self.slips.north.as_ref().unwrap(),
        }
    }

    fn site_mut(&mut self, victim: Victim) -> &mut Site {
        match victim {
            Victim::Primary => &mut self.sites[self.primary],
            Victim::Secondary => &mut self.sites[self.secondary()],
            Victim::Standalone => self.slips.north.as_mut().unwrap(),
        }
    }
}
