//! Tests of useful work, with handwritten histories.

use stormglass_api::ids::Generation;
use stormglass_cluster::observation::Observation as O;
use stormglass_sim::time::Span;
use stormglass_topologies::words;

use super::*;

/// The work tracker and the newest generation.
struct Measured {
    useful: WorkTracker,
    newest: Generation,
}

impl Measured {
    fn on_observation(&mut self, observation: &O) {
        if let O::Granted { generation, .. } = *observation {
            self.newest = generation;
        }
        let mut generations = GenerationTracker::new(&self.useful.topology);
        generations.generation = self.newest;
        self.useful.on_observation(observation, &generations);
    }
    fn executed(&mut self, task: TaskId, generation: Generation) {
        if generation == self.newest {
            self.useful.on_executed(task, 1);
        }
    }
}

/// Word count with one task per component, 2 ms per word and 1 ms per count. The fault phase lasts
/// from second 1 to 11.
fn useful() -> Measured {
    let mut builder = words::topology();
    for component in ["words", "count", "publish"] {
        assert!(builder.set_parallelism(component, 1));
    }
    assert!(builder.set_cpu("words", Span::millis(2)) && builder.set_cpu("count", Span::millis(1)));
    let fault_phase = Between { min: second(1), max: second(11) };
    let useful = WorkTracker::new(&Arc::new(builder.build().unwrap()), fault_phase);
    let mut useful = Measured { useful, newest: Generation(0) };
    granted(&mut useful, 1, None);
    useful
}
fn second(at: u64) -> Instant {
    Instant::ZERO + Span::secs(at)
}
fn granted(useful: &mut Measured, generation: u32, restore: Option<u32>) {
    let (generation, restore) = (Generation(generation), restore.map(CheckpointId));
    useful.on_observation(&O::Granted { generation, workers: 1, restore });
}
/// Lets `count` (task 1) and `words` (task 3) each execute `n` inputs in a generation.
fn work(useful: &mut Measured, n: u64, generation: u32) {
    for _ in 0..n {
        useful.executed(TaskId(1), Generation(generation));
        useful.executed(TaskId(3), Generation(generation));
    }
}
fn snapshot(useful: &mut Measured, checkpoint: u32, generation: u32) {
    let (checkpoint, generation) = (CheckpointId(checkpoint), Generation(generation));
    for task in [1, 2, 3].map(TaskId) {
        useful.on_observation(&O::Cut { task, generation, checkpoint });
    }
}
/// Runs `f` within the fault phase, and returns the useful work.
fn in_fault_phase(useful: &mut Measured, f: impl FnOnce(&mut Measured)) -> UsefulWork {
    useful.useful.on_sample(second(1));
    f(useful);
    useful.useful.on_sample(second(11));
    useful.useful.facts(second(99))
}

#[test]
fn the_busiest_component_is_reported() {
    let mut calm = useful();
    work(&mut calm, 5_000, 1);
    let work = in_fault_phase(&mut calm, |useful| work(useful, 1_000, 1));
    assert_eq!(work.component, "words");
    assert_eq!((work.useful, work.available), (Span::secs(2), Span::secs(10)));
    assert_eq!(work.ppm, 200_000);
}

#[test]
fn what_is_done_again_counts_once() {
    let counted = in_fault_phase(&mut useful(), |useful| {
        work(useful, 100, 1);
        snapshot(useful, 1, 1);
        work(useful, 60, 1);
        granted(useful, 2, Some(1));
        work(useful, 40, 2);
        // The work is lost twice; only the third generation exceeds the earlier progress.
        granted(useful, 3, Some(1));
        work(useful, 65, 3);
    });
    assert_eq!(counted.useful, Span::millis(2 * 165));
    // Without a checkpoint, all work is repeated.
    let nothing = in_fault_phase(&mut useful(), |useful| {
        work(useful, 100, 1);
        granted(useful, 2, None);
        work(useful, 99, 2);
    });
    assert_eq!(nothing.useful, Span::millis(2 * 100));
}

#[test]
fn a_zombie_does_nothing_useful() {
    let work = in_fault_phase(&mut useful(), |useful| {
        work(useful, 10, 1);
        snapshot(useful, 1, 1);
        granted(useful, 2, Some(1));
        work(useful, 50, 1);
        snapshot(useful, 2, 1);
        work(useful, 5, 2);
    });
    assert_eq!(work.useful, Span::millis(2 * 15));
}

#[test]
fn work_before_the_fault_phase_is_not_counted() {
    let mut lost = useful();
    work(&mut lost, 100, 1);
    let work = in_fault_phase(&mut lost, |useful| {
        granted(useful, 2, None);
        work(useful, 130, 2);
    });
    assert_eq!(work.useful, Span::millis(2 * 30));
    assert_eq!(useful().useful.facts(second(99)), UsefulWork::default(), "there was no storm");
}
