//! Gives definitions their full names, and resolves the names of types.

use std::collections::BTreeMap;
use std::iter::once;

use super::tree::{File, Kind, Scope, Type};
use crate::Result;
use crate::limits::Budget;

/// A type that no file defines stays `Kind::Unknown`.
pub fn link(file: &mut File, imported: &mut [File], budget: &Budget) -> Result<()> {
    let mut linker = Linker { kinds: BTreeMap::new(), budget };
    for file in imported.iter_mut().chain(once(&mut *file)) {
        file.scope.full_name = if file.package.is_empty() { String::new() } else { format!(".{}", file.package) };
        linker.declare(&mut file.scope)?;
    }
    for file in imported.iter_mut().chain(once(file)) {
        linker.scope(&mut file.scope)?;
        for method in file.services.iter_mut().flat_map(|service| &mut service.methods) {
            linker.resolve(&mut method.request.of, &file.scope.full_name)?;
            linker.resolve(&mut method.response.of, &file.scope.full_name)?;
        }
    }
    Ok(())
}

/// Looks for a name in a scope, and then in the enclosing scopes.
pub fn search<T>(name: &str, mut scope: &str, budget: &Budget, find: &dyn Fn(&str) -> Option<T>) -> Result<Option<T>> {
    if name.starts_with('.') {
        return Ok(find(name));
    }
    loop {
        let full_name = format!("{scope}.{name}");
        budget.spend(full_name.len() / 2)?;
        match (find(&full_name), scope.rsplit_once('.')) {
            (None, Some((outer, _))) => scope = outer,
            (found, _) => return Ok(found),
        }
    }
}

struct Linker<'a> {
    kinds: BTreeMap<String, Kind>,
    budget: &'a Budget,
}

impl Linker<'_> {
    fn declare(&mut self, scope: &mut Scope) -> Result<()> {
        let extensions: usize = scope.extends.iter().map(|extend| extend.fields.len()).sum();
        let names = scope.messages.len() + scope.enums.len() + extensions;
        self.budget.spend(names.saturating_mul(scope.full_name.len() / 2))?;
        for message in &mut scope.messages {
            message.scope.full_name = format!("{}.{}", scope.full_name, message.name);
            self.kinds.insert(message.scope.full_name.clone(), Kind::Message);
            self.declare(&mut message.scope)?;
        }
        for enumeration in &mut scope.enums {
            enumeration.full_name = format!("{}.{}", scope.full_name, enumeration.name);
            self.kinds.insert(enumeration.full_name.clone(), Kind::Enum);
        }
        Ok(())
    }

    fn scope(&self, scope: &mut Scope) -> Result<()> {
        for message in &mut scope.messages {
            let in_oneofs = message.oneofs.iter_mut().flat_map(|oneof| &mut oneof.fields);
            for field in message.fields.iter_mut().chain(in_oneofs) {
                self.resolve(&mut field.of, &message.scope.full_name)?;
            }
            self.scope(&mut message.scope)?;
        }
        for extend in &mut scope.extends {
            self.resolve(&mut extend.message, &scope.full_name)?;
            for field in &mut extend.fields {
                self.resolve(&mut field.of, &scope.full_name)?;
            }
        }
        Ok(())
    }

    fn resolve(&self, of: &mut Type, scope: &str) -> Result<()> {
        if of.kind == Kind::Unknown
            && let Some((name, kind)) = search(&of.written, scope, self.budget, &|name| self.kinds.get_key_value(name))?
        {
            (of.full_name, of.kind) = (name.clone(), *kind);
        }
        Ok(())
    }
}
