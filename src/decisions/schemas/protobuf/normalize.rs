//! The normal form of a `.proto` file. Messages keep their order, because records name them by their index.

use std::mem::take;

use sorting::Order as _;

use super::tree::{Extend, Field, File, Message, Reserved, Scope, Setting, Type, Value};

pub fn file(mut file: File) -> File {
    file.imports.order();
    file.imports.dedup();
    options(&mut file.options);
    scope(&mut file.scope);
    for service in &mut file.services {
        options(&mut service.options);
        for method in &mut service.methods {
            qualify(&mut method.request.of);
            qualify(&mut method.response.of);
            options(&mut method.options);
        }
    }
    file
}

fn qualify(of: &mut Type) {
    of.written.clone_from(&of.full_name);
}

fn scope(scope: &mut Scope) {
    scope.messages.iter_mut().for_each(message);
    for enumeration in &mut scope.enums {
        reserved(&mut enumeration.reserved);
        options(&mut enumeration.options);
        // In proto3 the first value must be zero, so negative ones come last.
        enumeration.values.order_by_key(|value| value.number.cast_unsigned());
        enumeration.values.iter_mut().for_each(|value| options(&mut value.options));
    }
    extends(&mut scope.extends);
    for extend in &mut scope.extends {
        qualify(&mut extend.message);
        fields(&mut extend.fields);
    }
}

/// Joins the statements that extend the same message.
pub fn extends(statements: &mut Vec<Extend>) {
    let mut extends = indexmap::IndexMap::new();
    for Extend { message, fields } in take(statements) {
        let merged = extends.entry(message.full_name.clone()).or_insert(Extend { message, fields: Vec::new() });
        merged.fields.extend(fields);
    }
    statements.extend(extends.into_values());
}

fn message(message: &mut Message) {
    reserved(&mut message.reserved);
    options(&mut message.options);
    fields(&mut message.fields);
    for oneof in &mut message.oneofs {
        options(&mut oneof.options);
        fields(&mut oneof.fields);
    }
    message.oneofs.order_by_key(|oneof| oneof.fields.first().map(|field| field.number));
    message.extensions = message.extensions.iter().flatten().map(|range| vec![*range]).collect();
    message.extensions.order();
    scope(&mut message.scope);
}

fn fields(fields: &mut [Field]) {
    fields.order_by_key(|field| field.number);
    for field in fields {
        qualify(&mut field.of);
        options(&mut field.options);
    }
}

pub fn reserved(statements: &mut Vec<Reserved>) {
    for statement in take(statements) {
        match statement {
            Reserved::Numbers(all) => statements.extend(all.into_iter().map(|range| Reserved::Numbers(vec![range]))),
            Reserved::Names(all) => statements.extend(all.into_iter().map(|name| Reserved::Names(vec![name]))),
        }
    }
    statements.order();
}

pub fn options(options: &mut [Setting]) {
    options.order_by_cached_key(|option| option.path.join(".").replace(['(', ')'], ""));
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
