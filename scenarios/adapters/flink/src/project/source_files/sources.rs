//! The syntax trees of a project's source files, with their functions and constants by name.

use std::path::Path;

use tree_sitter::{Node, Parser, Tree};

use super::file::SourceFile;
use super::value::SourceLine;

impl SourceFile {
    /// Returns the name of its module or class.
    pub(super) fn stem(&self) -> &str {
        Path::new(&self.path).file_stem().and_then(|stem| stem.to_str()).unwrap_or_default()
    }

    pub(super) fn is_java(&self) -> bool {
        self.path.ends_with(".java")
    }
}

pub(super) fn parse(files: &[SourceFile]) -> Vec<Tree> {
    let tree = |file: &SourceFile| {
        let language =
            if file.is_java() { tree_sitter_java::LANGUAGE } else { tree_sitter_python::LANGUAGE };
        let mut parser = Parser::new();
        parser.set_language(&language.into()).expect("the grammar fits the library");
        parser.parse(&file.text, None).expect("the parser has a language")
    };
    files.iter().map(tree).collect()
}

/// Returns the named children of a node, without comments.
pub(super) fn children(node: Node<'_>) -> Vec<Node<'_>> {
    node.named_children(&mut node.walk()).filter(|child| !child.is_extra()).collect()
}

/// Returns the first of these fields that a node has. The two grammars differ in their names.
pub(super) fn field<'a>(node: Node<'a>, names: &[&str]) -> Option<Node<'a>> {
    names.iter().find_map(|name| node.child_by_field_name(name))
}

/// A function, or the value of a constant.
pub(super) struct Definition<'a> {
    pub(super) name: &'a str,
    /// The class, or else the module.
    pub(super) owner: &'a str,
    pub(super) file: usize,
    pub(super) node: Node<'a>,
}

pub(super) struct Sources<'a> {
    pub(super) files: &'a [SourceFile],
    pub(super) trees: &'a [Tree],
    pub(super) functions: Vec<Definition<'a>>,
    pub(super) constants: Vec<Definition<'a>>,
    pub(super) classes: Vec<&'a str>,
}

impl<'a> Sources<'a> {
    pub(super) fn new(files: &'a [SourceFile], trees: &'a [Tree]) -> Self {
        let (functions, constants, classes) = Default::default();
        let mut sources = Sources { files, trees, functions, constants, classes };
        for (file, tree) in trees.iter().enumerate() {
            let mut unvisited = vec![(tree.root_node(), files[file].stem(), false)];
            while let Some((node, mut owner, mut is_local)) = unvisited.pop() {
                let name =
                    field(node, &["name", "left"]).map_or("", |name| sources.text(file, name));
                match node.kind() {
                    "class_definition" | "class_declaration" | "interface_declaration" => {
                        sources.classes.push(name);
                        owner = name;
                    }
                    "function_definition" | "method_declaration" | "constructor_declaration" => {
                        sources.functions.push(Definition { name, owner, file, node });
                        is_local = true;
                    }
                    "assignment" | "augmented_assignment" | "variable_declarator" if !is_local => {
                        let value = field(node, &["value", "right"]);
                        sources.constants.extend(value.map(|node| Definition {
                            name,
                            owner,
                            file,
                            node,
                        }));
                    }
                    _ => {}
                }
                unvisited
                    .extend(children(node).into_iter().rev().map(|child| (child, owner, is_local)));
            }
        }
        sources
    }

    pub(super) fn text(&self, file: usize, node: Node<'_>) -> &'a str {
        self.files[file].text.get(node.byte_range()).unwrap_or_default()
    }

    /// Returns the tokens of a node, apart from comments and from literals of several words.
    pub(super) fn tokens(&self, file: usize, node: Node<'_>) -> String {
        let (mut tokens, mut unvisited) = (String::new(), vec![node]);
        while let Some(node) = unvisited.pop() {
            let text = self.text(file, node);
            if node.child_count() > 0 && !["string", "string_literal"].contains(&node.kind()) {
                let parts = Vec::from_iter(node.children(&mut node.walk()));
                unvisited.extend(parts.into_iter().rev().filter(|part| !part.is_extra()));
            } else if !text.contains(char::is_whitespace) {
                tokens.extend([text, " "]);
            }
        }
        tokens
    }

    pub(super) fn place(&self, file: usize, node: Node<'_>) -> SourceLine<'a> {
        SourceLine { path: &self.files[file].path, line: node.start_position().row + 1 }
    }

    /// Returns the function `main` of a file of Java. A file of Python starts at its first line.
    pub(super) fn main_of(&self, file: usize) -> Option<usize> {
        let is_main =
            |definition: &Definition<'_>| definition.file == file && definition.name == "main";
        self.functions.iter().position(is_main).filter(|_| self.files[file].is_java())
    }

    /// Whether any source file mentions the name of a function other than in a definition.
    pub(super) fn is_named(&self, function: usize) -> bool {
        let name = self.functions[function].name;
        let words = self.files.iter().flat_map(|file| {
            let code =
                file.text.lines().filter(|line| !line.trim_start().starts_with(['#', '/', '*']));
            code.flat_map(|line| {
                line.split(|letter: char| !letter.is_alphanumeric() && letter != '_')
            })
        });
        let definitions = self.functions.iter().filter(|other| other.name == name);
        words.filter(|word| *word == name).count() > definitions.count()
    }

    /// Whether a name is that of a class or a module of the project.
    pub(super) fn is_owner(&self, name: &str) -> bool {
        self.classes.contains(&name) || self.files.iter().any(|file| file.stem() == name)
    }

    /// Returns the indices of the nearest definitions that a name can stand for in a `file`: its
    /// own, or those of the modules and classes that it names. `owner` qualifies the name.
    pub(super) fn resolve(
        &self,
        definitions: &[Definition<'a>],
        name: &str,
        owner: Option<&str>,
        file: usize,
    ) -> Vec<usize> {
        let using_file = &self.files[file];
        // For a visible definition, the number of leading path components that the files share.
        let nearness = |definition: &Definition<'_>| {
            let defining_file = &self.files[definition.file];
            let is_visible = match owner {
                Some(owner) => definition.owner == owner,
                None if !defining_file.is_java() && definition.owner != defining_file.stem() => {
                    false
                }
                None => definition.file == file || using_file.text.contains(defining_file.stem()),
            };
            let folders = Path::new(&defining_file.path).iter().zip(Path::new(&using_file.path));
            (is_visible
                && definition.name == name
                && defining_file.is_java() == using_file.is_java())
            .then(|| folders.take_while(|(ours, theirs)| ours == theirs).count())
        };
        let best = definitions.iter().filter_map(nearness).max();
        (0..definitions.len())
            .filter(|index| best.is_some() && nearness(&definitions[*index]) == best)
            .collect()
    }
}
