//! Checks actions: their targets and quantities.

use stormglass_sim::settings::POSITIVE;
use stormglass_sim::settings::check_range;
use stormglass_sim::time::Span;
use stormglass_sim::units::{Between, Drift, SignedSpan};

use crate::problem::{InvalidValue, invalid};
use crate::scenario::{
    Action, ActionKind, ActionSpec, Among, ClusterSettings, Role, Scope, Shape, Target,
    allocating_role,
};
use crate::units::{Pick, Quantum, Stated};

/// Maximum slowdown of a clock, in parts per million.
const MAX_SLOWDOWN_PPM: i32 = 500_000;

pub(super) fn check(
    cluster: &ClusterSettings,
    action: &ActionSpec,
    target: &Target,
    role: Role,
) -> Result<(), InvalidValue> {
    check_role(action.kind(), target, role)?;
    check_downtime(cluster, action, role)?;
    check_quantities(action)?;
    match action {
        Action::Partition { shape, among, .. } => {
            check_partition(cluster, *shape, *among, target, role)
        }
        Action::RefuseMemory { at, .. } if allocating_role(*at) != role => {
            let help = format!("target a `{}`", allocating_role(*at));
            invalid("at", format!("a {role} does not allocate memory for {at}"), help)
        }
        _ => Ok(()),
    }
}

fn check_role(kind: ActionKind, target: &Target, role: Role) -> Result<(), InvalidValue> {
    let key = kind.entry().keys[0].name;
    let is_external = matches!(role, Role::Client | Role::Operator);
    let kills = kind.kills() || matches!(kind, ActionKind::CrashLoop | ActionKind::LimitMemory);
    if kills && is_external {
        let help = "use `isolate` or `pause`: a crash would lose its pending requests";
        let message = format!("`{target}` cannot be crashed: it is outside the cluster");
        return invalid(key, message, help);
    }
    if matches!(kind, ActionKind::Rewind | ActionKind::Trim)
        && !matches!(role, Role::Broker | Role::Service)
    {
        return invalid(key, format!("a {role} stores no input records"), "target the `broker`");
    }
    if kind.entry().scope == Scope::Files
        && (is_external || matches!(role, Role::QueryClient | Role::Writer))
    {
        let help = "target a `store`, a `coordinator` or a `worker`";
        return invalid(key, format!("a {role} has no files"), help);
    }
    Ok(())
}

/// Checks that a crash sets `down` for every role except workers, which their supervisor restarts.
/// For a worker, `down` can only repeat the supervisor's delay.
fn check_downtime(
    cluster: &ClusterSettings,
    action: &ActionSpec,
    role: Role,
) -> Result<(), InvalidValue> {
    let (Action::Crash { down } | Action::CrashLoop { down, .. }) = action else { return Ok(()) };
    let is_crash = action.kind() == ActionKind::Crash;
    match (down, role) {
        (Some(down), Role::Worker) if is_crash && *down == cluster.restart_delay.into() => Ok(()),
        (Some(_), Role::Worker) => invalid(
            "down",
            "a worker is restarted by its supervisor",
            "remove `down`, or set `cluster.restart-delay`",
        ),
        (None, role) if role != Role::Worker => {
            let help = "add how long it is down: `down = \"2s\"`";
            invalid("who", format!("a {role} is not restarted by itself"), help)
        }
        _ => Ok(()),
    }
}

