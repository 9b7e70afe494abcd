//! The grammar of proto2 and proto3.

use indexmap::IndexMap;

use super::lexer::Lexer;
use super::tree::{
    Argument, Enum, EnumValue, Extend, Field, File, Import, Label, MAX_FIELD_NUMBER, Message, Method, Oneof, Range,
    Reserved, Scope, Service, Setting, Type, Value,
};
use crate::limits::{Budget, deeper};
use crate::{MAX_PROTOBUF_DEPTH, Result, malformed};

pub fn parse(text: &str, budget: &Budget) -> Result<File> {
    let (input, mut file) = (&mut Lexer::new(text, budget), File::default());
    if input.keyword("edition") {
        return Err(malformed!("editions are not supported: use proto2 or proto3"));
    } else if input.keyword("syntax") {
        input.expect("=")?;
        let syntax = file.syntax.insert(input.string()?);
        if syntax != "proto2" && syntax != "proto3" {
            return Err(malformed!("the syntax '{syntax}' is not supported: use proto2 or proto3"));
        }
        input.expect(";")?;
    }
    while input.has_statement("")? {
        if file.package.is_empty() && input.keyword("package") {
            if input.peek() == "." {
                return Err(input.expected("a name"));
            }
            file.package = input.dotted_name()?;
            input.expect(";")?;
        } else if input.keyword("import") {
            let is_public = !input.keyword("weak") && input.keyword("public");
            file.imports.push(Import { is_public, path: input.string()? });
            input.expect(";")?;
        } else if input.keyword("service") {
            file.services.push(service(input)?);
        } else if !option(input, &mut file.options)? && !definition(input, &mut file.scope, 0)? {
            return Err(input.expected("a definition"));
        }
    }
    Ok(file)
}

/// Reads a message, enum or `extend` if one is next.
fn definition(input: &mut Lexer, scope: &mut Scope, depth: usize) -> Result<bool> {
    if input.keyword("message") {
        let name = input.identifier()?;
        scope.messages.push(message(input, name, depth)?);
    } else if input.keyword("enum") {
        scope.enums.push(enumeration(input)?);
    } else if input.keyword("extend") {
        let mut extend = Extend { message: Type::new(&input.dotted_name()?), fields: Vec::new() };
        input.expect("{")?;
        while input.has_statement("}")? {
            extend.fields.push(field(input, scope, depth)?);
        }
        scope.extends.push(extend);
    } else {
        return Ok(false);
    }
    Ok(true)
}

fn message(input: &mut Lexer, name: String, depth: usize) -> Result<Message> {
    let depth = deeper(depth, MAX_PROTOBUF_DEPTH)?;
    input.budget().message()?;
    let mut message = Message { name, ..Message::default() };
    input.expect("{")?;
    while input.has_statement("}")? {
        if input.keyword("reserved") {
            message.reserved.push(reserved(input, MAX_FIELD_NUMBER)?);
        } else if input.keyword("extensions") {
            message.extensions.push(ranges(input, MAX_FIELD_NUMBER)?);
            bracketed_options(input)?;
            input.expect(";")?;
        } else if input.keyword("oneof") {
            let mut oneof = Oneof { name: input.identifier()?, ..Oneof::default() };
            input.expect("{")?;
            while input.has_statement("}")? {
                if !option(input, &mut oneof.options)? {
                    oneof.fields.push(field(input, &mut message.scope, depth)?);
                }
            }
            message.oneofs.push(oneof);
        } else if !option(input, &mut message.options)? && !definition(input, &mut message.scope, depth)? {
            message.fields.push(field(input, &mut message.scope, depth)?);
        }
    }
    message.fields.shrink_to_fit();
    Ok(message)
}

fn field(input: &mut Lexer, scope: &mut Scope, depth: usize) -> Result<Field> {
    let label = Label::ALL.into_iter().find(|label| input.keyword(label.keyword()));
    let mut field = Field { label, of: Type::new(&input.dotted_name()?), ..Field::default() };
    let is_group = field.of.written == "group";
    if field.of.written == "map" && input.take("<") {
        field.map_key = Some(Box::new(Type::new(&input.dotted_name()?)));
        input.expect(",")?;
        field.of = Type::new(&input.dotted_name()?);
        input.expect(">")?;
    }
    EnumValue { name: field.name, number: field.number, options: field.options } = assignment(input)?;
    if is_group && input.peek() == "{" {
        (field.of, field.group) = (Type::new(&field.name), Some(scope.messages.len()));
        scope.messages.push(Message { is_implied: true, ..message(input, field.name.clone(), depth)? });
        field.name.make_ascii_lowercase();
    } else {
        input.expect(";")?;
    }
    Ok(field)
}

/// Reads `name = number [options]`.
fn assignment(input: &mut Lexer) -> Result<EnumValue> {
    let name = input.identifier()?;
    input.expect("=")?;
    Ok(EnumValue { name, number: input.number()?, options: bracketed_options(input)? })
}

