//! The normal form of a `.proto` file. Messages keep their order, because records name them by their index.

use std::collections::BTreeMap;
use std::mem::take;

use super::tree::{Extend, Field, File, Kind, Label, Message, Reserved, Scope, Setting, Type, Value};

pub fn file(mut file: File) -> File {
    file.imports.sort();
    file.imports.dedup();
    options(&mut file.options);
    let mut uses = BTreeMap::new();
    scope(&mut file.scope, &mut uses);
    for service in &mut file.services {
        options(&mut service.options);
        for method in &mut service.methods {
            qualify(&mut method.request.of, &mut uses);
            qualify(&mut method.response.of, &mut uses);
            options(&mut method.options);
        }
    }
    file.scope.messages.iter_mut().for_each(|message| restore_maps(message, &uses));
    file
}

/// How often each type is named.
type Uses = BTreeMap<String, usize>;

fn qualify(of: &mut Type, uses: &mut Uses) {
    of.written.clone_from(&of.full_name);
    *uses.entry(of.full_name.clone()).or_default() += 1;
}

fn scope(scope: &mut Scope, uses: &mut Uses) {
    scope.messages.iter_mut().for_each(|inner| message(inner, uses));
    for enumeration in &mut scope.enums {
        reserved(&mut enumeration.reserved);
        options(&mut enumeration.options);
        // In proto3 the first value must be zero, so negative ones come last.
        enumeration.values.sort_by_key(|value| value.number.cast_unsigned());
        enumeration.values.iter_mut().for_each(|value| options(&mut value.options));
    }
    let mut extends = indexmap::IndexMap::new();
    for Extend { message, fields } in take(&mut scope.extends) {
        let merged = extends.entry(message.full_name.clone()).or_insert(Extend { message, fields: Vec::new() });
        merged.fields.extend(fields);
    }
    for mut extend in extends.into_values() {
        qualify(&mut extend.message, uses);
        fields(&mut extend.fields, uses);
        scope.extends.push(extend);
    }
}

fn message(message: &mut Message, uses: &mut Uses) {
    reserved(&mut message.reserved);
    options(&mut message.options);
    fields(&mut message.fields, uses);
    for oneof in &mut message.oneofs {
        options(&mut oneof.options);
        fields(&mut oneof.fields, uses);
    }
    message.oneofs.sort_by_key(|oneof| oneof.fields.first().map(|field| field.number));
    message.extensions = message.extensions.iter().flatten().map(|range| vec![*range]).collect();
    message.extensions.sort();
    scope(&mut message.scope, uses);
}

/// Spells as `map<K, V>` what a descriptor has as a list of entries, unless that would change the index of a message.
fn restore_maps(message: &mut Message, uses: &Uses) {
    let lists = message.fields.iter_mut().filter(|field| field.label == Some(Label::Repeated) && field.group.is_none());
    let mut lists: BTreeMap<_, _> = lists.map(|field| (field.of.full_name.clone(), field)).collect();
    message.scope.messages.iter_mut().for_each(|inner| restore_maps(inner, uses));
    for inner in message.scope.messages.iter_mut().rev().filter(|inner| !inner.is_implied) {
        if let Some((key @ Type { kind: Kind::Scalar(_), .. }, value)) = inner.as_map_entry()
            && inner.scope.messages.is_empty()
            && inner.scope.enums.is_empty()
            && uses.get(&inner.scope.full_name) == Some(&1)
            && let Some(field) = lists.remove(&inner.scope.full_name)
        {
            (field.label, field.map_key, field.of) = (None, Some(Box::new(key.clone())), value.clone());
            inner.is_implied = true;
        } else {
            break;
        }
    }
}

fn fields(fields: &mut [Field], uses: &mut Uses) {
    fields.sort_by_key(|field| field.number);
    for field in fields {
        qualify(&mut field.of, uses);
        options(&mut field.options);
    }
}

fn reserved(statements: &mut Vec<Reserved>) {
    for statement in take(statements) {
        match statement {
            Reserved::Numbers(all) => statements.extend(all.into_iter().map(|range| Reserved::Numbers(vec![range]))),
            Reserved::Names(all) => statements.extend(all.into_iter().map(|name| Reserved::Names(vec![name]))),
        }
    }
    statements.sort();
}

fn options(options: &mut [Setting]) {
    options.sort_by_cached_key(|option| option.path.join(".").replace(['(', ')'], ""));
    options.iter_mut().for_each(|option| sort_members(&mut option.value));
}

fn sort_members(value: &mut Value) {
    match value {
        Value::List(items) => items.iter_mut().for_each(sort_members),
        Value::Message(members) => {
            members.sort_keys();
            members.values_mut().for_each(sort_members);
        }
        Value::Word(_) | Value::Bytes(_) => {}
    }
}
