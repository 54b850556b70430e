use super::*;

#[test]
fn a_run_gives_one_sample_of_what_it_measured() {
    let second = 1_000_000_000;
    let facts = SweepFacts {
        ended_ns: 1_800 * second,
        useful_ppm: 700_000,
        accounted_ns: second,
        time_ppm: [700_000, 20_000, 50_000, 40_000, 30_000, 160_000],
        recovery: Some([second, 0, second, 0, 2 * second, second, 4 * second]),
        wrong_suspicions: 3,
        triggered: 8,
        expired: 2,
        latency: [10, second, 2 * second, 3 * second, 4 * second],
        ..SweepFacts::default()
    };
    assert_eq!(Measure::RecoveryTime.sample(&facts), Some(9.0));
    assert_eq!(Measure::CommitWait.sample(&facts), Some(4.0));
    assert_eq!(Measure::Replay.sample(&facts), Some(2.0));
    assert_eq!(Measure::Down.sample(&facts), Some(2.0));
    assert_eq!(Measure::Arrears.sample(&facts), Some(3.0));
    assert_eq!(Measure::UsefulWork.sample(&facts), Some(0.7));
    assert!((Measure::Overhead.sample(&facts).unwrap() - 0.1).abs() < 1e-12);
    assert_eq!(Measure::FalseSuspicions.sample(&facts), Some(6.0));
    assert_eq!(Measure::Expired.sample(&facts), Some(0.25));
    assert_eq!(Measure::Latency99.sample(&facts), Some(3.0));
    let slow =
        |expired| SweepFacts { expired, checkpoint: [3, second, second, second], ..facts.clone() };
    assert_eq!(Measure::CheckpointDuration.sample(&slow(3)), Some(1.0));
    assert!(Measure::CheckpointDuration.sample(&slow(4)).is_none());
    // A quantity that was never measured gives no sample, not a zero.
    for measure in [Measure::Noticed, Measure::CheckpointDuration, Measure::Replayed] {
        assert!(measure.sample(&facts).is_none(), "{measure}");
    }
}
