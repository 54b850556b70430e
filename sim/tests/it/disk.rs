//! Tests that each disk fault breaks a small store that lacks the matching protection, and does not
//! break one that has it.
//!
//! The store is a bank with two accounts. A client deposits into them alternately, and the bank
//! replies with the balance once the deposit is durable. Each account is a log of records plus a
//! snapshot that replaces the log's prefix. The client knows the correct balance, and a wrong reply
//! is a *lie*. A bank that cannot recover its acknowledged state may *stop*.
//!
//! Each row of the table names a fault, the protection ([`Guards`]) that one bank lacks, and the
//! protections that both lack. Over several seeds, the unprotected bank is correct without the
//! fault and sometimes lies with it. The protected bank never lies.

mod bank;

use std::fmt::Write;

use stormglass_sim::fault::{ArmedId, DiskFailure, Fault, PowerLoss};
use stormglass_sim::machine::{DiskSpec, MachineSpec};
use stormglass_sim::net::NetworkSpec;
use stormglass_sim::node::MachineId;
use stormglass_sim::time::Span;
use stormglass_sim::world::World;

use self::bank::{Bank, CLIENT, Guards, PEER, SERVER};

const SEEDS: u64 = 20;
const DISK: MachineId = SERVER.machine;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum BankOutcome {
    /// Every reply was correct, and deposits continue.
    Right,
    /// No reply was wrong, but the bank has closed and reported why.
    Stopped,
    /// An answer was wrong.
    Lied,
}

/// World with a bank, its replica on another machine, and a client, plus the injected faults.
struct Lab {
    world: World<Bank, ()>,
    seed: u64,
    /// Whether faults are injected. False for the control run.
    with_faults: bool,
    took_effect: bool,
    armed: Vec<ArmedId>,
}

impl Lab {
    fn new(guards: Guards, seed: u64, with_faults: bool) -> Self {
        let network = NetworkSpec::uniform(Span::millis(3), Span::millis(3));
        let mut world = World::new(seed, network, ());
        let disk = DiskSpec { power_loss: PowerLoss::Nothing, ..DiskSpec::default() };
        for _ in 0..3 {
            world.add_machine(MachineSpec { disk, ..MachineSpec::default() });
        }
        world.boot(SERVER, Bank::server(guards, PEER));
        world.boot(PEER, Bank::server(guards, SERVER));
        world.boot(CLIENT, Bank::client());
        let mut lab = Lab { world, seed, with_faults, took_effect: false, armed: vec![] };
        lab.run(Span::micros(160_000 + 1_713 * seed));
        lab
    }

    fn run(&mut self, span: Span) {
        self.world.run_until(self.world.now() + span);
    }

    /// Runs until the first account's log has three or four records.
    fn run_until_logged(&mut self) {
        while !(3..5).contains(&self.bank().logged(0)) {
            self.run(Span::micros(100));
        }
    }

    /// Runs until the client has received replies to all deposits.
    fn run_until_acked(&mut self) {
        while self.bank().deposits() > self.client().answered() {
            self.run(Span::micros(20));
        }
    }

    /// Runs until a deposit is in the page cache and its sync is pending.
    fn run_into_a_deposit(&mut self) {
        self.run_until_logged();
        self.run_until_acked();
        while self.bank().deposits() == self.client().answered() {
            self.run(Span::micros(20));
        }
        self.run(Span::micros(200));
    }

    fn bank(&self) -> &bank::Server {
        match self.world.process(SERVER) {
            Some(Bank::Server(server)) => server,
            other => panic!("the bank is up: {other:?}"),
        }
    }

    fn client(&self) -> &bank::Client {
        match self.world.process(CLIENT) {
            Some(Bank::Client(client)) => client,
            other => panic!("the client is up: {other:?}"),
        }
    }

    /// Injects a fault, except in the control run.
    fn fault(&mut self, fault: Fault) {
        if self.with_faults {
            let effect = self.world.inject(&fault).expect("it fits the world");
            self.took_effect |= effect.took_effect;
            self.armed.extend(effect.armed);
        }
    }

    /// Makes the next `count` disk operations on files under `prefix` fail as `kind`.
    fn fail(&mut self, kind: DiskFailure, prefix: &str, count: u32) {
        let prefix = prefix.into();
        self.fault(Fault::FailDisk { machine: DISK, kind, prefix, count, within: None });
    }

    /// Runs until an armed failure has fired and its deposit is answered. The control run advances
    /// by about the same time.
    fn run_until_hit(&mut self) {
        let was_hit = |lab: &Lab| lab.armed.iter().any(|id| lab.world.armed_hits(*id) > 0);
        let end = self.world.now() + Span::millis(8);
        while !was_hit(self) && self.world.now() < end {
            self.run(Span::micros(100));
        }
        self.run(Span::millis(5));
    }

    fn restart(&mut self) {
        self.world.inject(&Fault::Crash { node: SERVER }).expect("it runs");
        self.world.inject(&Fault::Start { node: SERVER }).expect("it is down");
    }

