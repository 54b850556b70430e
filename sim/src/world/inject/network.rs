//! Injection of network faults.
//!
//! A cut blocks links for a time, and an impairment degrades them. Most faults are armed: they get
//! an id under which the packets that they affect are counted.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::fault::{Effect, Fault, FaultError, Impairment, Links, Party};
use crate::net::impairment::ActiveImpairment;
use crate::net::nic::Throttle;
use crate::node::Process;
use crate::time::{Instant, Span};
use crate::world::datagrams::MessageFault;
use crate::world::inject::effect_if;
use crate::world::kernel::{Envelope, Kernel};

impl<P: Process> Kernel<P> {
    pub(super) fn inject_network(&mut self, fault: &Fault) -> Result<Effect, FaultError> {
        match fault {
            Fault::Cut { links, duration } => self.cut(links, *duration),
            Fault::Impair { links, impairment, duration } => {
                self.impair_links(links, impairment, *duration)
            }
            Fault::Heal { links } => self.heal_now(links),
            Fault::SlowNic { machine, speed, duration } => {
                self.check_machine(*machine)?;
                let (now, id, until) = (self.now, self.arm(1)?, self.end_time(*duration));
                let throttle = Throttle { until, speed: *speed, id };
                let is_slower = self.machine(*machine).nic.slow_down(now, throttle);
                Ok(Effect { armed: Some(id), ..effect_if(is_slower) })
            }
            Fault::Break { one, other, how } => {
                self.check_party(*one)?;
                self.check_party(*other)?;
                Ok(self.break_connections(*one, *other, *how))
            }
            Fault::Message { from, to, nth, action } => {
                self.check_machine(from.machine)?;
                self.check_machine(to.machine)?;
                let id = self.arm(*nth)?;
                let (from, to, skip, action) = (*from, *to, nth - 1, *action);
                self.message_faults.push(MessageFault { from, to, skip, action, id: Some(id) });
                Ok(Effect { armed: Some(id), ..Effect::default() })
            }
            other => unreachable!("{other:?} is no fault of the network"),
        }
    }

    fn check_party(&self, party: Party) -> Result<(), FaultError> {
        match party {
            Party::Machine(machine) => self.check_machine(machine),
            Party::Node(node) => self.check_node(node).map(|_| ()),
        }
    }

    fn check_links(&self, links: &Links) -> Result<(), FaultError> {
        links.named_machines().into_iter().try_for_each(|machine| self.check_machine(machine))
    }

    /// Returns the time `duration` from now, capped so that later additions cannot overflow.
    fn end_time(&self, duration: Span) -> Instant {
        Instant(self.now.0.saturating_add(duration.0).min(Instant::FAR.0 / 2))
    }

    fn impair_links(
        &mut self,
        links: &Links,
        impairment: &Impairment,
        duration: Span,
    ) -> Result<Effect, FaultError> {
        self.check_links(links)?;
        if !impairment.tail.is_valid() {
            return Err(FaultError::InvalidLatency);
        }
        let id = self.arm(1)?;
        let machines = self.machines.len() as u16;
        let links = match links {
            Links::Pairs(_) => Links::Pairs(links.pairs(machines)),
            other => other.clone(),
        };
        let has_links = !links.pairs(machines).is_empty();
        let until = self.end_time(duration);
        self.net.add_impairment(self.now, ActiveImpairment { links, spec: *impairment, until, id });
        let took_effect = has_links && !duration.is_zero() && !impairment.is_noop();
        Ok(Effect { armed: Some(id), ..effect_if(took_effect) })
    }

    /// Cuts links, and schedules their healing. Connection messages in flight go back into their
    /// send buffers.
    fn cut(&mut self, links: &Links, duration: Span) -> Result<Effect, FaultError> {
        self.check_links(links)?;
        let pairs = links.pairs(self.machines.len() as u16);
        if pairs.is_empty() || duration.is_zero() {
            return Ok(effect_if(false));
        }
        let id = self.arm(1)?;
        let mut lost = self.datagrams_in_flight(|f, t| pairs.binary_search(&(f, t)).is_ok());
        let mut cut = Vec::with_capacity(pairs.len());
        for (from, to) in pairs {
            lost += self.on_link_cut(from, to);
            let link = self.net.link(from, to, &self.rng);
            self.net.cut(link, id);
            self.on_links_changed(from, to);
            cut.push((link, self.net.links[link as usize].heal_epoch));
        }
        let heal_at = self.end_time(duration);
        self.queue.push(heal_at, Envelope::Heal { links: Arc::from(cut) });
        Ok(Effect { armed: Some(id), messages_lost: lost, ..effect_if(lost > 0) })
    }

    /// Ends a cut on each link that has not been healed early.
    pub(crate) fn on_heal(&mut self, links: &[(u32, u16)]) {
        for &(id, epoch) in links {
            let is_current = self.net.links[id as usize].heal_epoch == epoch;
            if is_current && self.net.heal(id, self.now) {
                let link = &self.net.links[id as usize];
                let (from, to) = (link.from, link.to);
                self.on_links_changed(from, to);
            }
        }
    }

    /// Ends all cuts and impairments of these links early.
    fn heal_now(&mut self, links: &Links) -> Result<Effect, FaultError> {
        self.check_links(links)?;
        let (now, machines) = (self.now, self.machines.len() as u16);
        let pairs = links.pairs(machines);
        let mut has_healed = self.net.clear_impairments(now, &pairs, machines);
        for (from, to) in pairs {
            let Some(link) = self.net.find_link(from, to) else { continue };
            if self.net.heal_early(link, now) {
                has_healed = true;
                self.on_links_changed(from, to);
            }
        }
        Ok(effect_if(has_healed))
    }
}
