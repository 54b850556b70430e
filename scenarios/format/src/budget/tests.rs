//! Tests of the fault budget table and of the plans that it accepts.

use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Drift;

use super::*;
use crate::plan::{Plan, PlannedAction, PlannedFault, Trigger};
use crate::scenario::{Harm, Role, Scenario, Target};

fn scenario(settings: &str) -> Scenario {
    let text = format!(
        r#"
        name = "small"
        topology.name = "word-count"
        input = {{ rate = "1k/s", words = {{ count = 30_000 }} }}
        {settings}
        "#
    );
    Scenario::parse(&text, "small.toml").unwrap().with_drawn_settings(0)
}

fn fault(at: u64, who: Target, action: PlannedAction) -> PlannedFault {
    let trigger = Trigger::At(Instant::ZERO + Span::secs(at));
    PlannedFault { trigger, action, target: who, resolved: None }
}

fn plan(faults: &[PlannedFault]) -> Plan {
    Plan { faults: faults.to_vec(), ..Plan::new("small", 0) }
}

const WIPE: PlannedAction = PlannedAction::Wipe {};
const ROT: PlannedAction = PlannedAction::Rot { file: 0, bit: 0 };

fn store(number: u32) -> Target {
    Target::Member(Role::Store, number)
}
fn coordinator(number: u32) -> Target {
    Target::Member(Role::Coordinator, number)
}

/// Every limited guarantee has a reason, and intact replicas never weaken a guarantee.
#[test]
fn every_cell_has_its_reason() {
    for &harm in Harm::ALL {
        for &service in Service::ALL {
            let (replicated, alone) = (cell(harm, service, true), cell(harm, service, false));
            assert!(replicated.guarantee <= alone.guarantee, "{harm} of {service}");
            for cell in [replicated, alone] {
                assert_eq!(
                    cell.reason.is_empty(),
                    cell.guarantee == BudgetGuarantee::Survives,
                    "{cell:?}"
                );
            }
        }
    }
}

#[test]
fn the_only_copy_is_not_to_be_destroyed() {
    let alone = scenario("");
    for action in [WIPE, ROT] {
        let reason = check_budget(&alone, &plan(&[]), &fault(10, Target::Any(Role::Store), action));
        let reason = reason.unwrap_err();
        assert_eq!((reason.role, reason.guarantee), (Role::Store, BudgetGuarantee::MayStop));
        assert!(reason.to_string().contains("the only copy of a checkpoint file"), "{reason}");
    }
    let three = scenario("cluster.stores = 3\nstore.replication = 2");
    let first = fault(10, store(1), WIPE);
    assert_eq!(check_budget(&three, &plan(&[]), &first), Ok(()));
    // Hitting the same store again leaves the other copy intact.
    assert_eq!(
        check_budget(&three, &plan(std::slice::from_ref(&first)), &fault(11, store(1), ROT)),
        Ok(())
    );
    assert!(
        check_budget(&three, &plan(std::slice::from_ref(&first)), &fault(11, store(2), ROT))
            .is_err()
    );
    // An unspecified store counts as a different one.
    let any = fault(11, Target::Any(Role::Store), WIPE);
    assert!(check_budget(&three, &plan(std::slice::from_ref(&first)), &any).is_err());
    // By then the files are re-replicated and replaced by later checkpoints.
    assert_eq!(
        check_budget(&three, &plan(std::slice::from_ref(&first)), &fault(90, store(2), WIPE)),
        Ok(())
    );
    let increments = scenario(
        "cluster.stores = 3\nstore.replication = 2
        state = { backend = \"embedded\", incremental = true }",
    );
    assert!(check_budget(&increments, &plan(&[first]), &fault(90, store(2), WIPE)).is_err());
}

#[test]
fn a_quorum_of_coordinators_stays_whole() {
    let with = |n: u32| scenario(&format!("cluster.coordinators = {n}"));
    for (coordinators, tolerated) in [(1, 0), (2, 0), (3, 1), (4, 1), (5, 2), (7, 3)] {
        let cluster = with(coordinators);
        let mut planned = Vec::new();
        for number in 1..=coordinators {
            let next = fault(u64::from(number), coordinator(number), ROT);
            let fits = check_budget(&cluster, &plan(&planned), &next).is_ok();
            assert_eq!(fits, number <= tolerated, "{number} of {coordinators}");
            planned.push(next);
        }
    }
    // A wiped coordinator has forgotten its vote, so even one exceeds the budget.
    let reason = check_budget(&with(7), &plan(&[]), &fault(1, coordinator(1), WIPE)).unwrap_err();
    assert_eq!(reason.guarantee, BudgetGuarantee::Outside);
    // The leader may be a different coordinator each time.
    let leader = fault(1, Target::Leader, ROT);
    assert_eq!(check_budget(&with(3), &plan(&[]), &leader), Ok(()));
    assert!(check_budget(&with(3), &plan(std::slice::from_ref(&leader)), &leader).is_err());
}

#[test]
fn a_lease_trusts_clocks() {
    let lease =
        scenario("cluster.coordinators = 3\nraft = { lease = true, drift-bound = \"12%\" }");
    let drift = |who, percent: i32| {
        let (by, duration) = (Drift(percent * 10_000), Span::secs(5));
        fault(1, who, PlannedAction::DriftClock { by, duration })
    };
    let first = drift(coordinator(1), 7);
    assert_eq!(check_budget(&lease, &plan(&[]), &first), Ok(()));
    assert_eq!(
        check_budget(&lease, &plan(std::slice::from_ref(&first)), &drift(coordinator(2), -5)),
        Ok(())
    );
    assert!(
        check_budget(&lease, &plan(std::slice::from_ref(&first)), &drift(coordinator(2), -6))
            .is_err()
    );
    assert_eq!(
        check_budget(&lease, &plan(&[first]), &drift(Target::Any(Role::Worker), -40)),
        Ok(())
    );
    let without_lease = scenario("cluster.coordinators = 3");
    assert_eq!(check_budget(&without_lease, &plan(&[]), &drift(coordinator(1), 40)), Ok(()));
}

#[test]
fn transient_faults_are_admitted() {
    let duration = Span::secs(5);
    for &role in Role::ALL {
        let pause = fault(1, Target::Any(role), PlannedAction::Pause { duration });
        assert_eq!(check_budget(&scenario(""), &plan(&[]), &pause), Ok(()), "{role}");
    }
}
