//! The faults of machines and of the network, which all scenarios share.

use std::time::Duration;

use conformance::Random;
use tokio::time::sleep;

use crate::{Machine, network::Network, note};

/// The most by which a clock runs fast or slow, in millionths. Leader leases allow for a tenth
/// between two clocks.
const DRIFT_MAX: i64 = 50_000;

/// The servers of a scenario, as far as the faults need them.
pub trait Servers {
    /// Ends the process of a machine at once, if it has one.
    fn kill(&self, machine: Machine);

    /// Starts the process of a machine, unless it has one.
    fn start(&self, machine: Machine);
}

/// The machines of a scenario, and the faults that they have now.
pub struct Faults {
    /// The source of all choices.
    pub random: Random,
    /// The machines that run servers.
    pub machines: Vec<Machine>,
    network: Network,
    healthy_delay: Duration,
    healthy_sync_time: Duration,
    without_power: Vec<Machine>,
}

/// Returns a time between two numbers of milliseconds. Short times are as likely as long ones: each
/// doubling has the same chance.
pub fn millis(random: &mut Random, min: u32, max: u32) -> Duration {
    let share = f64::from(u32::try_from(random.below(1001)).unwrap()) / 1000.0;
    Duration::from_millis(min.into()).mul_f64((f64::from(max) / f64::from(min)).powf(share))
}

/// Returns one of some items.
pub fn one_of<T: Copy>(random: &mut Random, items: &[T]) -> T {
    *random.choose(items).unwrap()
}

impl Faults {
    /// Creates healthy machines, with the network and the disks of a data center.
    pub fn new(mut random: Random, network: &Network, count: usize) -> Self {
        let mut faults = Self {
            machines: (1..=count).map(Machine).collect(),
            network: network.clone(),
            healthy_delay: millis(&mut random, 1, 10) / 10,
            healthy_sync_time: millis(&mut random, 1, 10),
            without_power: Vec::new(),
            random,
        };
        faults.end_slowness();
        note(format_args!(
            "{count} machines; a round trip takes {:.1?}, and a sync {:.1?}",
            4 * faults.healthy_delay,
            faults.healthy_sync_time
        ));
        faults
    }

    /// Gives each clock its own speed. This must precede the start of the servers.
    pub fn let_clocks_drift(&mut self) {
        for machine in &self.machines {
            let drift = one_of(&mut self.random, &[-DRIFT_MAX, 0, DRIFT_MAX]);
            machine.set_drift(drift);
            note(format_args!("the clock of {machine} drifts by {} %", drift / 10_000));
        }
    }

    /// Returns `favorite` in half of the cases, and otherwise any machine.
    pub fn victim(&mut self, favorite: Option<Machine>) -> Machine {
        let any = one_of(&mut self.random, &self.machines);
        favorite.filter(|_| self.random.percent(50)).unwrap_or(any)
    }

    /// Causes a fault of the network, of a disk or of a process.
    pub fn cause_any(&mut self, servers: &impl Servers, victim: Machine) {
        match self.random.below(20) {
            0..3 => self.isolate(victim),
            3..5 => self.cut_one_way(victim),
            5..7 => self.split(victim),
            7..9 => self.slow_network(victim),
            9..10 => self.reset_connections(victim),
            10..12 => self.slow_disk(victim),
            12..14 => self.pause(victim),
            14..16 => self.crash(servers, victim),
            16..19 => self.cut_power(servers, victim),
            _ => self.machines.clone().into_iter().for_each(|it| self.cut_power(servers, it)),
        }
    }

    /// Cuts a machine off from all other machines, except the clients.
    pub fn isolate(&self, victim: Machine) {
        note(format_args!("FAULT: {victim} is isolated"));
        self.unplug(victim);
    }

    /// Stops the process of a machine, like SIGSTOP.
    pub fn pause(&self, victim: Machine) {
        note(format_args!("FAULT: {victim} is paused"));
        victim.set_paused(true);
    }

    /// Kills the process of a machine. Its connections close, and its unsynced writes stay.
    pub fn crash(&self, servers: &impl Servers, victim: Machine) {
        note(format_args!("FAULT: {victim} crashes"));
        servers.kill(victim);
        self.network.close(victim);
    }

    /// Switches a machine off. Its connections fall silent.
    pub fn cut_power(&mut self, servers: &impl Servers, victim: Machine) {
        note(format_args!("FAULT: {victim} loses power"));
        servers.kill(victim);
        victim.cut_power();
        self.unplug(victim);
        self.network.close(victim);
        self.without_power.push(victim);
    }

