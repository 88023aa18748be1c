//! Finds out which files of a crate need which others, and checks that no two need each other.
//!
//! A file needs another if it names an item of it: by `use`, by `super::`, or by a path in its code. An item
//! that a parent only re-exports (`pub use`) belongs to the file in which it is written. Tests do not count.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs;
use std::iter::Peekable;

use super::tokens::tokens;
use super::{expect_none, project};

/// A path from the root of the crate.
type Names = Vec<String>;

/// A file, with what it names.
struct Module {
    file: String,
    /// The names that `use` brings in, each with its full path.
    imported: BTreeMap<String, Names>,
    /// The paths that its code uses.
    named: BTreeSet<Names>,
}

/// All modules of a crate.
struct Crate(BTreeMap<Names, Module>);

/// Each file with those that it needs.
type Graph = BTreeMap<String, BTreeSet<String>>;

/// The paths in one `use`, each with its local name.
fn imports<'a>(tokens: &mut Peekable<impl Iterator<Item = &'a str>>, start: &Names) -> Vec<(String, Names)> {
    let (mut path, mut found) = (start.clone(), Vec::new());
    let mut name = None;
    while let Some(token) = tokens.peek().copied().filter(|token| !matches!(*token, ";" | "," | "}")) {
        tokens.next();
        match token {
            "::" => {}
            "{" => {
                while tokens.peek().is_some_and(|token| *token != "}") {
                    found.extend(imports(tokens, &path));
                    tokens.next_if(|token| *token == ",");
                }
                tokens.next();
                return found;
            }
            "as" => name = tokens.next().map(str::to_owned),
            "self" if !path.is_empty() => {}
            _ => path.push(token.to_owned()),
        }
    }
    let name = name.or_else(|| path.last().cloned()).unwrap_or_default();
    found.push((name, path));
    found
}

impl Crate {
    /// The crate whose root is this file.
    fn of(root: &str) -> Crate {
        let mut all = Crate(BTreeMap::new());
        all.read(&Names::new(), root);
        all
    }

    /// Reads the module at `names` and all below it.
    fn read(&mut self, names: &Names, file: &str) {
        let text = fs::read_to_string(project().join(file)).unwrap();
        let (module, children) = Module::parse(file, &text);
        self.0.insert(names.clone(), module);
        let folder = match file.rsplit_once('/').unwrap() {
            (folder, "lib.rs" | "main.rs" | "mod.rs") => folder,
            _ => file.strip_suffix(".rs").unwrap(),
        };
        for child in children {
            let beside = format!("{folder}/{child}.rs");
            let is_beside = project().join(&beside).exists();
            let file = if is_beside { beside } else { format!("{folder}/{child}/mod.rs") };
            self.read(&joined(names, &[child]), &file);
        }
    }

    /// The module that has the item at `path`, seen from the module `at`. `None` if that is in another crate,
    /// or if `path` names a module as a whole: only the items used through it count.
    fn find(&self, path: &[String], at: &Names) -> Option<Names> {
        let (first, rest) = path.split_first()?;
        let child = joined(at, std::slice::from_ref(first));
        let module = match first.as_str() {
            "crate" => Names::new(),
            "self" => at.clone(),
            "super" => at.split_last()?.1.to_vec(),
            _ if self.0.contains_key(&child) => child,
            _ => {
                let stands_for = self.0[at].imported.get(first)?;
                let is_a_crate = stands_for.first() == Some(first);
                return if is_a_crate { None } else { self.find(&joined(stands_for, rest), at) };
            }
        };
        let next = rest.first()?;
        let leads_on = next == "super"
            || self.0.contains_key(&joined(&module, std::slice::from_ref(next)))
            || self.0[&module].imported.contains_key(next);
        if leads_on { self.find(rest, &module) } else { Some(module) }
    }

    /// Each file with the files that it needs.
    fn graph(&self) -> Graph {
        let needs = self.0.iter().map(|(names, module)| {
            let found = module.named.iter().filter_map(|path| self.find(path, names));
            let others = found.filter(|other| other != names).map(|other| self.0[&other].file.clone());
            (module.file.clone(), others.collect())
        });
        needs.collect()
    }
}

impl Module {
    /// Parses a file; also returns the modules that it declares.
    fn parse(file: &str, text: &str) -> (Module, Vec<String>) {
        let mut module = Module { file: file.to_owned(), imported: BTreeMap::new(), named: BTreeSet::new() };
        let mut children = Vec::new();
        let tokens = tokens(text);
        let mut rest = tokens.iter().map(String::as_str).peekable();
        let mut last = "";
        while let Some(token) = rest.next() {
            let begins_path = rest.peek() == Some(&"::") && !matches!(last, "." | "::");
            if token == "use" && last != "+" {
                let is_passed_on = matches!(last, "pub" | ")");
                for (name, path) in imports(&mut rest, &Names::new()) {
                    module.named.extend((!is_passed_on).then(|| path.clone()));
                    module.imported.insert(name, path);
                }
            } else if token == "mod" {
                let name = rest.next().unwrap().to_owned();
                children.extend((rest.peek() == Some(&";")).then_some(name));
            } else if begins_path {
                let mut path = vec![token.to_owned()];
                while rest.next_if_eq(&"::").is_some() {
                    path.extend(
                        rest.next_if(|next| next.starts_with(char::is_alphabetic)).map(str::to_owned),
                    );
                }
                module.named.insert(path);
            }
            last = token;
        }
        (module, children)
    }
}

fn joined(names: &[String], more: &[String]) -> Names {
    [names, more].concat()
}

/// The shortest path from a file back to itself.
fn circle(start: &str, graph: &Graph) -> Option<Vec<String>> {
    let mut ways = VecDeque::from([vec![start.to_owned()]]);
    let mut seen = BTreeSet::new();
    while let Some(way) = ways.pop_front() {
        for next in &graph[way.last()?] {
            let longer = [way.as_slice(), std::slice::from_ref(next)].concat();
            if next == start {
                return Some(longer);
            }
            if seen.insert(next) {
                ways.push_back(longer);
            }
        }
    }
    None
}

/// Each cycle once.
fn circles(graph: &Graph) -> Vec<String> {
    let mut told = BTreeSet::new();
    let all = graph.keys().filter_map(|file| circle(file, graph));
    let new = all.filter(|way| told.insert(way.iter().cloned().collect::<BTreeSet<_>>()));
    new.map(|way| way.join(" -> ")).collect()
}

#[test]
fn no_two_files_need_each_other() {
    let roots = ["crates/rules", "crates/ports", "crates/backups", ".", "simulator"]
        .map(|it| format!("{it}/src/lib.rs"));
    let mut crates =
        Vec::from_iter(roots.iter().map(String::as_str).chain(["tests/it/main.rs"]).map(Crate::of));
    // Declared only for tests, but large enough to count.
    crates[0].read(&["decide", "rig"].map(str::to_owned).to_vec(), "crates/rules/src/decide/rig.rs");
    expect_none(crates.iter().flat_map(|one| circles(&one.graph())));
}
