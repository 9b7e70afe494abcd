//! Turns the maps of a descriptor back into `map<K, V>`. A descriptor has each map as a list of entry messages that
//! have the option `map_entry`. We cannot print them like that, because compilers refuse this option in a `.proto`
//! file.

use std::collections::BTreeMap;

use sorting::Collect as _;

use super::tree::{File, Kind, Label, Message, Type};

/// How often each type is used, by its full name.
type Uses<'a> = BTreeMap<&'a str, usize>;

/// Whether the sender of a file counts map entries in the message indexes of its records.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Entries {
    /// The client counts a map's entry message when it numbers the nested messages. Turning the entry into `map<K, V>`
    /// would then change the numbers of the messages after it. So the entry is kept if another nested message follows.
    Counted,
    NotCounted,
}

pub fn restored(file: &File, entries: Entries) -> File {
    let mut uses = Uses::new();
    for of in file.types() {
        *uses.entry(&of.full_name).or_default() += 1;
    }
    let mut file = file.clone();
    file.scope.messages.iter_mut().for_each(|message| restore(message, &uses, entries));
    file
}

fn restore(message: &mut Message, uses: &Uses, entries: Entries) {
    let lists = message.fields.iter_mut().filter(|field| field.label == Some(Label::Repeated) && field.group.is_none());
    let mut lists = lists.map(|field| (field.of.full_name.clone(), field)).collect_map();
    message.scope.messages.iter_mut().for_each(|inner| restore(inner, uses, entries));
    for inner in message.scope.messages.iter_mut().rev().filter(|inner| !inner.is_implied) {
        if let Some((key @ Type { kind: Kind::Scalar(_), .. }, value)) = inner.as_map_entry()
            && inner.scope.messages.is_empty()
            && inner.scope.enums.is_empty()
            && inner.scope.extends.is_empty()
            && inner.oneofs.is_empty()
            && uses.get(inner.scope.full_name.as_str()) == Some(&1)
            && let Some(field) = lists.remove(&inner.scope.full_name)
        {
            (field.label, field.map_key, field.of) = (None, Some(Box::new(key.clone())), value.clone());
            inner.is_implied = true;
        } else if entries == Entries::Counted {
            break;
        }
    }
}
