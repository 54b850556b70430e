//! Catalogs and databases, and the tables and views in them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_sim::settings::{SettingsError, suggest};
use stormglass_sql_formats::table::description::TableOption;
use stormglass_sql_syntax::{Ident, ObjectName, SqlResult, error_at};

use crate::job::WrittenSource;
use crate::relation::Relation;

const DEFAULT_CATALOG: &str = "default_catalog";
const DEFAULT_DATABASE: &str = "default_database";

/// Catalog, database and name.
pub(super) type ObjectPath = [String; 3];

#[derive(Clone, Debug)]
pub(super) enum SchemaObject {
    /// Index among the tables of the job.
    Table(usize),
    View(Arc<Relation>, WrittenSource),
    /// The declaration has an error, which is not reported again for each use.
    Broken,
}

#[derive(Debug)]
struct Catalog {
    /// `None` for an in-memory catalog. Any other catalog can have databases that the script does
    /// not create.
    external_type: Option<String>,
    default_database: String,
    databases: BTreeSet<String>,
}

#[derive(Debug)]
pub(super) struct Namespace {
    catalogs: BTreeMap<String, Catalog>,
    /// The current catalog and database.
    current: [String; 2],
    /// Each object by its path and whether it is temporary, in the order of creation.
    objects: Vec<(ObjectPath, bool, SchemaObject)>,
}

impl Default for Namespace {
    fn default() -> Namespace {
        let catalog = Catalog {
            external_type: None,
            default_database: DEFAULT_DATABASE.into(),
            databases: BTreeSet::new(),
        };
        Namespace {
            catalogs: [(DEFAULT_CATALOG.into(), catalog)].into(),
            current: [DEFAULT_CATALOG.into(), DEFAULT_DATABASE.into()],
            objects: Vec::new(),
        }
    }
}

fn unknown(part: &Ident) -> SettingsError {
    let message = format!("unknown catalog or database `{}`", part.name);
    error_at(&part.location, message, "declare it with CREATE CATALOG or CREATE DATABASE")
}

impl Namespace {
    pub(super) fn create_catalog(&mut self, name: &str, options: &[TableOption]) {
        let option = |key| {
            options.iter().find(|option| option.key == key).map(|option| option.value.clone())
        };
        let catalog = Catalog {
            external_type: option("type").filter(|kind| kind != "generic_in_memory"),
            default_database: option("default-database").unwrap_or_else(|| "default".into()),
            databases: BTreeSet::new(),
        };
        self.catalogs.entry(name.to_string()).or_insert(catalog);
    }

    /// Returns the catalog that the only qualifier names, or the current one without a qualifier.
    fn catalog_of(&self, qualifiers: &[Ident]) -> SqlResult<String> {
        match qualifiers {
            [] => Ok(self.current[0].clone()),
            [catalog] if self.catalogs.contains_key(&catalog.name) => Ok(catalog.name.clone()),
            [first, ..] => Err(unknown(first)),
        }
    }

    /// Returns the catalog and the name of a database that exists.
    fn database(&self, catalog: &[Ident], name: &Ident) -> SqlResult<[String; 2]> {
        let catalog = self.catalog_of(catalog)?;
        let exists = self.catalogs.get(&catalog).is_some_and(|catalog| {
            catalog.external_type.is_some()
                || catalog.default_database == name.name
                || catalog.databases.contains(&name.name)
        });
        if exists { Ok([catalog, name.name.clone()]) } else { Err(unknown(name)) }
    }

    pub(super) fn create_database(&mut self, name: &ObjectName) -> SqlResult {
        let catalog = self.catalog_of(&name.qualifiers)?;
        self.catalogs.entry(catalog).and_modify(|catalog| {
            catalog.databases.insert(name.name.name.clone());
        });
        Ok(())
    }

    pub(super) fn drop_database(&mut self, name: &ObjectName) -> SqlResult {
        let database = self.database(&name.qualifiers, &name.name)?;
        self.objects.retain(|(path, is_temporary, _)| *is_temporary || path[..2] != database);
        self.catalogs.entry(database[0].clone()).and_modify(|catalog| {
            catalog.databases.remove(&database[1]);
        });
        Ok(())
    }

    pub(super) fn drop_catalog(&mut self, name: &Ident) -> SqlResult {
        self.objects.retain(|(path, is_temporary, _)| *is_temporary || path[0] != name.name);
        self.catalogs.remove(&name.name).map(drop).ok_or_else(|| unknown(name))
    }

    pub(super) fn use_catalog(&mut self, name: &Ident) -> SqlResult {
        let catalog = self.catalogs.get(&name.name).ok_or_else(|| unknown(name))?;
        self.current = [name.name.clone(), catalog.default_database.clone()];
        Ok(())
    }

    pub(super) fn use_database(&mut self, name: &ObjectName) -> SqlResult {
        self.current = self.database(&name.qualifiers, &name.name)?;
        Ok(())
    }

    pub(super) fn path(&self, name: &ObjectName) -> SqlResult<ObjectPath> {
        let [catalog, database] = match name.qualifiers.split_last() {
            Some((database, catalog)) => self.database(catalog, database)?,
            None => self.current.clone(),
        };
        Ok([catalog, database, name.name.name.clone()])
    }

    /// Returns the type of an object's catalog, unless that is in memory.
    pub(super) fn catalog_type(&self, path: &ObjectPath) -> Option<&str> {
        self.catalogs.get(&path[0])?.external_type.as_deref()
    }

    /// Finds an object, and returns it with whether it is temporary. A temporary one comes first.
    pub(super) fn find(&self, path: &ObjectPath) -> Option<(&SchemaObject, bool)> {
        let named = self.objects.iter().filter(|(other, ..)| other == path);
        let (_, is_temporary, object) = named.max_by_key(|(_, is_temporary, _)| *is_temporary)?;
        Some((object, *is_temporary))
    }

    pub(super) fn contains(&self, path: &ObjectPath, is_temporary: bool) -> bool {
        self.objects.iter().any(|(other, temporary, _)| other == path && *temporary == is_temporary)
    }

    pub(super) fn insert(&mut self, path: ObjectPath, is_temporary: bool, object: SchemaObject) {
        self.remove(&path, is_temporary);
        self.objects.push((path, is_temporary, object));
    }

    pub(super) fn remove(&mut self, path: &ObjectPath, is_temporary: bool) {
        self.objects.retain(|(other, temporary, _)| other != path || *temporary != is_temporary);
    }

    /// Returns the objects with the names that refer to them from the current database.
    pub(super) fn visible(&self) -> impl Iterator<Item = (String, &SchemaObject)> {
        self.objects.iter().map(|(path, _, object)| {
            let common = path.iter().zip(&self.current).take_while(|(a, b)| a == b).count();
            (path[common..].join("."), object)
        })
    }

    pub(super) fn unknown_table(&self, name: &Ident, path: &ObjectPath) -> SettingsError {
        let names: Vec<String> = self.visible().map(|(name, _)| name).collect();
        let help = match self.catalog_type(path) {
            Some(_) => format!(
                "catalog `{}` is not contacted: add a CREATE TABLE, or --catalog FILE",
                path[0]
            ),
            None => suggest(&name.name, names.iter().map(String::as_str), "tables"),
        };
        error_at(&name.location, format!("unknown table `{}`", name.name), help)
    }
}