    fn power_loss(&mut self) {
        self.world.inject(&Fault::CrashMachine { machine: DISK }).expect("it runs");
        self.world.inject(&Fault::StartMachine { machine: DISK }).expect("it is down");
    }

    /// Cuts the power, or only restarts the process in the control run.
    fn power_loss_or_restart(&mut self, leaves: PowerLoss) {
        self.fault(Fault::NextPowerLoss { machine: DISK, mode: leaves });
        if self.with_faults { self.power_loss() } else { self.restart() }
    }

    fn finish(mut self) -> (BankOutcome, bool) {
        let before = self.client().answered();
        self.run(Span::secs(3));
        let hit = self.armed.iter().any(|id| self.world.armed_hits(*id) > 0);
        let (client, bank) = (self.client(), self.bank());
        let end = if client.lie.is_some() {
            BankOutcome::Lied
        } else if client.answered() > before + 20 {
            BankOutcome::Right
        } else {
            assert!(bank.closed.is_some(), "seed {}: it stands still and says nothing", self.seed);
            BankOutcome::Stopped
        };
        (end, self.took_effect || hit)
    }
}

/// Test case: a fault and the protection against it.
struct Row {
    name: &'static str,
    /// Protections that only the unprotected bank lacks.
    lacks: Guards,
    /// Protections that both banks lack.
    both_lack: Guards,
    inject: fn(&mut Lab),
}

const fn row(name: &'static str, lacks: Guards, both_lack: Guards, inject: fn(&mut Lab)) -> Row {
    Row { name, lacks, both_lack, inject }
}

const NONE: Guards = Guards(0);
/// Protections that would mask a failed write.
const MASKING_GUARDS: Guards = Guards::REPLICA.with(Guards::READ_BACK);

/// Every mechanism by which a disk fails.
const ROWS: &[Row] = &[
    row("unsynced loss", Guards::SYNC, Guards::REPLICA, |lab| {
        lab.power_loss_or_restart(PowerLoss::Nothing);
    }),
    row("torn sectors", Guards::CHECKSUM, Guards::REPLICA, |lab| {
        lab.run_into_a_deposit();
        lab.fault(Fault::NextPowerLoss { machine: DISK, mode: PowerLoss::Torn });
        lab.power_loss();
    }),
    row("reordered sectors", Guards::CHECKSUM.with(Guards::STAMP), Guards::REPLICA, |lab| {
        lab.run_into_a_deposit();
        lab.fault(Fault::NextPowerLoss { machine: DISK, mode: PowerLoss::Scattered });
        lab.power_loss();
    }),
    row("garbage sectors", Guards::CHECKSUM.with(Guards::STAMP), Guards::REPLICA, |lab| {
        lab.run_into_a_deposit();
        lab.fault(Fault::NextPowerLoss { machine: DISK, mode: PowerLoss::Garbage });
        lab.power_loss();
    }),
    row("unsynced survival", Guards::SEQUENCE, Guards::REPLICA, |lab| {
        lab.run_into_a_deposit();
        lab.fault(Fault::NextPowerLoss { machine: DISK, mode: PowerLoss::Everything });
        lab.power_loss();
    }),
    row("rename without directory sync", Guards::SYNC_DIR, Guards::REPLICA, |lab| {
        lab.power_loss_or_restart(PowerLoss::Nothing);
    }),
    row("rot at rest", Guards::CHECKSUM, NONE, |lab| {
        let (file, bit) = (lab.seed, 8 * 24 + 393 * lab.seed);
        lab.fault(Fault::RotFile { machine: DISK, prefix: "bank/".into(), file, bit });
        lab.restart();
    }),
    row("rot found by reading", Guards::CHECKSUM, NONE, |lab| {
        lab.fail(DiskFailure::RottenReads, "bank/", 4);
        lab.restart();
    }),
    row("corrupt read", Guards::CHECKSUM, NONE, |lab| {
        lab.fail(DiskFailure::CorruptReads, "bank/", 4);
        lab.restart();
    }),
    row("misdirected read", Guards::STAMP, NONE, |lab| {
        lab.fail(DiskFailure::MisdirectedReads, "bank/", 1);
        lab.restart();
    }),
    row("misdirected write", Guards::STAMP, NONE, |lab| {
        lab.fail(DiskFailure::MisdirectedWrites, "bank/", 1);
        lab.run(Span::millis(20));
        lab.restart();
    }),
    row("phantom write", Guards::READ_BACK, Guards::REPLICA, |lab| {
        lab.run_until_logged();
        lab.fail(DiskFailure::PhantomWrites, "bank/", 1);
        lab.run_until_hit();
        lab.restart();
    }),
    row("failing sync", Guards::ERRORS, Guards::REPLICA, |lab| {
        lab.run_until_logged();
        lab.fail(DiskFailure::Syncs, "bank/", 1);
        lab.run_until_hit();
        lab.power_loss();
    }),
    row("forgetful sync", Guards::FATAL, MASKING_GUARDS, |lab| {
        lab.run_until_logged();
        lab.fail(DiskFailure::ForgetfulSyncs, "bank/", 1);
        lab.run_until_hit();
        lab.restart();
    }),
    row("lying sync", Guards::REPLICA, NONE, |lab| {
        lab.fail(DiskFailure::LyingSyncs, "bank/", 9);
        lab.run(Span::millis(7));
        lab.power_loss();
    }),
    row("stall", Guards::AWAIT_DISK, Guards::REPLICA, |lab| {
        lab.run_until_logged();
        lab.fault(Fault::StallDisk { machine: DISK, duration: Span::secs(1) });
        lab.run(Span::millis(30));
        lab.run_until_acked();
        lab.power_loss();
    }),
    row("slow disk", Guards::AWAIT_DISK, Guards::REPLICA, |lab| {
        lab.run_until_logged();
        lab.fault(Fault::SlowDisk { machine: DISK, factor: 100, duration: Span::secs(1) });
        lab.run(Span::millis(30));
        lab.run_until_acked();
        lab.power_loss();
    }),
    row("throttle", Guards::AWAIT_DISK, Guards::REPLICA, |lab| {
        lab.run_until_logged();
        let (machine, duration) = (DISK, Span::secs(1));
        lab.fault(Fault::ThrottleDisk { machine, bytes_per_second: 10_000, duration });
        lab.run(Span::millis(30));
        lab.run_until_acked();
        lab.power_loss();
    }),
    row("write error", Guards::ERRORS, MASKING_GUARDS, |lab| {
        lab.fail(DiskFailure::Writes, "bank/", 1);
        lab.run_until_hit();
        lab.restart();
    }),
    row("read error", Guards::ERRORS, Guards::REPLICA, |lab| {
        lab.fail(DiskFailure::Reads, "bank/", 1);
        lab.restart();
    }),
    row("full disk", Guards::SPACE, MASKING_GUARDS, |lab| {
        let (kind, prefix, count) = (DiskFailure::Full, "bank/".into(), u32::MAX);
        let within = Some(Span::millis(50));
        lab.fault(Fault::FailDisk { machine: DISK, kind, prefix, count, within });
        lab.run(Span::millis(60));
        lab.restart();
    }),
    row("lost disk", Guards::REPLICA, NONE, |lab| {
        lab.fault(Fault::LoseDisk { machine: DISK, duration: Span::millis(50) });
        lab.run(Span::millis(60));
        lab.restart();
    }),
    row("wiped disk", Guards::REPLICA, NONE, |lab| {
        lab.fault(Fault::WipeDisk { machine: DISK });
        lab.restart();
    }),
];