/// Visitor that finds the first quantity that is zero but must be positive.
struct ZeroFinder {
    kind: ActionKind,
    /// The key of the quantity, its lower bound, and a hint.
    first: Option<(&'static str, &'static str, &'static str)>,
}

impl Pick<Stated, Stated> for ZeroFinder {
    fn pick<T: Quantum>(&mut self, key: &'static str, from: &Between<T>) -> Between<T> {
        if from.min.word() == 0 && self.first.is_none() {
            self.first = lower_bound(self.kind, key).map(|(least, help)| (key, least, help));
        }
        *from
    }
}

/// Returns the lower bound of a quantity and a hint, both as text, or `None` if zero is allowed.
fn lower_bound(kind: ActionKind, key: &str) -> Option<(&'static str, &'static str)> {
    Some(match (key, kind) {
        ("factor", ActionKind::SlowCpu) => ("at least 1", "1 changes nothing, 10 is very slow"),
        ("factor", _) => ("at least 1", "1 changes nothing, 100 is very slow"),
        ("speed", ActionKind::ThrottleDisk) => {
            ("greater than 0", "use `stall-disk` to stop the disk")
        }
        ("speed", _) => ("greater than 0", "use `clog` to stop all traffic"),
        ("share", _) => ("greater than 0%", "write a share such as \"5%\""),
        ("late", ActionKind::ReorderPackets) => {
            ("greater than 0", "write a duration such as \"20ms\"")
        }
        ("extra", ActionKind::HeavyTail) => ("greater than 0", "write a duration such as \"1ms\""),
        ("run", _) => ("at least 1", "1 loses each packet independently"),
        ("nth", _) => ("at least 1", "1 is the next message"),
        ("times" | "count" | "records", _) => ("at least 1", ""),
        ("size", _) => ("greater than 0", "write a size such as \"1MiB\""),
        ("for" | "down" | "age", _) => ("greater than 0", ""),
        _ => return None,
    })
}

/// Maximum slowdown factor of a CPU or disk.
const MAX_SLOWDOWN: u32 = 10_000;

fn check_quantities(action: &ActionSpec) -> Result<(), InvalidValue> {
    let mut finder = ZeroFinder { kind: action.kind(), first: None };
    action.map(None, &mut finder);
    if let Some((key, bound, help)) = finder.first {
        return invalid(key, format!("`{key}` must be {bound}"), help);
    }
    match action {
        Action::HeavyTail { extra, most, .. } => check_range("most", *most, extra.max..),
        Action::SlowCpu { factor, .. } | Action::SlowDisk { factor, .. } => {
            check_range("factor", *factor, 1..=MAX_SLOWDOWN)
        }
        Action::RollingRestart { down, every, .. } if every.min <= down.max => {
            let help = format!("write more than \"{}\"", down.max);
            invalid("every", "`every` must be longer than `down`", help)
        }
        Action::DriftClock { by, .. } if *by == Between::just(Drift(0)) => {
            invalid("by", "`by` must not be 0%", "write a drift such as \"10%\"")
        }
        Action::DriftClock { by, .. } => check_range("by", *by, Drift(-MAX_SLOWDOWN_PPM)..),
        Action::StepClock { by } | Action::SmearClock { by, .. }
            if *by == Between::just(SignedSpan(0)) =>
        {
            invalid("by", "`by` must not be 0s", "write a step such as \"-10s\"")
        }
        Action::SmearClock { by, duration }
            if -i128::from(by.min.0) >= i128::from(duration.min.as_nanos()) =>
        {
            let help = "raise `for`, or write a smaller step";
            invalid("by", "the clock would run backwards: a smear must be shorter than `for`", help)
        }
        Action::StrobeClock { by, period, duration } => {
            check_range("by", *by, POSITIVE)?;
            check_range("period", *period, Span::millis(1)..=duration.min)
        }
        _ => Ok(()),
    }
}

/// Checks that the partitioned group contains the target and has enough members for the shape.
fn check_partition(
    cluster: &ClusterSettings,
    shape: Shape,
    among: Among,
    target: &Target,
    role: Role,
) -> Result<(), InvalidValue> {
    let Some(group_role) = among.role() else { return Ok(()) };
    let is_worker_in_group = group_role == Role::Supervisor && role == Role::Worker;
    if role != group_role && !is_worker_in_group {
        let help = "remove `who`, or write `among = \"all\"`";
        return invalid("who", format!("`{target}` does not belong to the {among}"), help);
    }
    // With fewer members there is no link to cut.
    let min_members = match shape {
        Shape::Isolate | Shape::Halves | Shape::OneWay => 2,
        Shape::Minority | Shape::Bridge | Shape::MajoritiesRing => 3,
    };
    let members = cluster.members(group_role);
    if members < min_members {
        let message =
            format!("this shape needs at least {min_members} members; there are {members} {among}");
        return invalid("shape", message, "choose another shape, or enlarge the cluster");
    }
    Ok(())
}