    /// Switches a machine off in the middle of a sync, which a cut at a random time rarely meets. Or
    /// kills its process there, and switches it off soon after the restart.
    pub async fn interrupt_sync(&mut self, servers: &impl Servers, victim: Machine) {
        let number = 1 + self.random.below(6);
        note(format_args!("FAULT: sync number {number} on {victim} hangs"));
        victim.hang_sync(number);
        sleep(millis(&mut self.random, 800, 2500)).await;

        if self.random.percent(40) {
            self.crash(servers, victim);
            self.revive(servers, victim);
            sleep(millis(&mut self.random, 10, 300)).await;
        }
        self.cut_power(servers, victim);
        self.revive(servers, victim);
    }

    /// Continues or restarts the process of a machine.
    pub fn revive(&mut self, servers: &impl Servers, machine: Machine) {
        if self.without_power.contains(&machine) {
            self.without_power.retain(|it| *it != machine);
            self.network.reset(machine);
            self.heal_network(|from, to| from == machine || to == machine);
        }
        machine.set_paused(false);
        servers.start(machine);
    }

    /// Ends one kind of fault, or those of one machine.
    pub fn end_some(&mut self, servers: &impl Servers) {
        match self.random.below(4) {
            0 => {
                note("the partitions end");
                self.heal_network(|_, _| true);
            }
            1 => {
                note("the network and the disks are fast again");
                self.end_slowness();
            }
            _ => {
                note("all processes run");
                self.machines.clone().into_iter().for_each(|it| self.revive(servers, it));
            }
        }
    }

    /// Ends all faults, except that one machine stays down, paused or cut off, if it is.
    pub fn end_all_but(&mut self, servers: &impl Servers, victim: Machine) {
        note(format_args!("all faults end, except those of {victim}"));
        self.end_slowness();

        let others: Vec<_> = self.machines.iter().copied().filter(|it| *it != victim).collect();
        others.into_iter().for_each(|it| self.revive(servers, it));
        self.heal_network(|from, to| from != victim && to != victim);
    }

    /// Ends all faults.
    pub fn end_all(&mut self, servers: &impl Servers) {
        note("all faults end");
        self.end_slowness();
        self.machines.clone().into_iter().for_each(|it| self.revive(servers, it));
        self.heal_network(|_, _| true);
    }

    fn unplug(&self, victim: Machine) {
        for other in self.everyone() {
            self.network.cut(victim, other);
            self.network.cut(other, victim);
        }
    }

    /// Returns the machines of the servers, and that of the shared services.
    fn everyone(&self) -> impl Iterator<Item = Machine> {
        self.machines.iter().copied().chain([Machine::TEST])
    }

    fn cut_one_way(&mut self, victim: Machine) {
        let is_mute = self.random.percent(50);
        let mut others: Vec<_> = self.everyone().filter(|it| *it != victim).collect();
        others.retain(|_| self.random.percent(70));

        for other in others {
            let (from, to) = if is_mute { (victim, other) } else { (other, victim) };
            note(format_args!("FAULT: packets from {from} to {to} are lost"));
            self.network.cut(from, to);
        }
    }

    /// Cuts two groups off from each other. Machines in neither group reach both.
    fn split(&mut self, victim: Machine) {
        let mut others: Vec<_> = self.machines.iter().copied().filter(|it| *it != victim).collect();
        let opponent = others.remove(self.random.below(others.len()));

        let mut groups = [vec![victim], vec![opponent], Vec::new()];
        for machine in others {
            groups[one_of(&mut self.random, &[0, 0, 1, 1, 2])].push(machine);
        }

        let [left, right, _] = groups;
        note(format_args!("FAULT: {left:?} and {right:?} cannot reach each other"));
        for one in left {
            for other in &right {
                self.network.cut(one, *other);
                self.network.cut(*other, one);
            }
        }
    }

    fn slow_network(&mut self, victim: Machine) {
        let round_trip = millis(&mut self.random, 50, 2000);
        if self.random.percent(50) {
            note(format_args!("FAULT: a round trip to {victim} takes {round_trip:.0?}"));
            self.network.set_delay(victim, round_trip / 2);
        } else {
            note(format_args!("FAULT: each round trip takes {round_trip:.0?}"));
            self.everyone().for_each(|it| self.network.set_delay(it, round_trip / 4));
        }
    }

    fn reset_connections(&self, victim: Machine) {
        note(format_args!("FAULT: the connections of {victim} break"));
        self.network.reset(victim);
    }

    fn slow_disk(&mut self, victim: Machine) {
        let time = millis(&mut self.random, 30, 2000);
        note(format_args!("FAULT: a sync on {victim} takes {time:.0?}"));
        victim.set_sync_time(time);
    }

    fn heal_network(&self, is_healed: impl Fn(Machine, Machine) -> bool) {
        let has_power = |machine| !self.without_power.contains(&machine);
        self.network.heal(|from, to| has_power(from) && has_power(to) && is_healed(from, to));
    }

    fn end_slowness(&mut self) {
        for machine in self.everyone() {
            self.network.set_delay(machine, self.healthy_delay);
            machine.set_sync_time(self.healthy_sync_time);
        }
    }
}
