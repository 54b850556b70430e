//! Passes the replies of the checkpoint stores to the tasks that read or write their files.

use stormglass_cluster::context::Cx;
use stormglass_cluster::message::{Message, not_to};
use stormglass_cluster::model::files::Replicas;
use stormglass_cluster::store_client::UploadStatus;

use super::Worker;
use super::task_driver::Task;
use crate::task::links::Env;

impl Worker {
    pub(crate) fn on_store_message(&mut self, message: Message, cx: &mut Cx) {
        match message {
            Message::GetDone(reply) => {
                self.with_task(reply.task, reply.generation, cx, |task, env| {
                    if !task.on_file_packet(&reply, env) {
                        report_unreadable(task, env);
                    }
                    Ok(())
                });
            }
            Message::LookupReply(reply) => {
                let (task, generation) = (reply.task, reply.generation);
                self.with_task(task, generation, cx, |task, env| {
                    if !task.on_state_reply(&reply, env) {
                        report_unreadable(task, env);
                    }
                    Ok(())
                });
            }
            Message::PutAck { id, pipeline, packets } => {
                let Some((task, generation)) = id.writer() else { return };
                self.with_task(task, generation, cx, |task, env| {
                    let done = env.links.stores.on_packets_acked(id, pipeline, packets, env.cx);
                    if let UploadStatus::Durable = done {
                        task.runtime.uploads.on_file_durable(id, Replicas::one(0), env);
                    }
                    Ok(())
                });
            }
            Message::SlowDown(_) => unreachable!("it is handled with its connection"),
            Message::PutDone { id, pipeline, durable, stores } => {
                let Some((task, generation)) = id.writer() else { return };
                self.with_task(task, generation, cx, |task, env| {
                    match env.links.stores.on_put_done(id, pipeline, durable, stores, env.cx) {
                        UploadStatus::Durable => {
                            task.runtime.uploads.on_file_durable(id, stores, env)
                        }
                        UploadStatus::Failed => {
                            for store in stores.iter() {
                                *env.links.stores.suspicion.entry(store).or_default() += 1;
                            }
                            task.runtime.uploads.on_file_failed(id, env)
                        }
                        UploadStatus::Pending => {}
                    }
                    Ok(())
                });
            }
            not_to!(worker_files) => {}
        }
    }

    /// Handles the loss of the connection to a store, for the failover region with this `index`.
    pub(crate) fn on_store_lost(&mut self, index: usize, store: u16, cx: &mut Cx) {
        self.with_region(index, cx, |tasks, env| {
            env.links.stores.on_store_lost(store, env.cx);
            tasks.iter_mut().for_each(|task| task.runtime.on_store_lost(store, env));
            tasks.iter_mut().for_each(|task| task.assert_settled(env));
            Ok(())
        });
    }
}

/// Reports that a task cannot read its state: as an unreadable checkpoint if the loss is certain,
/// and otherwise as a broken connection.
fn report_unreadable(task: &Task, env: &mut Env) {
    match env.restored.filter(|_| task.runtime.is_state_lost()) {
        Some(checkpoint) => {
            let (generation, task) = (env.generation, task.runtime.id);
            env.send_to_coordinator(Message::Unreadable { checkpoint, generation, task });
        }
        None => {
            let store = env.cluster.stores[0];
            env.report_broken(store, None);
        }
    }
}
