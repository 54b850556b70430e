//! Services: the external systems that a scenario names.

use stormglass_sim::serde_as_tree;
use stormglass_sim::settings::{
    SettingsError, SettingsTree, SettingsValue, TreeForm, TreeNode, read_beside, settings,
};

use super::TopologySettings;

/// One `[services.NAME]` table.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ServiceSpec {
    /// Name of the connector in the registry.
    pub kind: String,
    /// Number of processes.
    pub nodes: u16,
    /// All other keys, which the connector reads.
    pub settings: TopologySettings,
}

/// A simulated external system. Its other keys depend on its kind.
#[settings]
struct Written {
    /// Kind of the system, such as "postgres".
    kind: String,
    /// Number of processes, each on a machine of its own.
    #[setting(default = 1)]
    nodes: u16,
}

impl TreeForm for ServiceSpec {
    fn read_tree(from: &TreeNode) -> Result<Self, SettingsError> {
        let keys = from.entries().iter().map(|entry| entry.key.as_str());
        let others: Vec<&str> = keys.filter(|key| !Written::KEYS.contains(key)).collect();
        let (Written { kind, nodes }, entries) = read_beside(from, &others)?;
        let tree = SettingsTree::Table(entries.into_iter().cloned().collect());
        let settings = TopologySettings(TreeNode { tree, span: from.span.clone() });
        Ok(ServiceSpec { kind, nodes, settings })
    }
    fn write_tree(&self) -> TreeNode {
        let common_keys = Written { kind: self.kind.clone(), nodes: self.nodes };
        common_keys.write().concat(self.settings.0.clone())
    }
}
serde_as_tree!(ServiceSpec, schema = Written::json_schema);