fn separated<T>(input: &mut Lexer, sign: &str, item: &dyn Fn(&mut Lexer) -> Result<T>) -> Result<Vec<T>> {
    let mut items = vec![item(input)?];
    while input.take(sign) {
        items.push(item(input)?);
    }
    Ok(items)
}

fn ranges(input: &mut Lexer, max: i32) -> Result<Vec<Range>> {
    separated(input, ",", &|input| {
        let first = input.number()?;
        if !input.keyword("to") {
            return Ok((first, first));
        }
        Ok((first, if input.keyword("max") { max } else { input.number()? }))
    })
}

fn reserved(input: &mut Lexer, max: i32) -> Result<Reserved> {
    let reserved = if input.is_at_string() {
        Reserved::Names(separated(input, ",", &|input| input.string())?)
    } else {
        Reserved::Numbers(ranges(input, max)?)
    };
    input.expect(";")?;
    Ok(reserved)
}

fn enumeration(input: &mut Lexer) -> Result<Enum> {
    let mut enumeration = Enum { name: input.identifier()?, ..Enum::default() };
    input.expect("{")?;
    while input.has_statement("}")? {
        if input.keyword("reserved") {
            enumeration.reserved.push(reserved(input, i32::MAX)?);
        } else if !option(input, &mut enumeration.options)? {
            enumeration.values.push(assignment(input)?);
            input.expect(";")?;
        }
    }
    Ok(enumeration)
}

fn service(input: &mut Lexer) -> Result<Service> {
    let mut service = Service { name: input.identifier()?, ..Service::default() };
    input.expect("{")?;
    while input.has_statement("}")? {
        if !option(input, &mut service.options)? {
            service.methods.push(method(input)?);
        }
    }
    Ok(service)
}

fn method(input: &mut Lexer) -> Result<Method> {
    input.expect("rpc")?;
    let (name, request) = (input.identifier()?, argument(input)?);
    input.expect("returns")?;
    let mut method = Method { name, request, response: argument(input)?, options: Vec::new() };
    if !input.take(";") {
        input.expect("{")?;
        while input.has_statement("}")? {
            if !option(input, &mut method.options)? {
                return Err(input.expected("an option"));
            }
        }
    }
    Ok(method)
}

fn argument(input: &mut Lexer) -> Result<Argument> {
    input.expect("(")?;
    let argument = Argument { is_stream: input.keyword("stream"), of: Type::new(&input.dotted_name()?) };
    input.expect(")")?;
    Ok(argument)
}

/// Reads an option statement if one is next.
fn option(input: &mut Lexer, options: &mut Vec<Setting>) -> Result<bool> {
    if !input.keyword("option") {
        return Ok(false);
    }
    options.push(setting(input)?);
    input.expect(";")?;
    Ok(true)
}

fn bracketed_options(input: &mut Lexer) -> Result<Vec<Setting>> {
    if !input.take("[") {
        return Ok(Vec::new());
    }
    let options = separated(input, ",", &setting)?;
    input.expect("]")?;
    Ok(options)
}

fn setting(input: &mut Lexer) -> Result<Setting> {
    let path = separated(input, ".", &|input| option_name(input, "(", ")"))?;
    input.expect("=")?;
    Ok(Setting { value: value(input, path.len() - 1)?, path })
}

fn option_name(input: &mut Lexer, open: &str, close: &str) -> Result<String> {
    if !input.take(open) {
        return input.identifier();
    }
    let name = separated(input, "/", &|input| input.dotted_name())?.join("/");
    input.expect(close)?;
    Ok(format!("{open}{name}{close}"))
}

fn value(input: &mut Lexer, depth: usize) -> Result<Value> {
    let depth = deeper(depth, MAX_PROTOBUF_DEPTH)?;
    if !input.take("[") {
        return single_value(input, depth);
    }
    let mut items = Vec::new();
    while input.has_statement("]")? {
        items.push(single_value(input, depth)?);
        input.take(",");
    }
    Ok(Value::List(items))
}

fn single_value(input: &mut Lexer, depth: usize) -> Result<Value> {
    let Some((_, end)) = [("{", "}"), ("<", ">")].into_iter().find(|(start, _)| input.take(start)) else {
        return if input.is_at_string() { input.bytes().map(Value::Bytes) } else { input.word().map(Value::Word) };
    };
    let mut members = Box::<IndexMap<String, Value>>::default();
    while input.has_statement(end)? {
        let name = option_name(input, "[", "]")?;
        input.take(":");
        let mut value = value(input, depth)?;
        // A member that is repeated becomes a list.
        if let Some(earlier) = members.get_mut(&name) {
            let mut items = std::mem::replace(earlier, Value::List(Vec::new())).into_items();
            items.extend(value.into_items());
            value = Value::List(items);
        }
        members.insert(name, value);
        input.take(",");
    }
    Ok(Value::Message(members))
}
