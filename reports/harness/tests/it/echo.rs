use stormglass_harness::prelude::*;

struct Server;
impl Handler<u64> for Server {
    fn on_message(&mut self, from: NodeId, number: u64, host: &mut Host<u64>) {
        host.send(from, number);
    }
}

struct Client(NodeId, u64);
impl Handler<u64> for Client {
    fn on_timer(&mut self, _: u64, host: &mut Host<u64>) {
        if host.has_load() {
            self.1 += 1;
            host.send(self.0, self.1);
            host.set_timer(Span::millis(50), 0);
        }
    }
    fn on_message(&mut self, _: NodeId, number: u64, host: &mut Host<u64>) {
        host.always("was-sent", number <= self.1);
        host.sometimes("late-echo", number < self.1);
        host.complete(number);
    }
}

#[test]
fn echoes_come_back() {
    let echo = |system: &mut System<u64>| {
        let server = system.server("server", |_| Server);
        system.clients("client", 2, move |host| {
            host.set_timer(Span::ZERO, 0);
            Client(server, 0)
        });
        system.sometimes("late-echo");
        system.fault("crash server at 1s down 500ms"); // Each seed adds faults of its own.
        system.fault("isolate client-1 from server at 3s for 2s");
    };
    Harness::new("echo", echo).assert_passes(0..100);
}
