//! What stores say to a worker, and what becomes of it.

use super::Worker;
use super::task_driver::Task;
use crate::message::{Message, not_to};
use crate::model::files::Replicas;
use crate::protocol::Cx;
use crate::task::links::Env;
use crate::task::store_client::Done;

impl Worker {
    /// Takes an answer of a store.
    pub(crate) fn file_message(&mut self, message: Message, cx: &mut Cx) {
        match message {
            Message::GetDone(got) => {
                let Some(job) = &self.job else { return };
                let deployment = job.deployment.clone();
                self.with_task(got.task, got.generation, cx, |task, env| {
                    if !task.read(got.id, got.packet, got.data.clone(), &deployment, env) {
                        unreadable(task, env);
                    }
                    Ok(())
                });
            }
            Message::Looked(looked) => {
                let (task, generation) = (looked.task, looked.generation);
                self.with_task(task, generation, cx, |task, env| {
                    if !task.looked(&looked, env) {
                        unreadable(task, env);
                    }
                    Ok(())
                });
            }
            Message::PutTaken { id, pipeline, packets } => {
                self.with_task(id.task, id.generation, cx, |task, env| {
                    let done = env.links.stores.taken(id, pipeline, packets, env.cx);
                    if let Done::Durable = done {
                        task.body.parts.stored(id, Replicas::one(0), env);
                    }
                    Ok(())
                });
            }
            Message::SlowDown(request) => {
                let Some(job) = &mut self.job else { return };
                job.links.stores.refused(&request, job.generation, cx);
            }
            Message::PutDone { id, pipeline, durable, stores } => {
                self.with_task(id.task, id.generation, cx, |task, env| {
                    match env.links.stores.done(id, pipeline, durable, stores, env.cx) {
                        Done::Durable => task.body.parts.stored(id, stores, env),
                        Done::Failed => task.body.parts.failed(id, env),
                        Done::Waiting => {}
                    }
                    Ok(())
                });
            }
            not_to!(worker_files) => {}
        }
    }

    /// The connection to a store is gone.
    pub(crate) fn store_lost(&mut self, store: u16, cx: &mut Cx) {
        self.with_tasks(cx, |tasks, env| {
            env.links.stores.lost(store, env.cx);
            tasks.iter_mut().for_each(|task| task.body.store_lost(store, env));
            Ok(())
        });
    }
}

/// Says that what a task must restore cannot be read: for certain, or as far as it can tell now.
fn unreadable(task: &Task, env: &mut Env) {
    match env.restored.filter(|_| task.body.is_lost()) {
        Some(checkpoint) => {
            let (generation, task) = (env.generation, task.body.id);
            env.tell_coordinator(Message::Unreadable { checkpoint, generation, task });
        }
        None => {
            let store = env.cluster.stores[0];
            env.broken(store, None);
        }
    }
}
