//! The bank that the disk fault tests run. The parent module describes it.

use stormglass_sim::hash::{Mixer, fingerprint};
use stormglass_sim::node::{
    BlockingDisk, Context, DiskError, Event, Lane, Message, NoName, NodeId, Observation, Process,
    Protocol,
};
use stormglass_sim::time::Span;

pub(crate) const SERVER: NodeId = NodeId::new(0, 1);
pub(crate) const PEER: NodeId = NodeId::new(1, 1);
pub(crate) const CLIENT: NodeId = NodeId::new(2, 1);

const MAIN: Lane = Lane(0);
/// Size of a record in bytes: two sectors, with the amount in the second.
const RECORD_BYTES: usize = 1024;
/// Number of log records that triggers a snapshot.
const SNAPSHOT_EVERY: u64 = 8;

/// A set of protections.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Guards(pub(crate) u16);

impl Guards {
    /// Records have a checksum. A bad last record counts as torn and ends the log.
    pub(crate) const CHECKSUM: Guards = Guards(1);
    /// A deposit is synced before it is answered.
    pub(crate) const SYNC: Guards = Guards(1 << 1);
    /// The directory is synced after a rename.
    pub(crate) const SYNC_DIR: Guards = Guards(1 << 2);
    /// Each write is read back and compared before the reply.
    pub(crate) const READ_BACK: Guards = Guards(1 << 3);
    /// Each record names its file and its sequence number.
    pub(crate) const STAMP: Guards = Guards(1 << 4);
    /// Disk errors are checked: a failed write is not acknowledged, and an unreadable file does not
    /// count as empty.
    pub(crate) const ERRORS: Guards = Guards(1 << 5);
    /// After a failed sync the bank recovers from disk. Without this guard, it retries the sync.
    pub(crate) const FATAL: Guards = Guards(1 << 6);
    /// Writes that fail on a full disk are detected.
    pub(crate) const SPACE: Guards = Guards(1 << 7);
    /// The reply is sent after the disk completes. Without this guard it is sent at once, on the
    /// assumption that a sync takes half the latency to the client.
    pub(crate) const AWAIT_DISK: Guards = Guards(1 << 8);
    /// Deposits are deduplicated by sequence number.
    pub(crate) const SEQUENCE: Guards = Guards(1 << 9);
    /// A replica on another machine stores every deposit before the reply, and is queried at
    /// startup.
    pub(crate) const REPLICA: Guards = Guards(1 << 10);
    pub(crate) const ALL: Guards = Guards((1 << 11) - 1);

    pub(crate) const fn without(self, other: Guards) -> Guards {
        Guards(self.0 & !other.0)
    }
    pub(crate) const fn with(self, other: Guards) -> Guards {
        Guards(self.0 | other.0)
    }
    const fn has(self, other: Guards) -> bool {
        self.0 & other.0 != 0
    }
}

/// Number of deposits into an account, and their sum.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Account {
    pub(crate) count: u64,
    pub(crate) balance: u64,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum BankMessage {
    /// Requests deposit `number` into an account.
    Deposit {
        account: u64,
        number: u64,
    },
    /// Reports the state of an account to the client.
    Answer {
        account: u64,
        state: Account,
    },
    /// Replicates a deposit to the replica.
    Replicate {
        account: u64,
        number: u64,
    },
    Replicated {
        account: u64,
        state: Account,
    },
    /// Requests the replica's accounts.
    FetchState,
    State {
        accounts: [Account; 2],
    },
}

impl Message for BankMessage {
    fn wire_size(&self) -> u64 {
        64
    }
    fn digest(&self, into: &mut Mixer) {
        into.bytes(format!("{self:?}").as_bytes());
    }
}

