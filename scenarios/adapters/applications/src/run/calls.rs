//! Serves the calls of the instances to the database, to HTTP stubs and to files, and lets them
//! fail.
//!
//! Each call passes a point. A fault of a `service` on that point decides how the call ends. Any
//! other fault is injected between the effect of the call and its answer.

use stormglass_instances::interface::InstanceCommand;
use stormglass_runner::fault::FaultKind;
use stormglass_services::embedded::EmbeddedDatabase;
use stormglass_services::http::HttpStubs;
use stormglass_services::service::{
    CallKind, Decision, Service, ServiceEvent, StoredRow, TableChange,
};

use super::{Action, MAX_ERRORS, Run};
use crate::network::Side;
use crate::outcome::{ApplicationEvent, Ending, POSTGRES_TLS, System};
use crate::plan::{CALL_POINTS, CallFault, FILE_POINT};
use crate::routes::Route;
use crate::rows::Row;

impl Run<'_> {
    /// Passes a service to `work`, after starting it if need be. An error ends the run.
    pub(super) fn with_service(
        &mut self,
        system: System,
        work: impl FnOnce(&mut dyn Service) -> Result<(), String>,
    ) {
        if let Err(reason) = self.service(system).and_then(work) {
            self.ending.get_or_insert(Ending::Failed(reason));
        }
    }

    fn service(&mut self, system: System) -> Result<&mut dyn Service, String> {
        if !self.services.contains_key(&system) {
            let declared = self.job.services.clone();
            let mut service = match system {
                System::Database => (self.postgres)()?.start(self.plan.seed, self.budget)?,
                System::Embedded => Box::new(EmbeddedDatabase::new(self.job.has_rules())),
                _ => Box::new(HttpStubs::new(declared.stubs, declared.idempotency_key)),
            };
            if self.has_input_begun {
                service.begin_input(self.plan.is_shifted)?;
            }
            self.record.is_database_embedded |= system == System::Embedded;
            self.services.insert(system, service);
        }
        Ok(self.services.get_mut(&system).expect("it has been started").as_mut())
    }

    pub(super) fn tell(&mut self, system: System, change: impl FnOnce(&mut dyn Service)) {
        self.with_service(system, |service| {
            change(service);
            Ok(())
        });
    }

    /// Passes a service to `change`, and then lets it handle all pending requests.
    pub(super) fn serve_calls(&mut self, system: System, change: impl FnOnce(&mut dyn Service)) {
        self.tell(system, change);
        loop {
            let (now, mut next) = (self.wall_clock(), None);
            self.with_service(system, |service| service.poll(now).map(|event| next = event));
            let Some((connection, event)) = next else { return };
            self.on_service_event(system, connection, event);
        }
    }

    fn on_service_event(&mut self, system: System, id: u64, event: ServiceEvent) {
        let instance = self.connections[&id].instance;
        match event {
            ServiceEvent::Call { system: name, kind } => self.on_call(system, id, name, kind),
            ServiceEvent::Effect { system: name, id } => {
                self.effects.insert((system, id), self.record.history.len());
                self.record_table_changes(system);
                self.note(Some(instance), ApplicationEvent::Effect(name));
            }
            ServiceEvent::Error { code, message } if self.database_errors < MAX_ERRORS => {
                self.database_errors += 1;
                self.note(Some(instance), ApplicationEvent::DatabaseError(code, message));
            }
            ServiceEvent::Error { .. } => {}
            ServiceEvent::LockWait => self.note(Some(instance), ApplicationEvent::LockWait),
            ServiceEvent::Permit(bytes) => self.network.send(Side::Servers, id, Some(bytes.into())),
            ServiceEvent::Answer(bytes) if !self.loses_answer(id) => {
                self.network.send(Side::Servers, id, Some(bytes.into()));
            }
            // Some clients connect again without TLS, so the periodic check decides.
            ServiceEvent::Unserved { protocol: POSTGRES_TLS, .. } => {
                self.connections.entry(id).and_modify(|connection| connection.left_for_tls = true);
                self.network.send(Side::Servers, id, None);
            }
            ServiceEvent::Unserved { address, protocol }
                if self.job.route_of(&address) != Some(Route::Unreachable) =>
            {
                self.end_unserved(address, Some(protocol));
            }
            _ => {
                self.network.send(Side::Servers, id, None);
                self.tell(system, |service| service.close(id));
            }
        }
    }

    /// Records the latest changes of tables for the user's rules, as those of the next event.
    pub(super) fn record_table_changes(&mut self, system: System) {
        if !self.job.has_rules() {
            return;
        }
        let mut changes = Vec::new();
        self.with_service(system, |service| service.take_table_changes().map(|new| changes = new));
        for TableChange { sink, row, copies, is_initial } in changes {
            let written = (!is_initial).then_some(self.record.history.len());
            let row = Row { key: row.key, value: row.value, written };
            self.record.table_changes.entry(sink).or_default().push((row, copies));
        }
    }

    /// Returns the fault that a call triggers. Calls before the input belong to the set-up.
    fn pass_call(&mut self, instance: usize, system: &str, point: &'static str) -> Option<usize> {
        if !self.has_input_begun {
            return None;
        }
        self.record.called.insert(system.into());
        self.due_fault(instance, None, &[point])
    }

    fn note_call_fault(&mut self, instance: usize, system: String, fault: usize, how: CallFault) {
        self.note(Some(instance), ApplicationEvent::Fault(fault));
        self.note(Some(instance), ApplicationEvent::CallFailed(system, how));
        self.disturb(instance, self.plan.faults[fault].duration);
        self.progress.advanced = self.now();
    }

    fn on_call(&mut self, system: System, id: u64, name: String, kind: CallKind) {
        let (instance, [commit, http, _, query]) = (self.connections[&id].instance, CALL_POINTS);
        let point = match kind {
            CallKind::Commit => commit,
            CallKind::Query => query,
            CallKind::Http => http,
        };
        let fault = self.pass_call(instance, &name, point);
        let how = fault.and_then(|fault| CallFault::of(&self.plan.faults[fault]));
        if let Some((fault, how)) = fault.zip(how) {
            self.note_call_fault(instance, name, fault, how);
            if how == CallFault::Hang {
                let action = Action::EndHang { system, connection: id };
                return self.schedule(self.plan.faults[fault].duration, action);
            }
        }
        if fault.is_some() && how != Some(CallFault::Fail) {
            self.connections.entry(id).and_modify(|connection| connection.fault = fault);
        }
        let fails = matches!(how, Some(CallFault::Fail | CallFault::BreakHandle));
        let decision = if fails { Decision::Fail } else { Decision::Proceed };
        self.tell(system, |service| service.decide(id, decision));
    }

    /// Injects the fault that waits for the answer on a connection. Returns whether that is lost.
    fn loses_answer(&mut self, id: u64) -> bool {
        let connection = self.connections.get_mut(&id).expect("it has been opened");
        let (instance, Some(index)) = (connection.instance, connection.fault.take()) else {
            return false;
        };
        self.inject(index, Some(instance), None);
        let fault = &self.plan.faults[index];
        CallFault::of(fault).is_some() || fault.kind == FaultKind::BreakConnections
    }

    /// Announces a fault to the JVM if it lets a write fail, and returns whether it does.
    pub(super) fn announce_failed_write(&mut self, index: usize) -> bool {
        let fault = &self.plan.faults[index];
        let how = CallFault::of(fault).filter(|how| *how != CallFault::Hang);
        if how.is_none() || fault.point.as_deref() != Some(FILE_POINT) {
            return false;
        }
        let (nth, how) = (fault.nth, fault.command.to_string());
        self.instances.execute(InstanceCommand::FailWrite { fault: index, nth, how });
        true
    }

    /// Handles a write of a JVM, which has applied an `announced` fault itself.
    pub(super) fn on_wrote_file(&mut self, instance: usize, path: &str, announced: Option<usize>) {
        self.scan_files(Some(instance));
        let sink = self.files.sink(path);
        let Some(index) = announced.or_else(|| self.pass_call(instance, &sink, FILE_POINT)) else {
            return;
        };
        let Some(how) = CallFault::of(&self.plan.faults[index]) else {
            return self.inject(index, Some(instance), None);
        };
        self.note_call_fault(instance, sink, index, how);
        if how == CallFault::Hang && self.states[instance].pause.is_none() {
            self.pause(index, instance, self.plan.faults[index].duration);
        }
    }

    /// Notes an effect for each file that has changed. `writer` is known only in a JVM.
    pub(super) fn scan_files(&mut self, writer: Option<usize>) {
        let changed = self.files.scan(self.instances.folder());
        if !self.has_input_begun {
            return;
        }
        for path in changed {
            let sink = self.files.sink(&path);
            if self.files.on_effect(path, self.record.history.len()) {
                // In a JVM, a file that is only renamed fails under its earlier name.
                let is_file = |name: &String| name.starts_with("file/");
                if !self.job.is_repeatable() || !self.record.called.iter().any(is_file) {
                    self.record.called.insert(sink.clone());
                }
                self.note(writer, ApplicationEvent::Effect(sink));
            }
        }
    }

    /// Reads the sinks that are no topics into the record of the run. Returns false if a lock hides
    /// some, or they exceed the budget. Only a change of a compared sink is progress, because a
    /// scheduler may write for ever.
    pub(super) fn read_systems(&mut self) -> bool {
        let budget = self.measured_budget();
        let files = budget.check().and_then(|()| self.files.sinks(self.instances.folder(), budget));
        let mut all = match files {
            Ok(files) => vec![(System::File, files)],
            Err(reason) => {
                self.ending = Some(Ending::Failed(reason));
                return false;
            }
        };
        for system in Vec::from_iter(self.services.keys().copied()) {
            let mut sinks = None;
            self.with_service(system, |service| service.sinks().map(|read| sinks = read));
            let Some(sinks) = sinks else { return false };
            let row = |StoredRow { key, value, effect }| {
                let mut earlier = self.effects.range((system, 0)..=(system, effect));
                Row { key, value, written: earlier.next_back().map(|(_, index)| *index) }
            };
            let rows = |(name, rows): (String, Vec<_>)| (name, rows.into_iter().map(row).collect());
            let system = if system == System::Embedded { System::Database } else { system };
            all.push((system, sinks.into_iter().map(rows).collect()));
        }
        let earlier = std::mem::take(&mut self.record.sinks);
        self.record.systems.clear();
        self.record.skipped_files = self.files.skipped.clone();
        for (system, sinks) in all {
            for (name, rows) in sinks.into_iter().filter(|(_, rows)| !rows.is_empty()) {
                if earlier.get(&name) != Some(&rows) && !self.job.ignored.contains(&name) {
                    self.progress.wrote = self.now();
                }
                self.record.systems.insert(name.clone(), system);
                self.record.sinks.insert(name, rows);
            }
        }
        true
    }
}
