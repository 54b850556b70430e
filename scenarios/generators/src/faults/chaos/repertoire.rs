//! Templates for every kind of fault, with the ranges of their parameters.
//!
//! A template is an action with ranges for its parameters, and a target. The chaos generators
//! choose among templates, and then draw a value from each range.

use std::collections::BTreeSet;

use stormglass_cluster::probes::Site;
use stormglass_format::plan::Trigger;
use stormglass_format::scenario::{
    Action, ActionKind, ActionSpec, Among, PowerDomain, Role, Scenario, Shape, Shutdown, Target,
    Ways, allocating_role,
};
use stormglass_sim::fault::{Break, PowerLoss, Tampering, Thaw};
use stormglass_sim::time::Span;
use stormglass_sim::units::{Bandwidth, Between, Drift, Share, SignedSpan, Size};

use super::fault_window::FaultWindow;
use super::template::FaultTemplate;

/// Returns the templates of a kind that the scenario and its fault budget allow.
pub(super) fn templates(kind: ActionKind, window: &FaultWindow<'_>) -> Vec<FaultTemplate> {
    let mut templates = all_templates(kind, window.scenario);
    let at = Trigger::At(window.start);
    templates.retain(|template| template.fits_budget(window.scenario, at.clone()));
    templates
}

/// Returns the templates of a kind, whether or not the fault budget allows them.
pub(super) fn all_templates(kind: ActionKind, scenario: &Scenario) -> Vec<FaultTemplate> {
    let count = Between { min: 1, max: 5 };
    let within = Some(millis(200, 6_000));
    let nth = Between { min: 1, max: 200 };
    let for_each = TemplateBuilder(scenario);
    match kind {
        ActionKind::Crash => for_each
            .processes(|target| Action::Crash { down: downtime(target, millis(100, 3_000)) }),
        ActionKind::CrashLoop => for_each.processes(|target| Action::CrashLoop {
            times: (2..=4).into(),
            after: millis(20, 800),
            down: downtime(target, millis(50, 500)),
        }),
        ActionKind::Pause => for_each.processes(|_| Action::Pause { duration: millis(50, 8_000) }),
        ActionKind::SlowCpu => for_each
            .machines(Action::SlowCpu { factor: (2..=30).into(), duration: millis(300, 6_000) }),
        ActionKind::CrashMachine => {
            let leaves =
                [None, Some(PowerLoss::Torn), Some(PowerLoss::Garbage), Some(PowerLoss::Nothing)];
            let with_loss = |leaves| {
                let down = millis(300, 4_000);
                for_each.machines(Action::CrashMachine { down, leaves })
            };
            leaves.into_iter().flat_map(with_loss).collect()
        }
        ActionKind::WipeAndRejoin => {
            for_each.machines(Action::WipeAndRejoin { down: millis(300, 4_000) })
        }
        ActionKind::PowerLoss => {
            let with_domain = |domain| {
                let (down, stagger) = (millis(300, 4_000), millis(1, 400));
                for_each.machines(Action::PowerLoss { of: domain, down, stagger })
            };
            PowerDomain::ALL.iter().flat_map(|domain| with_domain(*domain)).collect()
        }
        ActionKind::RollingRestart => {
            let roles = [Role::Worker, Role::Store, Role::Coordinator].map(Target::Any);
            let action = Action::RollingRestart {
                down: millis(100, 900),
                every: millis(1_000, 3_000),
                stop: Shutdown::Kill,
            };
            roles.map(|target| FaultTemplate { action: action.clone(), target }).into()
        }
        ActionKind::Isolate => {
            let duration = millis(100, 6_000);
            let with_direction = |ways| for_each.machines(Action::Isolate { duration, ways });
            Ways::ALL.iter().flat_map(|ways| with_direction(*ways)).collect()
        }
        ActionKind::Cut => {
            let duration = millis(100, 8_000);
            let cut = |symmetric| for_each.links(move |to| Action::Cut { to, duration, symmetric });
            [true, false].into_iter().flat_map(cut).collect()
        }
        ActionKind::SlowLink => for_each.links(|to| {
            let (extra, duration) = (millis(5, 1_500), millis(300, 8_000));
            Action::SlowLink { to, extra, duration }
        }),
        ActionKind::Partition => for_each.partitions(),
        ActionKind::Clog => {
            let duration = millis(100, 6_000);
            for_each.traffic(|to, ways| Action::Clog { to, ways, duration })
        }
        ActionKind::ThrottleLink => for_each.traffic(|to, ways| {
            let speed = (Bandwidth(5_000)..=Bandwidth(2_000_000)).into();
            Action::ThrottleLink { to, ways, speed, duration: millis(300, 6_000) }
        }),
        ActionKind::ThrottleNic => for_each.machines(Action::ThrottleNic {
            speed: (Bandwidth(20_000)..=Bandwidth(5_000_000)).into(),
            duration: millis(300, 6_000),
        }),
        ActionKind::LosePackets => for_each.traffic(|to, ways| {
            let (share, run) = (percent(1, 60), (1..=5).into());
            Action::LosePackets { to, ways, share, run, duration: millis(300, 8_000) }
        }),
        ActionKind::DuplicatePackets => for_each.traffic(|to, ways| {
            let (share, late) = (percent(1, 80), millis(0, 800));
            Action::DuplicatePackets { to, ways, share, late, duration: millis(300, 8_000) }
        }),
        ActionKind::ReorderPackets => for_each.traffic(|to, ways| {
            let (share, late) = (percent(1, 80), millis(1, 500));
            Action::ReorderPackets { to, ways, share, late, duration: millis(300, 8_000) }
        }),
        ActionKind::CorruptPackets => for_each.traffic(|to, ways| {
            let share = percent(1, 40);
            Action::CorruptPackets { to, ways, share, duration: millis(300, 8_000) }
        }),
        ActionKind::HeavyTail => for_each.traffic(|to, ways| {
            let (share, extra, most) = (percent(1, 50), millis(1, 30), millis(100, 4_000));
            Action::HeavyTail { to, ways, share, extra, most, duration: millis(300, 8_000) }
        }),
        ActionKind::BreakConnections => {
            let with_mode = |how: &Break| {
                let how = *how;
                let all = for_each.machines(Action::BreakConnections { to: None, how });
                let to = |to| Action::BreakConnections { to: Some(to), how };
                all.into_iter().chain(for_each.links(to))
            };
            Break::ALL.iter().flat_map(with_mode).collect()
        }
        ActionKind::DropMessage => for_each.links(|to| Action::DropMessage { to, nth }),
        ActionKind::DelayMessage => {
            for_each.links(|to| Action::DelayMessage { to, nth, by: millis(1, 4_000) })
        }
        ActionKind::DuplicateMessage => for_each.links(|to| Action::DuplicateMessage { to, nth }),
        ActionKind::ReplayMessage => {
            for_each.links(|to| Action::ReplayMessage { to, nth, after: millis(100, 8_000) })
        }
        ActionKind::CorruptMessage => {
            for_each.links(|to| Action::CorruptMessage { to, nth, bit: Between::ANY })
        }
        ActionKind::LoseReply => for_each.links(|to| Action::LoseReply { to, nth }),
        // Only serialized messages can be tampered with.
        ActionKind::Tamper if scenario.wire.thrift.is_none() => Vec::new(),
        ActionKind::Tamper => {
            let (nth, position) = (Between { min: 1, max: 50 }, Between::ANY);
            let worker = || Target::Any(Role::Worker);
            let template = |how: &Tampering| FaultTemplate {
                action: Action::Tamper { to: worker(), how: *how, nth, position },
                target: worker(),
            };
            Tampering::ALL.iter().map(template).collect()
        }
        ActionKind::SlowDisk => for_each
            .machines(Action::SlowDisk { factor: (5..=300).into(), duration: millis(300, 6_000) }),
        ActionKind::ThrottleDisk => for_each.machines(Action::ThrottleDisk {
            speed: (Bandwidth(20_000)..=Bandwidth(5_000_000)).into(),
            duration: millis(300, 6_000),
        }),
        ActionKind::StallDisk => {
            for_each.machines(Action::StallDisk { duration: millis(50, 5_000) })
        }
        ActionKind::Rot => for_each.machines(Action::Rot { file: Between::ANY, bit: Between::ANY }),
        ActionKind::Wipe => for_each.machines(Action::Wipe {}),
        ActionKind::LoseDisk => {
            for_each.machines(Action::LoseDisk { duration: millis(300, 4_000) })
        }
        ActionKind::FailReads => for_each.machines(Action::FailReads { count, within }),
        ActionKind::FailWrites => for_each.machines(Action::FailWrites { count, within }),
        ActionKind::FailSyncs => for_each.machines(Action::FailSyncs { count, within }),
        ActionKind::ForgetfulSyncs => for_each.machines(Action::ForgetfulSyncs { count, within }),
        ActionKind::LyingSyncs => for_each.machines(Action::LyingSyncs { count, within }),
        ActionKind::FullDisk => for_each.machines(Action::FullDisk { count, within }),
        ActionKind::CorruptReads => for_each.machines(Action::CorruptReads { count, within }),
        ActionKind::RottenReads => for_each.machines(Action::RottenReads { count, within }),
        ActionKind::MisdirectedReads => {
            for_each.machines(Action::MisdirectedReads { count, within })
        }
        ActionKind::PhantomWrites => for_each.machines(Action::PhantomWrites { count, within }),
        ActionKind::MisdirectedWrites => {
            for_each.machines(Action::MisdirectedWrites { count, within })
        }
        ActionKind::DriftClock => for_each.machines(Action::DriftClock {
            by: (Drift(-50_000)..=Drift(50_000)).into(),
            duration: millis(1_000, 10_000),
        }),
        ActionKind::StepClock => for_each.machines(Action::StepClock { by: step_range(60) }),
        ActionKind::SetClock => for_each.machines(Action::SetClock { by: step_range(60) }),
        ActionKind::FreezeClock => {
            let duration = millis(100, 6_000);
            let template = |then| for_each.machines(Action::FreezeClock { duration, then });
            Thaw::ALL.iter().flat_map(|then| template(*then)).collect()
        }
        // A clock must not run backwards.
        ActionKind::SmearClock => for_each
            .machines(Action::SmearClock { by: step_range(2), duration: millis(3_000, 10_000) }),
        // `period` never exceeds `duration`, so the clock jumps at least once.
        ActionKind::StrobeClock => for_each.machines(Action::StrobeClock {
            by: millis(4, 10_000),
            period: millis(10, 1_000),
            duration: millis(1_000, 5_000),
        }),
        ActionKind::Rewind => {
            let (records, duration) = ((1..=1_000).into(), millis(100, 4_000));
            let action = Action::Rewind { records, duration };
            let has_offsets = scenario.cluster.is_kafka(Role::Broker);
            let template = FaultTemplate { action, target: Target::Any(Role::Broker) };
            Vec::from_iter((scenario.cluster.brokers == 1 && has_offsets).then_some(template))
        }
        // The broker has the only copy of the input, so a trim always exceeds the budget.
        ActionKind::Trim => Vec::new(),
        // No job survives a lost change.
        ActionKind::RepeatSnapshot | ActionKind::CutKeyChange | ActionKind::RestoreOffsets => {
            Vec::new()
        }
        ActionKind::LimitMemory => {
            let mut all = for_each.processes(|_| Action::LimitMemory {
                size: (Size(4 << 10)..=Size(4 << 20)).into(),
                duration: millis(200, 5_000),
            });
            let has_allocation_site = |template: &FaultTemplate| {
                let role = template.target.role();
                Site::ALL.iter().any(|site| Some(allocating_role(*site)) == role)
            };
            all.retain(has_allocation_site);
            all
        }
        ActionKind::RefuseMemory => {
            let template = |at: &Site| FaultTemplate {
                action: Action::RefuseMemory { at: *at, count: (1..=3).into() },
                target: Target::Any(allocating_role(*at)),
            };
            Site::ALL.iter().map(template).collect()
        }
    }
}