fn run_row(row: &Row, guards: Guards, seed: u64, with_faults: bool) -> (BankOutcome, bool) {
    let mut lab = Lab::new(guards, seed, with_faults);
    (row.inject)(&mut lab);
    lab.finish()
}

#[test]
#[ignore = "slow: many seeds"]
fn every_fault_makes_a_liar_of_the_unprotected_alone() {
    let mut table = String::new();
    for row in ROWS {
        let protected = Guards::ALL.without(row.both_lack);
        let unprotected = protected.without(row.lacks);
        let (mut hits, mut lies, mut stops) = (0, 0, 0);
        for seed in 0..SEEDS {
            let context = format!("{}, seed {seed}", row.name);
            let (control, _) = run_row(row, unprotected, seed, false);
            assert_eq!(control, BankOutcome::Right, "{context}: without the fault");
            let (end, took_effect) = run_row(row, unprotected, seed, true);
            hits += u32::from(took_effect);
            lies += u32::from(end == BankOutcome::Lied);
            assert!(
                end != BankOutcome::Lied || took_effect,
                "{context}: it lies for another reason"
            );
            let (end, _) = run_row(row, protected, seed, true);
            assert_ne!(end, BankOutcome::Lied, "{context}: with the protection");
            stops += u32::from(end == BankOutcome::Stopped);
        }
        writeln!(table, "{:32}{hits:4} hits{lies:4} lies{stops:4} stops", row.name).unwrap();
        assert!(hits >= 18 && lies >= 5, "too few:\n{table}");
    }
}

/// A bank without a replica stops when it finds corruption, instead of guessing.
#[test]
fn without_a_replica_rot_closes_the_bank() {
    for seed in 0..SEEDS {
        let mut lab = Lab::new(Guards::ALL.without(Guards::REPLICA), seed, true);
        lab.run_until_logged();
        let prefix = "bank/0.log".into();
        lab.fault(Fault::RotFile { machine: DISK, prefix, file: 0, bit: 77 * seed });
        assert_eq!(lab.world.data_losses(DISK).len(), 1);
        lab.restart();
        let (end, took_effect) = lab.finish();
        assert!(took_effect && end == BankOutcome::Stopped, "seed {seed}: {end:?}");
    }
}

/// Runs with equal seeds and faults have equal digests.
#[test]
fn a_run_repeats() {
    for row in ROWS {
        let digest = || {
            let mut lab = Lab::new(Guards::ALL, 3, true);
            (row.inject)(&mut lab);
            lab.run(Span::millis(300));
            lab.world.digest()
        };
        assert_eq!(digest(), digest(), "{}", row.name);
    }
}
