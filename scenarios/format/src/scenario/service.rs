//! Services: the external systems that a scenario names.

use stormglass_sim::settings::{
    self, Field, Schema, SettingsError, SettingsTree, SettingsValue, TreeNode,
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

impl ServiceSpec {
    fn fields(&mut self) -> Vec<Field<'_>> {
        let nodes = "Number of processes, each on a machine of its own.";
        vec![
            Field::required("kind", "Kind of the system, such as \"postgres\".", &mut self.kind),
            Field::new("nodes", nodes, &mut self.nodes),
        ]
    }
}

impl SettingsValue for ServiceSpec {
    fn blank() -> Self {
        ServiceSpec { kind: String::new(), nodes: 1, settings: TopologySettings::blank() }
    }
    fn read(&mut self, from: &TreeNode) -> Result<(), SettingsError> {
        let keys = from.entries().iter().map(|entry| entry.key.as_str());
        let others: Vec<&str> = keys.filter(|key| !["kind", "nodes"].contains(key)).collect();
        let entries = settings::read_others(&mut self.fields(), &others, from)?;
        let tree = SettingsTree::Table(entries.into_iter().cloned().collect());
        self.settings = TopologySettings(TreeNode { tree, span: from.span.clone() });
        Ok(())
    }
    fn write(&self) -> TreeNode {
        settings::write_table(self.clone().fields()).concat(self.settings.write())
    }
    fn schema(&self) -> Schema {
        let doc = "A simulated external system. Its other keys depend on its kind.";
        settings::describe(doc, ServiceSpec::blank().fields())
    }
}