pub(super) const fn millis(min: u64, max: u64) -> Between<Span> {
    Between { min: Span::millis(min), max: Span::millis(max) }
}

fn percent(min: u32, max: u32) -> Between<Share> {
    Between { min: Share::percent(min), max: Share::percent(max) }
}

/// Returns the range of clock steps of up to `seconds` in either direction.
fn step_range(seconds: u64) -> Between<SignedSpan> {
    let max = Span::secs(seconds).as_nanos() as i64;
    Between { min: SignedSpan(-max), max: SignedSpan(max) }
}

/// Returns `down`, or `None` for workers, which their supervisors restart.
fn downtime(target: &Target, down: Between<Span>) -> Option<Between<Span>> {
    (target.role() != Some(Role::Worker)).then_some(down)
}

/// Builder of templates that apply an action to the processes, machines or links of a cluster.
struct TemplateBuilder<'a>(&'a Scenario);

impl TemplateBuilder<'_> {
    /// Returns one template per role. Leader and followers count as separate roles.
    fn processes(&self, action: impl Fn(&Target) -> ActionSpec) -> Vec<FaultTemplate> {
        let follower = (self.0.cluster.coordinators.min > 1).then_some(Target::Follower(None));
        let others = [Role::Worker, Role::Supervisor, Role::Broker, Role::Store, Role::SinkSystem];
        let targets = std::iter::once(Target::Leader).chain(follower);
        let table = (self.0.cluster.members(Role::Table) > 0).then_some(Target::Any(Role::Table));
        let service =
            (self.0.cluster.members(Role::Service) > 0).then_some(Target::Any(Role::Service));
        let targets = targets.chain(others.map(Target::Any)).chain(table).chain(service);
        targets.map(|target| FaultTemplate { action: action(&target), target }).collect()
    }

    /// Returns one template per kind of machine, targeted through a process on that machine.
    fn machines(&self, action: ActionSpec) -> Vec<FaultTemplate> {
        let mut templates = self.processes(|_| action.clone());
        // A supervisor shares the machine of its worker.
        templates.retain(|template| template.target != Target::Any(Role::Supervisor));
        templates
    }

    /// Returns one template per direction of each link in use.
    fn links(&self, action: impl Fn(Target) -> ActionSpec) -> Vec<FaultTemplate> {
        let cluster = &self.0.cluster;
        let worker = || Target::Any(Role::Worker);
        let mut pairs = vec![(worker(), Target::Leader)];
        if cluster.workers > 1 {
            pairs.push((worker(), worker()));
        }
        if cluster.coordinators.min > 1 {
            pairs.push((Target::Leader, Target::Follower(None)));
        }
        for service in [Role::Broker, Role::Store, Role::SinkSystem] {
            pairs.push((worker(), Target::Any(service)));
            pairs.push((Target::Leader, Target::Any(service)));
        }
        if cluster.stores > 1 {
            pairs.push((Target::Any(Role::Store), Target::Any(Role::Store)));
        }
        if cluster.brokers > 1 {
            pairs.push((Target::Any(Role::Broker), Target::Any(Role::Broker)));
        }
        if cluster.members(Role::Table) > 0 {
            pairs.push((worker(), Target::Any(Role::Table)));
        }
        if cluster.members(Role::Table) > 1 {
            pairs.push((Target::Any(Role::Table), Target::Any(Role::Table)));
        }
        if cluster.members(Role::Service) > 0 {
            pairs.push((worker(), Target::Any(Role::Service)));
            pairs.push((Target::Leader, Target::Any(Role::Service)));
        }
        for (name, _) in cluster.named_services().filter(|(_, service)| service.nodes > 1) {
            let member = Target::Service(name.clone(), None);
            pairs.push((member.clone(), member));
        }
        let reversed = pairs.clone().into_iter().map(|(from, to)| (to, from));
        let mut both: Vec<(Target, Target)> = pairs.into_iter().chain(reversed).collect();
        let mut seen = BTreeSet::new();
        both.retain(|pair| seen.insert(pair.clone()));
        both.into_iter().map(|(target, to)| FaultTemplate { action: action(to), target }).collect()
    }

    /// Returns templates for all links of a machine, and for single links.
    fn traffic(&self, action: impl Fn(Option<Target>, Ways) -> ActionSpec) -> Vec<FaultTemplate> {
        let of_machines = Ways::ALL.iter().flat_map(|ways| self.machines(action(None, *ways)));
        of_machines.chain(self.links(|to| action(Some(to), Ways::Out))).collect()
    }

    /// Returns every shape of partition for each group that has enough members.
    fn partitions(&self) -> Vec<FaultTemplate> {
        let groups = [
            (Among::All, Target::Leader),
            (Among::All, Target::Any(Role::Worker)),
            (Among::Coordinators, Target::Leader),
            (Among::Workers, Target::Any(Role::Worker)),
            (Among::Stores, Target::Any(Role::Store)),
        ];
        let mut templates = Vec::new();
        for (among, target) in groups {
            let members = match (among, target.role()) {
                (Among::All, _) | (_, None) => u32::MAX,
                (_, Some(role)) => self.0.cluster.machine_count(role),
            };
            // Three members suffice for every shape. With two, link faults have the same effect.
            if members < 3 {
                continue;
            }
            for shape in Shape::ALL.iter().copied() {
                let (duration, deal) = (millis(300, 8_000), Between::ANY);
                let action = Action::Partition { shape, among, duration, deal };
                templates.push(FaultTemplate { action, target: target.clone() });
            }
        }
        templates
    }
}
