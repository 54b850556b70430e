//! Registry of a system's processes, groups, roles and fault points. Resolves the targets of faults
//! by name.
//!
//! A role, such as `leader`, is one that processes take and leave during a run. A point is a place
//! in the code at which a fault can strike. `ProtocolFault` describes the syntax of targets.

use stormglass_sim::node::NodeId;
use stormglass_sim::settings::suggest;

use crate::fault::{ALL, ProtocolFault};

/// Built-in point, reached after a message or stream data has been sent.
pub(crate) const SEND: &str = "send";
/// Built-in point, reached after a file change has entered the page cache.
pub(crate) const WRITE: &str = "write";
/// Built-in point, reached just before a sync completes.
pub(crate) const SYNC: &str = "sync";

#[derive(Clone, Debug)]
pub(crate) struct Member {
    pub(crate) name: String,
    pub(crate) group: &'static str,
    pub(crate) is_client: bool,
}

/// The names that a system declares. A process is identified by its index in `members`, which is
/// also its machine number.
#[derive(Clone, Debug, Default)]
pub(crate) struct Roster {
    pub(crate) members: Vec<Member>,
    pub(crate) groups: Vec<&'static str>,
    /// Each role with its holders, in the order in which they took it.
    pub(crate) roles: Vec<(&'static str, Vec<usize>)>,
    pub(crate) points: Vec<&'static str>,
    /// Each command with its target.
    pub(crate) commands: Vec<(&'static str, &'static str)>,
}

pub(crate) const fn address(process: usize) -> NodeId {
    NodeId::new(process as u16, 0)
}

impl Roster {
    /// Returns the names that a target can have.
    pub(crate) fn names(&self) -> Vec<&str> {
        let mut names = vec![ALL];
        names.extend(&self.groups);
        let numbered = self.members.iter().filter(|member| member.name != member.group);
        names.extend(numbered.map(|member| &*member.name));
        names.extend(self.roles.iter().map(|(name, _)| *name));
        names
    }

    pub(crate) fn all_points(&self) -> Vec<&'static str> {
        [&[SEND, WRITE, SYNC], &self.points[..]].concat()
    }

    /// Returns the indices of the processes that satisfy `predicate`.
    pub(crate) fn select(&self, predicate: impl Fn(&Member) -> bool) -> Vec<usize> {
        (0..self.members.len()).filter(|index| predicate(&self.members[*index])).collect()
    }

    /// Returns the processes that a target expression currently selects.
    pub(crate) fn resolve(&self, target: &str) -> Result<Vec<usize>, String> {
        let mut processes = Vec::new();
        for item in target.split(',') {
            let named = self.resolve_item(item.strip_prefix('-').unwrap_or(item))?;
            processes.retain(|index| !named.contains(index));
            processes.extend(named.iter().filter(|_| !item.starts_with('-')));
        }
        Ok(processes)
    }

    /// Resolves one item of a target list: `NAME#N`, `!NAME`, a role, a group or a process.
    fn resolve_item(&self, item: &str) -> Result<Vec<usize>, String> {
        let holders =
            |name: &str| self.roles.iter().find(|(role, _)| *role == name).map(|(_, list)| list);
        if let Some((name, number)) = item.rsplit_once('#') {
            let index = number.parse::<usize>().ok().and_then(|number| number.checked_sub(1));
            let index = index.ok_or(format!("write a number from 1 after the `#` of `{item}`"))?;
            let list = holders(name)
                .map_or_else(|| self.resolve_item(name), |holders| Ok(holders.clone()))?;
            if index >= list.len() && self.groups.contains(&name) {
                return Err(format!("`{item}` does not exist: the group's size is {}", list.len()));
            }
            return Ok(Vec::from_iter(list.get(index).copied()));
        }
        if let Some(name) = item.strip_prefix('!') {
            let excluded = self.resolve_item(name)?;
            let mut rest = self.select(|member| {
                excluded.iter().any(|process| self.members[*process].group == member.group)
            });
            rest.retain(|index| !excluded.contains(index));
            return Ok(rest);
        }
        holders(item)
            .map_or_else(|| self.group(item), |holders| Ok(Vec::from_iter(holders.last().copied())))
    }

    /// Returns the processes of a group, or the one with this name.
    pub(crate) fn group(&self, name: &str) -> Result<Vec<usize>, String> {
        let named = self.select(|member| [ALL, member.group, &member.name].contains(&name));
        if !named.is_empty() || self.groups.contains(&name) {
            return Ok(named);
        }
        Err(match self.names().contains(&name) {
            true => format!(
                "`{name}` is a role, which processes cannot look up; name a group or a process"
            ),
            false => format!("`{name}` does not exist; {}", suggest(name, self.names(), "targets")),
        })
    }

    /// Checks the names in a fault.
    pub(crate) fn check(&self, fault: &ProtocolFault) -> Result<(), String> {
        self.resolve(&fault.target)?;
        self.resolve(&fault.peers)?;
        match fault.point.as_deref().filter(|point| !self.all_points().contains(point)) {
            Some(point) => Err(format!(
                "`{point}` is not a point; {}",
                suggest(point, self.all_points(), "points")
            )),
            None => Ok(()),
        }
    }

    /// Replaces the addresses, such as `m3:0`, in a user's text by the names of their processes.
    pub(crate) fn with_names(&self, text: &str) -> String {
        let is_separator = |c: char| !c.is_alphanumeric() && c != ':';
        let mut out = String::with_capacity(text.len());
        for piece in text.split_inclusive(is_separator) {
            let word = piece.trim_end_matches(|c: char| !c.is_alphanumeric());
            let index = word
                .strip_prefix('m')
                .and_then(|rest| rest.strip_suffix(":0")?.parse::<usize>().ok());
            out += index
                .and_then(|process| self.members.get(process))
                .map_or(word, |member| &member.name);
            out += &piece[word.len()..];
        }
        out
    }
}