#[derive(Clone, Debug)]
pub(crate) struct ErrorReport(&'static str);
impl Observation for ErrorReport {
    fn digest(&self, into: &mut Mixer) {
        into.bytes(self.0.as_bytes());
    }
}

#[derive(Clone, Debug)]
pub(crate) enum Bank {
    Server(Server),
    Client(Client),
}

#[derive(Clone, Debug)]
pub(crate) struct Server {
    guards: Guards,
    peer: NodeId,
    accounts: [Account; 2],
    /// Number of deposits in each account's snapshot.
    snapshots: [u64; 2],
    /// Whether recovery is complete: the disk is read, and the replica, if any, has replied.
    is_open: bool,
    /// Whether the local files are corrupt.
    is_corrupt: bool,
    /// Reason for which the bank has stopped.
    pub(crate) closed: Option<&'static str>,
    /// Client and account of the deposit that awaits the replica's acknowledgement.
    waiting: Option<(NodeId, u64)>,
}

/// Reason for a storage failure.
type StorageFailure = &'static str;

#[derive(Clone, Debug, Default)]
pub(crate) struct Client {
    accounts: [Account; 2],
    /// Description of the first wrong reply.
    pub(crate) lie: Option<String>,
}

type Cx<'a> = &'a mut dyn Context<Bank>;

pub(crate) fn amount(account: u64, number: u64) -> u64 {
    1 + (number * 7 + account * 13) % 100
}

impl Protocol for Bank {
    type Message = BankMessage;
    type Observation = ErrorReport;
    type Probe = NoName;
    type PlantedBug = NoName;
    type BuggifyPoint = NoName;
    type Site = NoName;
    type Image = Self;
}

impl Process for Bank {
    type Protocol = Self;

    fn on_event(&mut self, _: Lane, event: Event<BankMessage>, cx: Cx<'_>) {
        match self {
            Bank::Server(server) => server.on_event(event, cx),
            Bank::Client(client) => client.on_event(event, cx),
        }
    }
}

impl Bank {
    pub(crate) fn server(guards: Guards, peer: NodeId) -> Bank {
        Bank::Server(Server {
            guards,
            peer,
            accounts: Default::default(),
            snapshots: [0; 2],
            is_open: false,
            is_corrupt: false,
            closed: None,
            waiting: None,
        })
    }
    pub(crate) fn client() -> Bank {
        Bank::Client(Client::default())
    }
}

impl Client {
    pub(crate) fn answered(&self) -> u64 {
        self.accounts.iter().map(|a| a.count).sum()
    }

    fn on_event(&mut self, event: Event<BankMessage>, cx: Cx<'_>) {
        match event {
            Event::Start => drop(cx.set_timer(MAIN, Span::millis(20), 0)),
            Event::Timer { token, .. } => {
                cx.set_timer(MAIN, Span::millis(20), self.answered());
                if token != self.answered() {
                    return; // There was progress since the timer was set.
                }
            }
            Event::Datagram { message: BankMessage::Answer { account, state: is }, .. } => {
                let known = &mut self.accounts[account as usize];
                let next = Account {
                    count: known.count + 1,
                    balance: known.balance + amount(account, known.count + 1),
                };
                if is != *known && is != next {
                    self.lie.get_or_insert(format!("{is:?} for {next:?}"));
                }
                if is != next {
                    return;
                }
                *known = next;
            }
            _ => return,
        }
        let account = self.answered() % 2;
        let number = self.accounts[account as usize].count + 1;
        cx.send(SERVER, BankMessage::Deposit { account, number });
    }
}

impl Server {
    /// Returns the number of records in an account's log.
    pub(crate) fn logged(&self, account: usize) -> u64 {
        self.accounts[account].count - self.snapshots[account]
    }
    pub(crate) fn deposits(&self) -> u64 {
        self.accounts.iter().map(|a| a.count).sum()
    }

    fn on_event(&mut self, event: Event<BankMessage>, cx: Cx<'_>) {
        match event {
            Event::Start => self.recover(cx),
            Event::Timer { .. } => self.query_replica(cx),
            Event::Datagram { from, message } => self.on_message(from, message, cx),
            _ => {}
        }
    }

    fn recover(&mut self, cx: Cx<'_>) {
        (self.is_open, self.is_corrupt, self.waiting) = (false, false, None);
        for account in 0..2 {
            match self.read(account, cx.blocking_disk(MAIN)) {
                Ok((found, snapshot)) => {
                    self.accounts[account as usize] = found;
                    self.snapshots[account as usize] = snapshot;
                }
                Err(why) if self.guards.has(Guards::REPLICA) => {
                    cx.observe(ErrorReport(why));
                    self.is_corrupt = true;
                }
                Err(why) => return self.close(why, cx),
            }
        }
        self.is_open = !self.guards.has(Guards::REPLICA);
        self.query_replica(cx);
    }

    fn close(&mut self, reason: StorageFailure, cx: Cx<'_>) {
        self.is_open = false;
        self.closed = Some(reason);
        cx.observe(ErrorReport(reason));
    }

    /// Requests the replica's state, and retries until the bank is open or closed.
    fn query_replica(&mut self, cx: Cx<'_>) {
        if !self.is_open && self.closed.is_none() {
            cx.send(self.peer, BankMessage::FetchState);
            cx.set_timer(MAIN, Span::millis(10), 0);
        }
    }

    fn on_message(&mut self, from: NodeId, message: BankMessage, cx: Cx<'_>) {
        match message {
            BankMessage::FetchState if !self.is_corrupt => {
                cx.send(from, BankMessage::State { accounts: self.accounts });
            }
            BankMessage::State { accounts } if !self.is_open && self.closed.is_none() => {
                self.on_replica_state(accounts, cx);
            }
            BankMessage::Deposit { account, number } if self.is_open => {
                let old = self.accounts[account as usize];
                let fits = number == old.count + 1 || !self.guards.has(Guards::SEQUENCE);
                if !fits {
                    cx.send(from, BankMessage::Answer { account, state: old });
                } else if self.waiting.is_none_or(|(_, other)| other != account)
                    || number != old.count
                {
                    self.deposit(from, account, number, cx);
                }
            }
            BankMessage::Replicate { account, number } => {
                let old = self.accounts[account as usize].count;
                if number == old + 1
                    && let Err(why) = self.put(account, number, cx.blocking_disk(MAIN))
                {
                    return self.close(why, cx);
                }
                let state = self.accounts[account as usize];
                cx.send(from, BankMessage::Replicated { account, state });
            }
            BankMessage::Replicated { account, state: is } => {
                if is == self.accounts[account as usize]
                    && let Some((client, _)) = self.waiting.take_if(|(_, other)| *other == account)
                {
                    cx.send(client, BankMessage::Answer { account, state: is });
                }
            }
            _ => {}
        }
    }

    /// Adopts the replica's state for accounts that are behind or corrupt.
    fn on_replica_state(&mut self, accounts: [Account; 2], cx: Cx<'_>) {
        for (account, theirs) in (0..2).zip(accounts) {
            if self.is_corrupt || theirs.count > self.accounts[account as usize].count {
                self.accounts[account as usize] = theirs;
                if let Err(why) = self.snapshot(account, cx.blocking_disk(MAIN)) {
                    cx.observe(ErrorReport(why));
                    return; // The timer retries.
                }
            }
        }
        (self.is_open, self.is_corrupt) = (true, false);
    }

    fn deposit(&mut self, client: NodeId, account: u64, number: u64, cx: Cx<'_>) {
        let old = self.accounts[account as usize];
        let state =
            Account { count: old.count + 1, balance: old.balance + amount(account, number) };
        if !self.guards.has(Guards::AWAIT_DISK) {
            cx.send(client, BankMessage::Answer { account, state });
        }
        match self.put(account, number, cx.blocking_disk(MAIN)) {
            Ok(()) if self.guards.has(Guards::REPLICA) => {
                self.waiting = Some((client, account));
                cx.send(self.peer, BankMessage::Replicate { account, number: state.count });
            }
            Ok(()) if self.guards.has(Guards::AWAIT_DISK) => {
                cx.send(client, BankMessage::Answer { account, state });
            }
            Ok(()) => {}
            // Acknowledged deposits are on disk. The client retries the current one.
            Err(why) => {
                cx.observe(ErrorReport(why));
                self.recover(cx);
            }
        }
    }

    /// Makes a deposit durable.
    fn put(
        &mut self,
        account: u64,
        number: u64,
        disk: &mut dyn BlockingDisk,
    ) -> Result<(), StorageFailure> {
        let at = self.logged(account as usize) * RECORD_BYTES as u64;
        let file = self.log_name(account);
        let number_here = self.accounts[account as usize].count + 1;
        let amount = amount(account, number);
        let record = self.encode(&file, number_here, amount);
        let written = disk.write_at(&file, at, &record);
        self.check_result(written)?;
        let first = at == 0 && self.guards.has(Guards::SYNC_DIR);
        if first {
            let synced = disk.sync_dir();
            self.check_result(synced)?;
        }
        self.sync(&file, disk)?;
        if self.guards.has(Guards::READ_BACK) {
            let mut found = vec![0; RECORD_BYTES];
            let read = disk.read_at(&file, at, &mut found);
            self.check_result(read)?;
            if found != record {
                return Err("what was written is not there");
            }
        }
        let old = &mut self.accounts[account as usize];
        *old = Account { count: old.count + 1, balance: old.balance + amount };
        if self.logged(account as usize) >= SNAPSHOT_EVERY {
            self.snapshot(account, disk)
        } else {
            Ok(())
        }
    }

    /// Writes an account's snapshot, and begins a new log.
    fn snapshot(
        &mut self,
        account: u64,
        disk: &mut dyn BlockingDisk,
    ) -> Result<(), StorageFailure> {
        let Account { count, balance } = self.accounts[account as usize];
        let (new, file) = (format!("bank/{account}.new"), format!("bank/{account}.snapshot"));
        let old_log = self.log_name(account);
        let record = self.encode(&file, count, balance);
        let written = disk.write_at(&new, 0, &record);
        self.check_result(written)?;
        self.sync(&new, disk)?;
        if self.guards.has(Guards::READ_BACK) {
            let mut found = vec![0; RECORD_BYTES];
            let read = disk.read_at(&new, 0, &mut found);
            self.check_result(read)?;
            if found != record {
                return Err("what was written is not there");
            }
        }
        let renamed = disk.rename(&new, &file);
        self.check_result(renamed)?;
        if self.guards.has(Guards::SYNC_DIR) {
            let synced = disk.sync_dir();
            self.check_result(synced)?;
        }
        self.snapshots[account as usize] = count;
        let _ = disk.remove(&old_log);
        Ok(())
    }

    fn sync(&self, file: &str, disk: &mut dyn BlockingDisk) -> Result<(), StorageFailure> {
        if !self.guards.has(Guards::SYNC) {
            return Ok(());
        }
        let mut synced = disk.sync(file);
        while synced.is_err() && !self.guards.has(Guards::FATAL) {
            synced = disk.sync(file);
        }
        self.check_result(synced)
    }

    fn check_result<T>(&self, result: Result<T, DiskError>) -> Result<(), StorageFailure> {
        match result {
            Err(DiskError::Full) if self.guards.has(Guards::SPACE) => Err("no space"),
            Err(DiskError::Full) | Ok(_) => Ok(()),
            Err(_) if self.guards.has(Guards::ERRORS) => Err("the disk failed"),
            Err(_) => Ok(()),
        }
    }

    fn log_name(&self, account: u64) -> String {
        format!("bank/{account}.log.{}", self.snapshots[account as usize])
    }

    /// Reads an account from disk. Also returns the number of deposits in its snapshot.
    fn read(
        &mut self,
        account: u64,
        disk: &mut dyn BlockingDisk,
    ) -> Result<(Account, u64), StorageFailure> {
        let mut found = Account::default();
        let file = format!("bank/{account}.snapshot");
        let records = self.records(&file, disk)?;
        if let Some(record) = records.first() {
            let (count, balance) = self.decode(&file, None, record)?;
            found = Account { count, balance };
        }
        let snapshot = found.count;
        self.snapshots[account as usize] = snapshot;
        let file = self.log_name(account);
        let records = self.records(&file, disk)?;
        for (n, record) in (1..).zip(&records) {
            match self.decode(&file, Some(snapshot + n), record) {
                Ok((_, amount)) => {
                    found = Account { count: found.count + 1, balance: found.balance + amount };
                }
                // A torn last record was never acknowledged.
                Err(BAD_SUM) if n as usize == records.len() => {}
                Err(why) => return Err(why),
            }
        }
        Ok((found, snapshot))
    }

    /// Reads the records of a file, padding a partial last record with zeros. A record that fails
    /// to read or decode is read once more.
    fn records(
        &self,
        file: &str,
        disk: &mut dyn BlockingDisk,
    ) -> Result<Vec<Vec<u8>>, StorageFailure> {
        let len = match disk.len(file) {
            Ok(len) => len as usize,
            Err(DiskError::NotFound) => 0,
            Err(_) if self.guards.has(Guards::ERRORS) => match disk.len(file) {
                Ok(len) => len as usize,
                Err(DiskError::NotFound) => 0,
                Err(_) => return Err("it cannot be read"),
            },
            Err(_) => 0,
        };
        let mut records = vec![];
        for at in (0..len).step_by(RECORD_BYTES) {
            let mut record = vec![0; RECORD_BYTES];
            let available = RECORD_BYTES.min(len - at);
            let mut read = disk.read_at(file, at as u64, &mut record[..available]);
            if read.is_err() || self.decode(file, None, &record).is_err() {
                read = disk.read_at(file, at as u64, &mut record[..available]);
            }
            self.check_result(read)?;
            records.push(record);
        }
        Ok(records)
    }

    /// Encodes a record: checksum, file stamp, number, and words whose XOR is the amount, so that
    /// any flipped bit matters.
    fn encode(&self, file: &str, number: u64, amount: u64) -> Vec<u8> {
        let mut record = vec![0; RECORD_BYTES];
        let stamp = if self.guards.has(Guards::STAMP) { stamp(file) } else { 0 };
        record[8..16].copy_from_slice(&stamp.to_le_bytes());
        record[16..24].copy_from_slice(&number.to_le_bytes());
        record[RECORD_BYTES - 8..].copy_from_slice(&amount.to_le_bytes());
        let sum = fingerprint(&record[8..]);
        record[..8].copy_from_slice(&sum.to_le_bytes());
        record
    }

    /// Returns the number and the amount of a record.
    fn decode(
        &self,
        file: &str,
        number: Option<u64>,
        record: &[u8],
    ) -> Result<(u64, u64), StorageFailure> {
        let word = |at: usize| u64::from_le_bytes(record[at..at + 8].try_into().expect("a word"));
        if self.guards.has(Guards::CHECKSUM) && fingerprint(&record[8..]) != word(0) {
            return Err(BAD_SUM);
        }
        let wrong = word(8) != stamp(file) || number.is_some_and(|n| n != word(16));
        if self.guards.has(Guards::STAMP) && wrong {
            return Err("a record from elsewhere");
        }
        Ok((word(16), (24..RECORD_BYTES).step_by(8).map(word).fold(0, |all, word| all ^ word)))
    }
}

const BAD_SUM: StorageFailure = "a bad checksum";

fn stamp(file: &str) -> u64 {
    fingerprint(file.as_bytes())
}
